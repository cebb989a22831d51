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

// ErrTransferNotStarted: the leadership was not handed over, and nothing was begun.
var ErrTransferNotStarted = errors.New("leadership was not transferred")

var (
	errTargetUnresponsive = errors.New("the target did not respond to the latest heartbeat")
	errTargetNoProgress   = errors.New("the target has stored no entries since the last transfer to it failed")
	errTransferInProgress = errors.New("another leadership transfer is in progress")
	errTransferTimedOut   = errors.New("the target did not become leader within the election timeout")
	errTransferStuck      = errors.New("raft has rejected all entries because a leadership transfer is stuck")
)

// transferPollInterval is how often a hand-over looks for an answer, or whether it is over.
const transferPollInterval = 2 * time.Millisecond

// transferState is the leadership on its way to another node.
type transferState struct {
	mu             sync.Mutex
	deadline       time.Time           // of the one under way; zero for none
	failedAt       map[ids.Node]uint64 // the end of the log when a hand-over to that node failed
	rejectingSince time.Time           // when raft first refused an entry since it ended, or since raft last took one

	offeredTerm  atomic.Uint64 // the term for which a leader last told this node to stand
	electionsWon atomic.Uint64 // Node.Elections
}

// recordLeadership takes in that this node leads in a term.
func (h *transferState) recordLeadership(term uint64) {
	if h.offeredTerm.Load() != term {
		h.electionsWon.Add(1)
	}
}

// Elections is how often this node has become the leader since it was opened without a leader handing over to it.
func (n *Node) Elections() uint64 { return n.trans.transfer.electionsWon.Load() }

// begin returns why the leadership cannot be handed to a follower now, or nil: then it is over at end.
func (h *transferState) begin(to ids.Node, c contact, requestedAt, deadline time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch last, failedBefore := h.failedAt[to]; {
	case !h.deadline.IsZero():
		return errTransferInProgress
	case !c.at.After(requestedAt):
		return errTargetUnresponsive
	case failedBefore && c.lastIndex <= last:
		return errTargetNoProgress
	}
	h.deadline = deadline
	return nil
}

// finish takes in how it ended; last is the end of the log.
func (h *transferState) finish(to ids.Node, err error, lastIndex uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deadline, h.rejectingSince = time.Time{}, time.Time{}
	if delete(h.failedAt, to); err != nil {
		if h.failedAt == nil {
			h.failedAt = map[ids.Node]uint64{}
		}
		h.failedAt[to] = lastIndex
	}
}

// deadlineOr is when the hand-over under way is over.
func (h *transferState) deadlineOr(fallback time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.deadline.IsZero() {
		return fallback
	}
	return h.deadline
}

// isStuckAfter takes in how an entry that was handed to raft ended, and reports whether raft has refused all of them for
// longer than limit because of a hand-over.
func (h *transferState) isStuckAfter(err error, now time.Time, limit time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !errors.Is(err, raft.ErrLeadershipTransferInProgress):
		h.rejectingSince = time.Time{}
	case h.rejectingSince.IsZero():
		h.rejectingSince = now
	}
	return !h.rejectingSince.IsZero() && now.Sub(h.rejectingSince) > limit
}

// failIfTransferStuck takes in what became of an entry. Where a hand-over does not end, this leader can do nothing any more, nor could
// it after another election: only a new process can.
func (n *Node) failIfTransferStuck(err error) {
	if n.trans.transfer.isStuckAfter(err, time.Now(), stuckTransferTimeouts*n.trans.timing.Load().RaftElection) {
		n.store.fail(errTransferStuck)
	}
}

// stuckTransferTimeouts is for how many election timeouts raft may refuse entries after a hand-over is over.
const stuckTransferTimeouts = 3

// Transfer hands leadership to a voter that answers, and returns when that has happened or failed; raft stops taking
// proposals meanwhile, at most for one election timeout. The error wraps ErrTransferNotStarted, ErrNotLeader or ErrUnknown.
func (n *Node) Transfer(ctx context.Context, to ids.Node) error {
	return n.runServerOp(ctx, "transfer leadership to", to, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		t, requestedAt := n.trans.timing.Load(), time.Now()
		n.trans.probeTerm(to, newTermTally(n.leaderTerm(), 1, to)) // or the next heartbeat finds out
		c := n.trans.contacts()[to]
		for ; !c.at.After(requestedAt) && time.Since(requestedAt) < t.RaftHeartbeat && n.IsLeader(); c = n.trans.contacts()[to] {
			time.Sleep(transferPollInterval)
		}
		if err := n.trans.transfer.begin(to, c, requestedAt, time.Now().Add(t.RaftElection)); err != nil {
			if errors.Is(err, errTargetNoProgress) {
				n.wakeReplication() // the entry that it is asked for
			}
			return completedFuture{fmt.Errorf("%w: %w", ErrTransferNotStarted, err)}
		}
		err := n.waitFuture(n.raft.LeadershipTransferToServer(id, a))
		n.trans.transfer.finish(to, err, n.LastIndex())
		return completedFuture{err}
	})
}

// completedFuture is a call to raft that is over.
type completedFuture struct{ err error }

func (e completedFuture) Error() error { return e.err }

// TimeoutNow tells a follower to take the leadership over, and returns when it has, or with an error when the hand-over
// is over: raft takes proposals again from then on.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest,
	_ *raft.TimeoutNowResponse) error {
	deadline := t.transfer.deadlineOr(time.Now().Add(t.timing.Load().RaftElection))
	out := make(chan error, 1)
	t.wg.Go(func() {
		out <- t.NetworkTransport.TimeoutNow(id, t.connectedAddress(target), args, new(raft.TimeoutNowResponse))
	})
	ticker := time.NewTicker(transferPollInterval)
	defer ticker.Stop()
	for time.Now().Before(deadline) {
		select {
		case err := <-out:
			if err != nil {
				return err
			}
			out = nil // told: now it asks for votes
		case <-t.done:
			return errTransferTimedOut
		case <-ticker.C:
			if r := t.raft.Load(); r != nil && r.State() != raft.Leader {
				return nil
			}
		}
	}
	return errTransferTimedOut
}

// Stand has this node stand for election at once, for who knows that the leader is gone before raft's own time is
// over: a follower waits up to three heartbeat times, and refuses others its vote until then. Nothing is done where
// raft has heard the leader within that time, or on a node that is no voter, does not follow or must not lead. It does
// not wait for the election, which is one as after a hand-over: without the question before it whether others would
// vote, and they do although they have not missed the leader yet. It reports whether there will be one.
func (n *Node) Stand(minSilence time.Duration) bool {
	servers, _, err := n.Servers()
	voter := err == nil && slices.ContainsFunc(servers, func(s Server) bool { return s.Name == n.opts.Name && s.Voter })
	if !voter || n.VotesHeld() || n.raft.State() != raft.Follower || n.Unheard() < minSilence || n.trans.isStalled() {
		return false
	}
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return n.spawn(func() {
		select {
		case n.trans.requests <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
		case <-n.quit:
		}
	})
}

// Unheard is for how long raft has heard no leader but this node.
func (n *Node) Unheard() time.Duration { return time.Since(n.raft.LastContact()) }
