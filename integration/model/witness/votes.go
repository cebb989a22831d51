package witness

import (
	"context"
	"math/bits"

	"github.com/picket-ha/picket/consensus/vote"
)

// An orderProbe is a vote.Store that records which read came last.
type orderProbe struct {
	vote.Store
	offerLast bool
}

func (p *orderProbe) Offered(context.Context, vote.Epoch) (bool, error) {
	p.offerLast = true
	return true, nil
}

func (p *orderProbe) Claimed(context.Context, vote.Epoch) (vote.Claim, error) {
	p.offerLast = false
	return vote.Claim{}, nil
}

// readsOfferLast reports whether vote.Read reads the offer after the claim. The model reads in the same order.
func readsOfferLast() bool {
	var p orderProbe
	_, _ = vote.Read(context.Background(), &p, 1) // The probe never fails.
	return p.offerLast
}

// holdVote gives vote v to the node, which forgets the votes that its configuration has replaced.
func (n *node) holdVote(v voteID) { n.held = n.held&singletonVoteSet(n.vote()) | singletonVoteSet(v) }

// takeVote yields the two halves of vote.ClaimIfFree, between which any other step can happen.
func (m *model) takeVote(w *world, i uint8) {
	n := &w.nodes[i]
	if v := n.taking; v != 0 {
		next := *w
		next.nodes[i].taking = 0
		if m.performHalfOfTake(&next, i, v, m.offerLast) {
			next.nodes[i].holdVote(v)
			m.emit(&next, "%[1]s completes its reads of the store and holds vote %[3]s", i, w.voteObject(v))
		}
		return
	}
	// A guarded node can reach the survivor, so it has no reason to take the vote.
	v := n.vote()
	if w.votes[v].source != inStore || m.holdsVote(n) || n.guarded {
		return
	}
	next := *w
	if m.performHalfOfTake(&next, i, v, !m.offerLast) {
		next.nodes[i].taking = v
		m.emit(&next, "%[1]s begins to take vote %[3]s", i, w.voteObject(v))
	}
}

// abandonTakes ends the attempts to take a vote that would not find the offer, and discards the claims that
// give nobody a vote.
func (m *model) abandonTakes(w *world) {
	for i := range uint8(2) {
		if n := &w.nodes[i]; n.taking != 0 && m.offerLast {
			if trial := *w; !m.performHalfOfTake(&trial, i, n.taking, m.offerLast) {
				n.taking = 0
			}
		}
	}
	for v, x := range w.votes {
		if x.claimed && !x.storedState().IsHeldBy(nodeNames[x.claimant], 1) && m.enforces(OfferRequired) {
			w.votes[v] = witnessVote{source: x.source, offered: x.offered}
		}
	}
}

// performHalfOfTake performs one half of taking vote v. If offer is set, it reads the offer. Otherwise it writes a
// claim and reads back the first claim. It reports whether that half of the stored state gives the vote to node
// i. A claim may be written without an offer, because the read that preceded it may be out of date.
func (m *model) performHalfOfTake(w *world, i uint8, v voteID, offer bool) bool {
	x := &w.votes[v]
	stored := vote.StoredState{Offered: true, Claim: vote.Claim{By: nodeNames[i]}}
	if offer {
		stored.Offered = x.offered || !m.enforces(OfferRequired)
	} else {
		if !x.claimed || !m.enforces(FirstClaimWins) {
			x.claimed, x.claimant = true, i
		}
		stored.Claim = x.storedState().Claim
	}
	return stored.IsHeldBy(nodeNames[i], uint64(w.nodes[i].log.len()))
}

// withdrawOffers yields the withdrawal of each offer whose vote node i has replaced or overruled.
func (m *model) withdrawOffers(w *world, i uint8) {
	n := &w.nodes[i]
	retired := n.held & w.contested
	for _, e := range n.log[:n.log.len()] {
		if e.vote() != n.vote() {
			retired |= singletonVoteSet(e.vote())
		}
	}
	for v := range voteID(len(w.votes)) {
		if retired.has(v) && w.votes[v].offered {
			next := *w
			next.votes[v].offered = false
			m.emit(&next, "%[1]s withdraws the offer of vote %[3]s", i, w.voteObject(v))
		}
	}
}

