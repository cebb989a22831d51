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

// voteID is its name, which no node can have. Its address is the epoch and the place.
const voteID raft.ServerID = "@vote"

var errNotHeld = errors.New("this node does not hold the witness vote")

func voteAddress(v vote.Vote) raft.ServerAddress {
	return raft.ServerAddress(v.Epoch.String() + " " + string(v.Place))
}

// thirdVote is the vote of a configuration; zero for none.
func thirdVote(c raft.Configuration) vote.Vote {
	for _, s := range c.Servers {
		epoch, place, _ := strings.Cut(string(s.Address), " ")
		if e, err := vote.ParseEpoch(epoch); err == nil && s.ID == voteID {
			return vote.Vote{Epoch: e, Place: vote.Place(place)}
		}
	}
	return vote.Vote{}
}

// held are the votes that this node has taken.
type held struct {
	mu      sync.Mutex
	votes   []vote.Vote
	term    uint64
	changed chan struct{} // closed when they change
}

// Vote is the third vote of the newest configuration, committed or not; zero for none.
func (n *Node) Vote() vote.Vote { return n.trans.vote() }

func (t *transport) vote() vote.Vote {
	if r := t.raft.Load(); r != nil {
		return thirdVote(r.GetConfiguration().Configuration())
	}
	return vote.Vote{}
}

// Hold says which votes are this node's, and the least term in which they count. If it has the one of its
// configuration and hears no leader, it stands for election at once.
func (n *Node) Hold(votes []vote.Vote, term uint64) {
	h := &n.trans.held
	h.mu.Lock()
	h.votes, h.term = votes, term
	h.mu.Unlock()
	n.standAlone()
}

// standAlone lets what waits for the third vote look again.
func (n *Node) standAlone() {
	h := &n.trans.held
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
func (n *Node) Holds() bool { return n.trans.holdsNow() }

// Fit reports whether this node could lead. One that cannot must not take the third vote from one that can.
func (n *Node) Fit() bool { return !n.trans.stalled() }

// holds also returns the least term, and a channel that is closed when either may have changed.
func (t *transport) holds() (term uint64, is bool, changed <-chan struct{}) {
	v, h := t.vote(), &t.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return h.term, v.Epoch != 0 && slices.Contains(h.votes, v), h.changed
}

// agree is the third vote's answer to a request of a term: the term that it names. It waits for this node to take the
// vote, for as long as raft is in the state in which it asked, and at most for that long. A failure would have raft pause.
func (t *transport) agree(term uint64, asked raft.RaftState, most time.Duration) (uint64, error) {
	for end := time.Now().Add(most); ; {
		least, is, changed := t.holds()
		if is && !t.votes.shut() && !t.stalled() {
			// A leader that a follower refuses steps down without learning its term. With this vote it would then be elected
			// again and again in a term that is too low, before that follower can answer.
			return max(term, least, t.peerTerm.Load()), nil
		}
		r := t.raft.Load()
		if r == nil || r.State() != asked || r.CurrentTerm() > term || t.vote().Epoch == 0 || time.Now().After(end) {
			return 0, errNotHeld
		}
		select {
		case <-changed:
		case <-time.After(voteLook):
		case <-t.done:
			return 0, errNotHeld
		}
	}
}

// voteLook is how often a request that waits for the third vote looks whether it still makes sense.
const voteLook = 500 * time.Millisecond

// appendToVote answers entries. A heartbeat is answered without the vote, too, for Timing.TwoNodeLeaderGrace after the last word
// of the other node: that keeps raft from stepping down, and counts in no round.
func (t *transport) appendToVote(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, heartbeat bool) (err error) {
	most := awayMost
	if heartbeat {
		time.Sleep(t.pause)
		if most = 0; !t.holdsNow() && len(t.answering(t.timing.Load().TwoNodeLeaderGrace())) > 0 {
			resp.Term, resp.Success = req.Term, true
			return nil
		}
	}
	resp.Term, err = t.agree(req.Term, raft.Leader, most)
	resp.Success = err == nil && resp.Term == req.Term
	return err
}

func (t *transport) holdsNow() bool {
	_, is, _ := t.holds()
	return is
}

// ballot answers a candidate.
func (t *transport) ballot(term uint64) (answer uint64, granted bool, err error) {
	answer, err = t.agree(term, raft.Candidate, 2*t.timing.Load().RaftElection)
	return answer, err == nil && answer == term, err
}

// ChangeVote replaces the third vote; a zero one is none. From a vote that lies somewhere to another such, only its
// holder may go in one step: the other node could take the one that it knows. Errors as for Propose.
func (n *Node) ChangeVote(ctx context.Context, from, to vote.Vote) error {
	if n.Vote() != from || from.Place != vote.Nowhere && to.Place != vote.Nowhere && !n.Holds() {
		return fmt.Errorf("change the witness vote: %w: the vote has changed in the meantime", ErrBusy)
	}
	err := n.leaderCall(ctx, func() raft.Future {
		if to.Epoch == 0 {
			return n.raft.RemoveServer(voteID, 0, enqueueFor(ctx))
		}
		return n.raft.AddVoter(voteID, voteAddress(to), 0, enqueueFor(ctx))
	})
	if err != nil {
		return fmt.Errorf("change the witness vote: %w", err)
	}
	return nil
}

// forks reports whether entries of a leader contradict what this node has applied. Only a person's word that overruled
// this node leads there. Raft would replace the entries and keep the state that came of them.
func (n *Node) forks(q *raft.AppendEntriesRequest) bool {
	var own raft.Log
	for _, l := range q.Entries {
		if l.Index > n.machine.applied.Load() {
			break
		}
		if n.cache.GetLog(l.Index, &own) == nil && own.Term != l.Term {
			n.store.fail(fmt.Errorf("%w: entry %d differs from the cluster's, because this node continued without its peer and was overruled: %s",
				ErrDamaged, l.Index, n.o.Anew))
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
