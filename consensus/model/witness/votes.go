package witness

import (
	"context"
	"math/bits"

	"github.com/picket-ha/picket/consensus/vote"
)

// orderProbe is a store that records which read came last.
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

// looksAtOfferLast reports whether vote.Read reads the offer after the claim. The model reads in the same order.
func looksAtOfferLast() bool {
	var p orderProbe
	_, _ = vote.Read(context.Background(), &p, 1) // The probe never fails.
	return p.offerLast
}

// hold gives a vote to a node, which forgets the votes that its configuration has replaced.
func (n *node) hold(v voteID) { n.held = n.held&setOf(n.vote()) | setOf(v) }

// take yields the two halves of vote.Take, between which anything can happen.
func (m *model) take(w *world, i uint8) {
	n := &w.nodes[i]
	if v := n.taking; v != 0 {
		next := *w
		next.nodes[i].taking = 0
		if m.readStore(&next, i, v, m.offerLast) {
			next.nodes[i].hold(v)
			m.emit(&next, "%[1]s completes its reads of the store and holds vote %[3]s", i, w.voteObject(v))
		}
		return
	}
	// A guarded node reaches the survivor, so it has no reason to take the vote.
	v := n.vote()
	if w.votes[v].place != inStore || m.holds(n) || n.guarded {
		return
	}
	next := *w
	if m.readStore(&next, i, v, !m.offerLast) {
		next.nodes[i].taking = v
		m.emit(&next, "%[1]s begins to take vote %[3]s", i, w.voteObject(v))
	}
}

// abandonTakes ends the attempts that would not find the offer, and forgets the claims that give nobody a vote.
func (m *model) abandonTakes(w *world) {
	for i := range uint8(2) {
		if n := &w.nodes[i]; n.taking != 0 && m.offerLast {
			if trial := *w; !m.readStore(&trial, i, n.taking, m.offerLast) {
				n.taking = 0
			}
		}
	}
	for v, x := range w.votes {
		if x.claimed && !x.note().IsHeldBy(names[x.by], 1) && m.keeps(OfferRequired) {
			w.votes[v] = witnessVote{place: x.place, offered: x.offered}
		}
	}
}

// readStore reads the offer of a vote, or writes a claim and reads the first one. It reports whether that half of the note
// gives the vote to node i. A claim may be written without an offer, because the look that preceded it may be out of date.
func (m *model) readStore(w *world, i uint8, v voteID, offer bool) bool {
	x := &w.votes[v]
	note := vote.StoredState{Offered: true, Claim: vote.Claim{By: names[i]}}
	if offer {
		note.Offered = x.offered || !m.keeps(OfferRequired)
	} else {
		if !x.claimed || !m.keeps(FirstClaimWins) {
			x.claimed, x.by = true, i
		}
		note.Claim = x.note().Claim
	}
	return note.IsHeldBy(names[i], uint64(w.nodes[i].log.len()))
}

// withdraw yields the withdrawal of each offer that node i has replaced or overruled.
func (m *model) withdraw(w *world, i uint8) {
	n := &w.nodes[i]
	retired := n.held & w.contested
	for _, e := range n.log[:n.log.len()] {
		if e.vote() != n.vote() {
			retired |= setOf(e.vote())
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

// loseStore yields the world in which the store has lost all offers and claims.
func (m *model) loseStore(w *world) {
	next := *w
	for v, x := range next.votes {
		next.votes[v] = witnessVote{place: x.place}
	}
	if next.votes != w.votes {
		m.emit(&next, "the store loses everything", 0, object{})
	}
}

// acceptGift lets node i hold a vote that the log gives to it. The node must have applied its own announcement.
func (m *model) acceptGift(w *world, i uint8) {
	n := &w.nodes[i]
	v := n.vote()
	given := w.votes[v].place == givenTo(i) || w.votes[v].place == givenTo(1-i) && !m.keeps(GiftToOneNode)
	if given && !n.unannounced && !(w.contested.has(v) && m.keeps(OverruledGiftUnused)) {
		n.hold(v)
	}
}

// replaceVote yields the configuration entries with which leader i can replace the vote.
func (m *model) replaceVote(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if x := w.votes[n.vote()]; !m.keeps(OfferOnce) && x.place == inStore && !x.offered {
		next := *w
		next.votes[n.vote()].offered = true
		m.emit(&next, "%[1]s offers vote %[3]s again", i, w.voteObject(n.vote()))
	}
	// hashicorp/raft changes the configuration only after the previous change and an entry of this term are committed.
	if !m.hasRoom(n) || bits.OnesCount8(uint8(w.liveVotes())) == m.Votes || n.commit == 0 ||
		n.log[n.commit-1].vote() != n.vote() && m.keeps(OneChangeAtATime) {
		return
	}
	replace := func(p place, taken bool, format string) {
		next := *w
		v := m.newVote(&next, i, p)
		if taken {
			if !m.readStore(&next, i, v, false) {
				return
			}
			next.nodes[i].hold(v)
		}
		m.appendEntry(&next, i, v)
		m.emit(&next, format, i, next.voteObject(v))
	}
	if m.holds(n) {
		replace(inStore, true, "%[1]s offers and takes vote %[3]s, and appends a configuration with it")
	}
	// The other node has been seen to store an entry of this term. It may have failed since.
	if n.log[n.log.common(&peer.log)-1].term() != n.term && m.keeps(RenewWithPeer) {
		return
	}
	if w.votes[n.vote()].place != nowhere && !m.holds(n) {
		replace(nowhere, false, "%[1]s appends a configuration with vote %[3]s, which nobody can take")
		if m.keeps(HolderReplaces) {
			return
		}
	}
	replace(inStore, false, "%[1]s offers vote %[3]s and appends a configuration with it")
	replace(givenTo(i), false, "%[1]s appends a configuration that gives vote %[3]s to %[1]s")
	replace(givenTo(1-i), false, "%[1]s appends a configuration that gives vote %[3]s to %[2]s")
}

// newVote creates a vote for leader i, and offers it if its place is the store. Votes with the same epoch and place are one.
func (m *model) newVote(w *world, i uint8, p place) voteID {
	w.serials[i]++
	term := w.nodes[i].term
	if !m.keeps(UniqueEpochs) {
		term = 1
	}
	epoch := vote.NewEpoch(uint64(term), uint64(w.serials[i]))
	var v voteID
	for x := voteID(maxVotes); x > 0; x-- {
		if w.epochs[x] == epoch && w.votes[x].place == p {
			v = x
			break
		}
		if w.epochs[x] == 0 {
			v = x
		}
	}
	w.epochs[v], w.votes[v].place, w.votes[v].offered = epoch, p, p == inStore
	return v
}
