package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/vote"
)

// The witness vote of a two-node cluster is a voter in the Raft configuration that has no machine behind it.
// The transport answers Raft's requests to this voter within the process. On the node that holds the vote, the
// voter agrees to every request; on the other node, it does not respond.

// witnessVoteID is the server ID of the witness vote. It is not a valid node name. The server's address encodes
// the vote's epoch and place.
const witnessVoteID raft.ServerID = "@vote"

var errWitnessVoteNotHeld = errors.New("this node does not hold the witness vote")

func witnessVoteAddress(v vote.Vote) raft.ServerAddress {
	return raft.ServerAddress(v.Epoch.String() + " " + string(v.Place))
}

// witnessVoteIn returns the witness vote of a Raft configuration, or the zero Vote if it has none.
func witnessVoteIn(c raft.Configuration) vote.Vote {
	for _, s := range c.Servers {
		epoch, place, _ := strings.Cut(string(s.Address), " ")
		if e, err := vote.ParseEpoch(epoch); err == nil && s.ID == witnessVoteID {
			return vote.Vote{Epoch: e, Place: vote.Place(place)}
		}
	}
	return vote.Vote{}
}

// heldWitnessVotes is the set of witness votes that this node has acquired.
type heldWitnessVotes struct {
	mu      sync.Mutex
	votes   []vote.Vote
	minTerm uint64
	changed chan struct{} // closed by recheckWitnessVote
}

// Vote returns the witness vote of the latest Raft configuration, whether or not that is committed. It returns
// the zero Vote if there is none.
func (n *Node) Vote() vote.Vote { return n.trans.witnessVote() }

func (t *transport) witnessVote() vote.Vote {
	if r := t.raft.Load(); r != nil {
		return witnessVoteIn(r.GetConfiguration().Configuration())
	}
	return vote.Vote{}
}

// SetWitnessVotes sets the witness votes that this node holds, and the lowest term in which they count. If they
// include the vote of the current configuration and the node has not heard from a leader recently, it starts an
// election immediately.
func (n *Node) SetWitnessVotes(votes []vote.Vote, minTerm uint64) {
	h := &n.trans.witness
	h.mu.Lock()
	h.votes, h.minTerm = votes, minTerm
	h.mu.Unlock()
	n.recheckWitnessVote()
}

// recheckWitnessVote wakes the requests that are waiting for the witness vote. If this node holds the vote and
// has not heard from a leader recently, it also starts an election.
func (n *Node) recheckWitnessVote() {
	h := &n.trans.witness
	h.mu.Lock()
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
	h.mu.Unlock()
	if n.Holds() && n.canStand(n.trans.timing.Load().Dead/2) {
		n.trans.elections.recordElection(time.Now(), n.Term()+1)
		n.spawn(n.prepareCampaign())
	}
}

// Holds reports whether this node holds the witness vote of its current Raft configuration.
func (n *Node) Holds() bool { return n.trans.holdsWitnessVote() }

// CanLead reports whether this node is fit to be the leader. A node that is not must not take the witness vote
// away from one that is.
func (n *Node) CanLead() bool { return !n.trans.isUnfitToLead() }

// witnessVoteStatus returns the lowest term in which the witness vote counts, whether this node holds the vote
// of its configuration, and a channel that is closed when either may have changed.
func (t *transport) witnessVoteStatus() (minTerm uint64, isHeld bool, changed <-chan struct{}) {
	v, h := t.witnessVote(), &t.witness
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return h.minTerm, v.Epoch != 0 && slices.Contains(h.votes, v), h.changed
}

// awaitWitnessVote returns the term with which the witness vote responds to a request in the given term. If
// this node cannot use the vote yet, it waits instead of failing, because Raft would back off after a failure.
// It gives up after maxWait, or when Raft leaves the given role or term, the configuration has no witness vote,
// or the transport stops.
func (t *transport) awaitWitnessVote(term uint64, role raft.RaftState, maxWait time.Duration) (uint64, error) {
	for deadline := time.Now().Add(maxWait); ; {
		minTerm, isHeld, changed := t.witnessVoteStatus()
		if isHeld && !t.votes.isClosed() && !t.isUnfitToLead() {
			// A leader that a follower rejects steps down without learning the follower's term. Without
			// peerTerm, the witness vote would then re-elect it repeatedly in a term that is too low,
			// before that follower could respond.
			return max(term, minTerm, t.peerTerm.Load()), nil
		}
		r := t.raft.Load()
		if r == nil || r.State() != role || r.CurrentTerm() > term || t.witnessVote().Epoch == 0 || time.Now().After(deadline) {
			return 0, errWitnessVoteNotHeld
		}
		select {
		case <-changed:
		case <-time.After(witnessPollInterval):
		case <-t.done:
			return 0, errWitnessVoteNotHeld
		}
	}
}

