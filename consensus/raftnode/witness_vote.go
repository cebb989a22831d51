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

// The third vote of two nodes is a voter of raft's configuration that no machine stands behind. What raft sends to it
// stays in this process: it agrees to everything on the node that has taken the vote, and is silent on the other.

// witnessVoteID is its name, which no node can have. Its address is the epoch and the place.
const witnessVoteID raft.ServerID = "@vote"

var errWitnessVoteNotHeld = errors.New("this node does not hold the witness vote")

func witnessVoteAddress(v vote.Vote) raft.ServerAddress {
	return raft.ServerAddress(v.Epoch.String() + " " + string(v.Place))
}

// witnessVoteIn is the vote of a configuration; zero for none.
func witnessVoteIn(c raft.Configuration) vote.Vote {
	for _, s := range c.Servers {
		epoch, place, _ := strings.Cut(string(s.Address), " ")
		if e, err := vote.ParseEpoch(epoch); err == nil && s.ID == witnessVoteID {
			return vote.Vote{Epoch: e, Place: vote.Place(place)}
		}
	}
	return vote.Vote{}
}

// heldWitnessVotes are the votes that this node has taken.
type heldWitnessVotes struct {
	mu      sync.Mutex
	votes   []vote.Vote
	minTerm uint64
	changed chan struct{} // closed when they change
}

// Vote is the third vote of the newest configuration, committed or not; zero for none.
func (n *Node) Vote() vote.Vote { return n.trans.witnessVote() }

func (t *transport) witnessVote() vote.Vote {
	if r := t.raft.Load(); r != nil {
		return witnessVoteIn(r.GetConfiguration().Configuration())
	}
	return vote.Vote{}
}

// SetWitnessVotes says which votes are this node's, and the least term in which they count. If it has the one of its
// configuration and hears no leader, it stands for election at once.
func (n *Node) SetWitnessVotes(votes []vote.Vote, minTerm uint64) {
	h := &n.trans.witness
	h.mu.Lock()
	h.votes, h.minTerm = votes, minTerm
	h.mu.Unlock()
	n.recheckWitnessVote()
}

// recheckWitnessVote lets what waits for the third vote look again.
func (n *Node) recheckWitnessVote() {
	h := &n.trans.witness
	h.mu.Lock()
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
	h.mu.Unlock()
	if n.Holds() {
		n.Stand(n.trans.timing.Load().Dead / 2)
	}
}

// Holds reports whether this node has the third vote of its configuration.
func (n *Node) Holds() bool { return n.trans.holdsWitnessVote() }

// CanLead reports whether this node could lead. One that cannot must not take the third vote from one that can.
func (n *Node) CanLead() bool { return !n.trans.isStalled() }

// witnessVoteStatus also returns the least term, and a channel that is closed when either may have changed.
func (t *transport) witnessVoteStatus() (minTerm uint64, isHeld bool, changed <-chan struct{}) {
	v, h := t.witnessVote(), &t.witness
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return h.minTerm, v.Epoch != 0 && slices.Contains(h.votes, v), h.changed
}

// awaitWitnessVote is the third vote's answer to a request of a term: the term that it names. It waits for this node to take the
// vote, for as long as raft is in the state in which it asked, and at most for that long. A failure would have raft pause.
func (t *transport) awaitWitnessVote(term uint64, role raft.RaftState, maxWait time.Duration) (uint64, error) {
	for deadline := time.Now().Add(maxWait); ; {
		minTerm, isHeld, changed := t.witnessVoteStatus()
		if isHeld && !t.votes.isClosed() && !t.isStalled() {
			// A leader that a follower refuses steps down without learning its term. With this vote it would then be elected
			// again and again in a term that is too low, before that follower can answer.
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

// witnessPollInterval is how often a request that waits for the third vote looks whether it still makes sense.
const witnessPollInterval = 500 * time.Millisecond

// appendToWitness answers entries. A heartbeat is answered without the vote, too, for Timing.TwoNodeLeaderGrace after the last word
// of the other node: that keeps raft from stepping down, and counts in no round.
func (t *transport) appendToWitness(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, heartbeat bool) (err error) {
	maxWait := maxFollowerWait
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

// requestWitnessVote answers a candidate.
func (t *transport) requestWitnessVote(term uint64) (answer uint64, granted bool, err error) {
	answer, err = t.awaitWitnessVote(term, raft.Candidate, 2*t.timing.Load().RaftElection)
	return answer, err == nil && answer == term, err
}

// ChangeVote replaces the third vote; a zero one is none. From a vote that lies somewhere to another such, only its
// holder may go in one step: the other node could take the one that it knows. Errors as for Propose.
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

// failIfDiverged reports whether entries of a leader contradict what this node has applied. Only a person's word that overruled
// this node leads there. Raft would replace the entries and keep the state that came of them.
func (n *Node) failIfDiverged(q *raft.AppendEntriesRequest) bool {
	var own raft.Log
	for _, l := range q.Entries {
		if l.Index > n.fsm.applied.Load() {
			break
		}
		if n.cache.GetLog(l.Index, &own) == nil && own.Term != l.Term {
			n.store.fail(fmt.Errorf("%w: entry %d differs from the cluster's, because this node continued without its peer and was overruled: %s",
				ErrDamaged, l.Index, n.opts.Anew))
			return true
		}
	}
	return false
}

// refusesCandidate applies vote.RefusesCandidate to a candidate whose log ends in the given term.
func (n *Node) refusesCandidate(lastTerm uint64) bool {
	var own raft.Log
	if last, err := n.cache.LastIndex(); err != nil || n.cache.GetLog(last, &own) != nil {
		own.Term = 0 // The log ends in a snapshot. Refusing is always safe, and the holder can elect itself.
	}
	return vote.RefusesCandidate(n.Holds(), own.Term, lastTerm)
}
