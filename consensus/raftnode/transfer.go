package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// While raft hands the leadership over it refuses every proposal, and it bounds neither its call to the follower nor
// the place in a queue of one entry that it waits for before that call (leadershipTransfer: hashicorp/raft, raft.go). A
// follower that does not take entries keeps that place taken, and the next hand-over to it would never end. So the
// leadership goes only to a follower that has answered since it was asked for, and, after a hand-over that failed, has
// stored an entry since; and the call ends with the election timeout.

// ErrStays: the leadership was not handed over, and nothing was begun.
var ErrStays = errors.New("leadership was not transferred")

var (
	errNoAnswer  = errors.New("the target did not respond to the latest heartbeat")
	errNoEntry   = errors.New("the target has stored no entries since the last transfer to it failed")
	errHanding   = errors.New("another leadership transfer is in progress")
	errNotTaken  = errors.New("the target did not become leader within the election timeout")
	errHandsOver = errors.New("raft has rejected all entries because a leadership transfer is stuck")
)

// handoverLook is how often a hand-over looks for an answer, or whether it is over.
const handoverLook = 2 * time.Millisecond

// handover is the leadership on its way to another node.
type handover struct {
	mu      sync.Mutex
	end     time.Time           // of the one under way; zero for none
	failed  map[ids.Node]uint64 // the end of the log when a hand-over to that node failed
	refused time.Time           // when raft first refused an entry since it ended, or since raft last took one

	offered atomic.Uint64 // the term for which a leader last told this node to stand
	unasked atomic.Uint64 // Node.Elections
}

// won takes in that this node leads in a term.
func (h *handover) won(term uint64) {
	if h.offered.Load() != term {
		h.unasked.Add(1)
	}
}

// Elections is how often this node has become the leader since it was opened without a leader handing over to it.
func (n *Node) Elections() uint64 { return n.trans.handover.unasked.Load() }

// begin returns why the leadership cannot be handed to a follower now, or nil: then it is over at end.
func (h *handover) begin(to ids.Node, c contact, asked, end time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch last, again := h.failed[to]; {
	case !h.end.IsZero():
		return errHanding
	case !c.at.After(asked):
		return errNoAnswer
	case again && c.last <= last:
		return errNoEntry
	}
	h.end = end
	return nil
}

// done takes in how it ended; last is the end of the log.
func (h *handover) done(to ids.Node, err error, last uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.end, h.refused = time.Time{}, time.Time{}
	if delete(h.failed, to); err != nil {
		if h.failed == nil {
			h.failed = map[ids.Node]uint64{}
		}
		h.failed[to] = last
	}
}

// until is when the hand-over under way is over.
func (h *handover) until(otherwise time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.end.IsZero() {
		return otherwise
	}
	return h.end
}

// hangs takes in how an entry that was handed to raft ended, and reports whether raft has refused all of them for
// longer than limit because of a hand-over.
func (h *handover) hangs(err error, now time.Time, limit time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !errors.Is(err, raft.ErrLeadershipTransferInProgress):
		h.refused = time.Time{}
	case h.refused.IsZero():
		h.refused = now
	}
	return !h.refused.IsZero() && now.Sub(h.refused) > limit
}

// took takes in what became of an entry. Where a hand-over does not end, this leader can do nothing any more, nor could
// it after another election: only a new process can.
func (n *Node) took(err error) {
	if n.trans.handover.hangs(err, time.Now(), hangLimit*n.trans.timing.Load().RaftElection) {
		n.store.fail(errHandsOver)
	}
}

// hangLimit is for how many election timeouts raft may refuse entries after a hand-over is over.
const hangLimit = 3

// Transfer hands leadership to a voter that answers, and returns when that has happened or failed; raft stops taking
// proposals meanwhile, at most for one election timeout. The error wraps ErrStays, ErrNotLeader or ErrUnknown.
func (n *Node) Transfer(ctx context.Context, to ids.Node) error {
	return n.change(ctx, "transfer leadership to", to, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		t, asked := n.trans.timing.Load(), time.Now()
		n.trans.question(to, newTally(n.leading(), 1, to)) // or the next heartbeat finds out
		c := n.trans.contacts()[to]
		for ; !c.at.After(asked) && time.Since(asked) < t.RaftHeartbeat && n.IsLeader(); c = n.trans.contacts()[to] {
			time.Sleep(handoverLook)
		}
		if err := n.trans.handover.begin(to, c, asked, time.Now().Add(t.RaftElection)); err != nil {
			if errors.Is(err, errNoEntry) {
				n.wake() // the entry that it is asked for
			}
			return ended{fmt.Errorf("%w: %w", ErrStays, err)}
		}
		err := n.wait(n.raft.LeadershipTransferToServer(id, a))
		n.trans.handover.done(to, err, n.LastIndex())
		return ended{err}
	})
}

// ended is a call to raft that is over.
type ended struct{ err error }

func (e ended) Error() error { return e.err }

// TimeoutNow tells a follower to take the leadership over, and returns when it has, or with an error when the hand-over
// is over: raft takes proposals again from then on.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest,
	_ *raft.TimeoutNowResponse) error {
	end := t.handover.until(time.Now().Add(t.timing.Load().RaftElection))
	out := make(chan error, 1)
	t.wg.Go(func() {
		out <- t.NetworkTransport.TimeoutNow(id, t.connected(target), args, new(raft.TimeoutNowResponse))
	})
	look := time.NewTicker(handoverLook)
	defer look.Stop()
	for time.Now().Before(end) {
		select {
		case err := <-out:
			if err != nil {
				return err
			}
			out = nil // told: now it asks for votes
		case <-t.done:
			return errNotTaken
		case <-look.C:
			if r := t.raft.Load(); r != nil && r.State() != raft.Leader {
				return nil
			}
		}
	}
	return errNotTaken
}

// Stand has this node stand for election at once, for who knows that the leader is gone before raft's own time is
// over: a follower waits up to three heartbeat times, and refuses others its vote until then. Nothing is done where
// raft has heard the leader within that time, or on a node that is no voter, does not follow or must not lead. It does
// not wait for the election, which is one as after a hand-over: without the question before it whether others would
// vote, and they do although they have not missed the leader yet. It reports whether there will be one.
func (n *Node) Stand(unheard time.Duration) bool {
	servers, _, err := n.Servers()
	voter := err == nil && slices.ContainsFunc(servers, func(s Server) bool { return s.Name == n.o.Name && s.Voter })
	if !voter || n.VotesHeld() || n.raft.State() != raft.Follower || n.Unheard() < unheard || n.trans.stalled() {
		return false
	}
	now := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return n.spawn(func() {
		select {
		case n.trans.requests <- raft.RPC{Command: now, RespChan: make(chan raft.RPCResponse, 1)}:
		case <-n.quit:
		}
	})
}

// Unheard is for how long raft has heard no leader but this node.
func (n *Node) Unheard() time.Duration { return time.Since(n.raft.LastContact()) }