// wholeTerm makes awaitWitnessVote wait until the term ends, for the reason that backoff.go gives.
const wholeTerm = 100 * 365 * 24 * time.Hour

// witnessPollInterval is how often a request that is waiting for the witness vote checks whether it should give
// up.
const witnessPollInterval = 500 * time.Millisecond

// appendToWitness answers an append request on behalf of the witness vote. For Timing.TwoNodeLeaderGrace after
// the other node's last response, it acknowledges heartbeats even if this node does not hold the vote. That
// keeps Raft from stepping down, but does not count in any verification round.
func (t *transport) appendToWitness(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, heartbeat bool) (err error) {
	maxWait := wholeTerm
	if heartbeat {
		time.Sleep(t.heartbeatDelay)
		if maxWait = 0; !t.holdsWitnessVote() && len(t.responsivePeers(t.timing.Load().TwoNodeLeaderGrace())) > 0 {
			resp.Term, resp.Success = req.Term, true
			return nil
		}
	}
	resp.Term, err = t.awaitWitnessVote(req.Term, raft.Leader, maxWait)
	resp.Success = err == nil && resp.Term == req.Term
	return err
}

func (t *transport) holdsWitnessVote() bool {
	_, isHeld, _ := t.witnessVoteStatus()
	return isHeld
}

// requestWitnessVote answers a vote or pre-vote request on behalf of the witness vote.
func (t *transport) requestWitnessVote(term uint64) (answer uint64, granted bool, err error) {
	answer, err = t.awaitWitnessVote(term, raft.Candidate, 2*t.timing.Load().RaftElection)
	return answer, err == nil && answer == term, err
}

// ChangeVote replaces the witness vote of the Raft configuration. The zero Vote means no witness vote. If both
// votes have a place, only the node that holds from may change it in a single step, because the other node
// could otherwise acquire the old vote, which is the one it knows. Errors are as for Propose.
func (n *Node) ChangeVote(ctx context.Context, from, to vote.Vote) error {
	if n.Vote() != from || from.Place != vote.Nowhere && to.Place != vote.Nowhere && !n.Holds() {
		return fmt.Errorf("change the witness vote: %w: the vote has changed in the meantime", ErrBusy)
	}
	err := n.runLeaderCall(ctx, func() raft.Future {
		if to.Epoch == 0 {
			return n.raft.RemoveServer(witnessVoteID, 0, enqueueTimeoutFor(ctx))
		}
		return n.raft.AddVoter(witnessVoteID, witnessVoteAddress(to), 0, enqueueTimeoutFor(ctx))
	})
	if err != nil {
		return fmt.Errorf("change the witness vote: %w", err)
	}
	return nil
}

// failIfDiverged reports whether a leader's entries contradict entries that this node has applied, and reports
// a fatal error if they do. This happens only after an operator has overruled this node. Raft would replace the
// entries but keep the state that resulted from them.
func (n *Node) failIfDiverged(q *raft.AppendEntriesRequest) bool {
	if n.failIfSnapshotDiverged(logPosition{q.PrevLogEntry, q.PrevLogTerm}) {
		return true
	}
	var own raft.Log
	for _, l := range q.Entries {
		if l.Index > n.fsm.applied.Load() {
			break
		}
		if n.cache.GetLog(l.Index, &own) == nil && own.Term != l.Term {
			n.failOverruled(l.Index)
			return true
		}
		if n.failIfSnapshotDiverged(logPosition{l.Index, l.Term}) {
			return true
		}
	}
	return false
}

// failIfSnapshotDiverged is like failIfDiverged for a position in the leader's log whose entry this node may no
// longer store. Terms never decrease along a log, so no entry in a snapshot has a higher term than its last one,
// and no later entry has a lower term. The latter occurs if each node has overruled the other.
func (n *Node) failIfSnapshotDiverged(p logPosition) bool {
	end := n.trans.snapshotBoundary.Load()
	diverged := end != nil && (p.index <= end.index && p.term > end.term || p.index >= end.index && p.term < end.term)
	if diverged {
		n.failOverruled(min(p.index, end.index))
	}
	return diverged
}

func (n *Node) failOverruled(index uint64) {
	n.store.fail(fmt.Errorf("%w: entry %d differs from the cluster's, because this node continued without its peer and was overruled: %s",
		ErrDamaged, index, n.opts.Anew))
}

// refusesCandidate reports whether this node must deny its vote to a candidate whose log ends in lastTerm. See
// vote.RefusesCandidate.
func (n *Node) refusesCandidate(lastTerm uint64) bool {
	var own raft.Log
	if last, err := n.cache.LastIndex(); err != nil || n.cache.GetLog(last, &own) != nil {
		own.Term = 0 // The log ends in a snapshot. Refusing is always safe, and the holder can elect itself.
	}
	return vote.RefusesCandidate(n.Holds(), own.Term, lastTerm)
}
