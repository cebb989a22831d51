package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Raft rejects all proposals during a leadership transfer. It puts no time limit on its RPC to the follower,
// nor on the preceding wait for the single slot of a queue (leadershipTransfer in raft.go of hashicorp/raft). A
// follower that does not accept entries keeps that slot occupied, so the next transfer to it would never end.
//
// Leadership is therefore transferred only to a follower that has responded since the transfer was requested
// and, if the previous transfer to it failed, has stored an entry since then. The RPC is abandoned after the
// election timeout.

// ErrTransferNotStarted means that a leadership transfer was refused before it began, so this node's role is
// unchanged.
var ErrTransferNotStarted = errors.New("leadership was not transferred")

var (
	errTargetUnresponsive = errors.New("the target did not respond to the latest heartbeat")
	errTargetNoProgress   = errors.New("the target has stored no entries since the last transfer to it failed")
	errTransferInProgress = errors.New("another leadership transfer is in progress")
	errTransferTimedOut   = errors.New("the target did not become leader within the election timeout")
	errTransferOutdated   = errors.New("the target follows another leader")
	errTransferStuck      = errors.New("raft has rejected all entries because a leadership transfer is stuck")
)

// transferPollInterval is how often a transfer checks whether the target has responded or has taken over.
const transferPollInterval = 2 * time.Millisecond

// transferState tracks leadership transfers from and to this node.
type transferState struct {
	mu       sync.Mutex
	deadline time.Time           // end of the transfer in progress; zero if there is none
	failedAt map[ids.Node]uint64 // last log index when a transfer to each node failed
	// rejectingSince is when Raft first rejected an entry because of a transfer. It is cleared when a transfer
	// ends or an entry has any other outcome.
	rejectingSince time.Time

	offeredTerm  atomic.Uint64 // term for which a leader last sent this node TimeoutNow
	electionsWon atomic.Uint64 // see Node.ElectionsWon
}

// recordLeadership records that this node has become the leader in term. It counts an election unless the
// leadership was transferred to this node.
func (h *transferState) recordLeadership(term uint64) {
	if h.offeredTerm.Load() != term {
		h.electionsWon.Add(1)
	}
}

// ElectionsWon returns how many times this node has become the leader since it was opened, not counting leadership
// transfers.
func (n *Node) ElectionsWon() uint64 { return n.trans.transfer.electionsWon.Load() }

// begin starts a transfer that must end by deadline, or returns the reason why leadership cannot be transferred
// to the follower now. c is the latest contact with that follower.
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

// finish records the result of a transfer. lastIndex is this node's last log index.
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

// deadlineOr returns the deadline of the transfer in progress, or fallback if there is none.
func (h *transferState) deadlineOr(fallback time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.deadline.IsZero() {
		return fallback
	}
	return h.deadline
}

// recordAndCheckStuck records the outcome err of an entry that was submitted to Raft. It reports whether Raft has been
// rejecting all entries because of a transfer for longer than limit.
func (h *transferState) recordAndCheckStuck(err error, now time.Time, limit time.Duration) bool {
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

// failIfTransferStuck records the outcome of an entry and reports a fatal error if a transfer is stuck. Such a
// leader can no longer do anything, even after another election, and only restarting the process helps.
func (n *Node) failIfTransferStuck(err error) {
	if n.trans.transfer.recordAndCheckStuck(err, time.Now(), stuckTransferTimeouts*n.trans.timing.Load().RaftElection) {
		n.store.fail(errTransferStuck)
	}
}

// stuckTransferTimeouts is the number of election timeouts for which Raft may keep rejecting entries after a
// transfer has ended.
const stuckTransferTimeouts = 3

// TransferLeadership transfers leadership to a responsive voter, and returns when the transfer has succeeded or failed.
// Raft rejects proposals in the meantime, for at most one election timeout. An error from the attempt wraps
// ErrTransferNotStarted, ErrNotLeader, ErrBusy or ErrUnknown.
func (n *Node) TransferLeadership(ctx context.Context, to ids.Node) error {
	return n.runServerOp(ctx, "transfer leadership to", to, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		t, requestedAt := n.trans.timing.Load(), time.Now()
		n.trans.probeTerm(to, newTermTally(n.leaderTerm(), 1, to)) // Otherwise the next heartbeat makes contact.
		c := n.trans.contacts()[to]
		for ; !c.at.After(requestedAt) && time.Since(requestedAt) < t.RaftHeartbeat && n.IsLeader(); c = n.trans.contacts()[to] {
			time.Sleep(transferPollInterval)
		}
		if err := n.trans.transfer.begin(to, c, requestedAt, time.Now().Add(t.RaftElection)); err != nil {
			if errors.Is(err, errTargetNoProgress) {
				n.wakeReplication() // Give the target an entry to store.
			}
			return completedFuture{fmt.Errorf("%w: %w", ErrTransferNotStarted, err)}
		}
		err := n.waitFuture(n.raft.LeadershipTransferToServer(id, a))
		n.trans.transfer.finish(to, err, n.LastIndex())
		if err != nil {
			n.wakeReplication() // The target must store an entry before the next attempt.
		}
		return completedFuture{err}
	})
}

// completedFuture is a raft.Future whose result is already known.
type completedFuture struct{ err error }

func (e completedFuture) Error() error { return e.err }

// TimeoutNow asks a follower to take over the leadership. It returns nil once this node is no longer the
// leader, or an error if the RPC fails or the transfer's deadline passes. Raft accepts proposals again after an
// error.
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
			out = nil // The target has received the request and is now asking for votes.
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

// AddNonvoter adds a server that receives the log but does not vote. An existing server keeps its current role.
// The node must be the leader. Errors are as for Propose.
func (n *Node) AddNonvoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add non-voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddNonvoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// AddVoter adds a voter or promotes a non-voter. The caller is responsible for checking that the server has
// caught up; see Followers.
func (n *Node) AddVoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddVoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// RemoveServer removes a server from the configuration. A leader that removes itself steps down and shuts down
// its Raft instance once the change is committed.
func (n *Node) RemoveServer(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "remove", name, func(id raft.ServerID, _ raft.ServerAddress) raft.Future {
		return n.raft.RemoveServer(id, 0, enqueueTimeoutFor(ctx))
	})
}

// runServerOp validates a server's name and runs the Raft call f for that server. op describes the call in
// error messages.
func (n *Node) runServerOp(ctx context.Context, op string, name ids.Node, f func(raft.ServerID, raft.ServerAddress) raft.Future) error {
	if err := ids.CheckName("node name", string(name)); err != nil {
		return err
	}
	err := n.runLeaderCall(ctx, func() raft.Future { return f(raft.ServerID(name), raft.ServerAddress(name)) })
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, name, err)
	}
	return nil
}