// eraseStore yields the world in which the store has lost all offers and claims.
func (m *model) eraseStore(w *world) {
	next := *w
	for v, x := range next.votes {
		next.votes[v] = witnessVote{source: x.source}
	}
	if next.votes != w.votes {
		m.emit(&next, "the store loses everything", 0, object{})
	}
}

// acceptAssignedVote lets node i hold a vote that the log assigns to it. The node must have applied its own
// announcement.
func (m *model) acceptAssignedVote(w *world, i uint8) {
	n := &w.nodes[i]
	v := n.vote()
	given := w.votes[v].source == sourceAssignedTo(i) || w.votes[v].source == sourceAssignedTo(1-i) && !m.enforces(AssignedToOneNode)
	if given && !n.unannounced && !(w.contested.has(v) && m.enforces(OverruledAssignmentUnused)) {
		n.holdVote(v)
	}
}

// replaceVote yields the configuration entries with which leader i can replace the vote.
func (m *model) replaceVote(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if x := w.votes[n.vote()]; !m.enforces(OfferOnce) && x.source == inStore && !x.offered {
		next := *w
		next.votes[n.vote()].offered = true
		m.emit(&next, "%[1]s offers vote %[3]s again", i, w.voteObject(n.vote()))
	}
	// hashicorp/raft changes the configuration only after the previous change and an entry of this term are committed.
	if !m.canAppend(n) || bits.OnesCount8(uint8(w.liveVotes())) == m.Votes || n.commit == 0 ||
		n.log[n.commit-1].vote() != n.vote() && m.enforces(OneChangeAtATime) {
		return
	}
	replace := func(p voteSource, taken bool, format string) {
		next := *w
		v := m.newVote(&next, i, p)
		if taken {
			if !m.performHalfOfTake(&next, i, v, false) {
				return
			}
			next.nodes[i].holdVote(v)
		}
		m.appendEntry(&next, i, v)
		m.emit(&next, format, i, next.voteObject(v))
	}
	if m.holdsVote(n) {
		replace(inStore, true, "%[1]s offers and takes vote %[3]s, and appends a configuration with it")
	}
	// The leader has seen the other node store an entry of this term, although that node may have failed since.
	if n.log[n.log.commonPrefixLen(&peer.log)-1].term() != n.term && m.enforces(RenewWithPeer) {
		return
	}
	if w.votes[n.vote()].source != overruleOnly && !m.holdsVote(n) {
		replace(overruleOnly, false, "%[1]s appends a configuration with vote %[3]s, which nobody can take")
		if m.enforces(HolderReplaces) {
			return
		}
	}
	replace(inStore, false, "%[1]s offers vote %[3]s and appends a configuration with it")
	replace(sourceAssignedTo(i), false, "%[1]s appends a configuration that gives vote %[3]s to %[1]s")
	replace(sourceAssignedTo(1-i), false, "%[1]s appends a configuration that gives vote %[3]s to %[2]s")
}

// newVote creates a vote for leader i, and offers it if its source p is the store. Votes with the same epoch
// and source are the same vote.
func (m *model) newVote(w *world, i uint8, p voteSource) voteID {
	w.serials[i]++
	term := w.nodes[i].term
	if !m.enforces(UniqueEpochs) {
		term = 1
	}
	epoch := vote.NewEpoch(uint64(term), uint64(w.serials[i]))
	var v voteID
	for x := voteID(maxVotes); x > 0; x-- {
		if w.epochs[x] == epoch && w.votes[x].source == p {
			v = x
			break
		}
		if w.epochs[x] == 0 {
			v = x
		}
	}
	w.epochs[v], w.votes[v].source, w.votes[v].offered = epoch, p, p == inStore
	return v
}
