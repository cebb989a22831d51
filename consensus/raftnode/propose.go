package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Pending is a proposal on its way.
type Pending struct {
	done   chan struct{}
	index  uint64
	result any
	err    error
}

// Done is closed when the outcome is there.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait returns the entry's index and what the FSM made of it. When ctx ends first the error wraps
// ErrUnknown; the entry may still commit, and Wait may be called again.
func (p *Pending) Wait(ctx context.Context) (index uint64, result any, err error) {
	select {
	case <-p.done:
		return p.index, p.result, p.err
	default:
	}
	select {
	case <-p.done:
		return p.index, p.result, p.err
	case <-ctx.Done():
		return 0, nil, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// Submit hands an entry to the log and returns before it commits, so that many can be outstanding;
// those of one goroutine keep their order. The error wraps ErrNotLeader or ErrBusy, and then the
// entry was certainly not appended; that may also come out of Wait, as may ErrUnknown. At most 1024
// may be open. data must not change any more.
func (n *Node) Submit(ctx context.Context, data []byte) (*Pending, error) {
	if n.raft.State() != raft.Leader { // saves the queue; the answer that counts is raft's
		return nil, ErrNotLeader
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBusy, err)
	}
	select {
	case n.pendingSlots <- struct{}{}:
	default:
		return nil, fmt.Errorf("%w: %d entries are pending", ErrBusy, maxPending)
	}
	p := &Pending{done: make(chan struct{})}
	end := n.commits.trackEntry()
	f := n.raft.Apply(data, enqueueTimeoutFor(ctx))
	ok := n.spawn(func() {
		p.err = classifyError(n.waitFuture(f))
		n.failIfTransferStuck(p.err)
		end()
		if p.err == nil {
			p.index, p.result = f.Index(), f.Response()
			n.Nudge()
		}
		<-n.pendingSlots
		close(p.done)
	})
	if !ok {
		return nil, fmt.Errorf("%w: the node is shut down", ErrUnknown)
	}
	return p, nil
}

// Propose appends an entry and waits until the FSM of this node has applied it. Errors wrap
// ErrNotLeader or ErrBusy (certainly not appended) or ErrUnknown (it may be committed, now or later).
func (n *Node) Propose(ctx context.Context, data []byte) (index uint64, result any, err error) {
	p, err := n.Submit(ctx, data)
	if err != nil {
		return 0, nil, err
	}
	return p.Wait(ctx)
}

// wakeReplication appends an entry that no FSM sees, on a node that leads: raft then looks at its followers at once, and not after
// CommitTimeout. Several in a row are one.
func (n *Node) wakeReplication() {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.trans.raft.Load()
	if n.closed || n.wakeScheduled || r == nil || r.State() != raft.Leader {
		return
	}
	n.wakeScheduled = true
	if n.wakeDelay = min(2*n.wakeDelay, maxWakeDelay); time.Since(n.lastWake) > time.Second {
		n.wakeDelay = minWakeDelay
	}
	pause := n.wakeDelay
	n.wg.Go(func() {
		t := time.NewTimer(pause)
		defer t.Stop()
		select {
		case <-t.C:
		case <-n.quit:
			return
		}
		n.mu.Lock()
		n.wakeScheduled, n.lastWake = false, time.Now()
		n.mu.Unlock()
		end := n.commits.trackEntry()
		_ = n.waitFuture(r.Barrier(enqueueTimeout))
		end()
	})
}

const (
	minWakeDelay = 5 * time.Millisecond
	maxWakeDelay = 160 * time.Millisecond // where a follower goes on failing
)

// enqueueTimeoutFor is how long raft may wait for its queue.
func enqueueTimeoutFor(ctx context.Context) time.Duration {
	d := enqueueTimeout
	if at, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(at))
	}
	return max(d, time.Millisecond) // 0 would mean for ever
}

// classifyError sorts raft's errors by what they say about the entry. Only those that raft gives before it
// appends count as "not appended"; a shutdown or a lost leadership may come after.
func classifyError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, ErrTransferNotStarted):
		return err
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// Barrier returns when the FSM of this node, which must lead, has applied everything that was
// committed before the call. Errors as for Propose.
func (n *Node) Barrier(ctx context.Context) error {
	err := n.runLeaderCall(ctx, func() raft.Future { return n.raft.Barrier(enqueueTimeoutFor(ctx)) })
	n.failIfTransferStuck(err)
	return err
}

// runLeaderCall runs a call that raft may block in, for as long as ctx lasts.
func (n *Node) runLeaderCall(ctx context.Context, call func() raft.Future) error {
	select {
	case n.pendingSlots <- struct{}{}:
	default:
		return fmt.Errorf("%w: %d entries are pending", ErrBusy, maxPending)
	}
	done := make(chan error, 1)
	ok := n.spawn(func() {
		err := n.waitFuture(call())
		if err == nil {
			n.Nudge()
		}
		done <- err
		<-n.pendingSlots
	})
	if !ok {
		return fmt.Errorf("%w: the node is shut down", ErrNotLeader)
	}
	select {
	case err := <-done:
		return classifyError(err)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// AddNonvoter adds a server that receives the log and does not vote. A server that is one already
// stays what it is. Only the leader can; errors as for Propose.
func (n *Node) AddNonvoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add non-voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddNonvoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// AddVoter adds a voter or makes a non-voter one. Whether it has caught up the caller must know: see
// Followers.
func (n *Node) AddVoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddVoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// RemoveServer removes a server. A leader that removes itself stops leading once that is committed,
// and its raft stops.
func (n *Node) RemoveServer(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "remove", name, func(id raft.ServerID, _ raft.ServerAddress) raft.Future {
		return n.raft.RemoveServer(id, 0, enqueueTimeoutFor(ctx))
	})
}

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

// Snapshot takes a snapshot now and compacts the log. Without it that happens by itself after
// Options.SnapshotThreshold entries.
func (n *Node) Snapshot(ctx context.Context) error {
	done := make(chan error, 1)
	if !n.spawn(func() { done <- n.waitFuture(n.raft.Snapshot()) }) {
		return errors.New("take a snapshot: the node is shut down")
	}
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	return nil
}
