package raftnode

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Pending is a proposal that has been submitted and whose outcome may not be known yet.
type Pending struct {
	done   chan struct{}
	index  uint64
	result any
	err    error
}

// Done returns a channel that is closed when the outcome is available.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait waits for the outcome, and returns the entry's index and the result of FSM.Apply. If ctx ends first, the
// error wraps ErrUnknown; the entry may still commit, and Wait may be called again.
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

// Submit passes an entry to the log and returns without waiting for it to commit, so that up to 1024 entries
// can be pending. Entries that one goroutine submits keep their order. The caller must not modify data
// afterward.
//
// An error that wraps ErrNotLeader or ErrBusy means that the entry was definitely not appended. Pending.Wait
// can return these errors too, as well as ErrUnknown.
func (n *Node) Submit(ctx context.Context, data []byte) (*Pending, error) {
	if n.raft.State() != raft.Leader { // This is only a shortcut that spares the queue; Raft's own answer is authoritative.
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

// Propose appends an entry and waits until this node's FSM has applied it. An error wraps ErrNotLeader or
// ErrBusy if the entry was definitely not appended, and ErrUnknown if it may have been committed or may be
// committed later.
func (n *Node) Propose(ctx context.Context, data []byte) (index uint64, result any, err error) {
	p, err := n.Submit(ctx, data)
	if err != nil {
		return 0, nil, err
	}
	return p.Wait(ctx)
}

// wakeReplication makes Raft contact its followers without waiting for CommitTimeout, by appending a barrier
// entry, which the FSM does not see. The barrier follows a short delay, which grows if calls keep coming, and
// calls during the delay are merged. wakeReplication does nothing if this node is not the leader.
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
	maxWakeDelay = 160 * time.Millisecond // reached if a follower keeps failing
)

// enqueueTimeoutFor returns how long Raft may wait for space in its queue, given the deadline of ctx.
func enqueueTimeoutFor(ctx context.Context) time.Duration {
	d := enqueueTimeout
	if at, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(at))
	}
	return max(d, time.Millisecond) // Raft treats 0 as no timeout.
}

// classifyError wraps a Raft error in the error of this package that describes what happened to the entry. Only
// errors that Raft returns before appending count as "not appended". A shutdown or a loss of leadership can
// occur afterward, so those become ErrUnknown.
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

// Barrier waits until this node's FSM has applied every entry that was committed before the call. The node must
// be the leader. Errors are as for Propose.
func (n *Node) Barrier(ctx context.Context) error {
	err := n.runLeaderCall(ctx, func() raft.Future { return n.raft.Barrier(enqueueTimeoutFor(ctx)) })
	n.failIfTransferStuck(err)
	return err
}

// runLeaderCall makes a Raft call that may block, and waits for its result until ctx ends.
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

// Snapshot takes a snapshot now and compacts the log. The node also does this automatically after
// Options.SnapshotThreshold entries or maxReplayBytes.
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

// waitFuture waits for a Raft future and returns its error. It also returns if the node shuts down.
//
// When it shuts down, the library never resolves the futures of entries that are committed but still queued for
// the FSM (see fsm.go and fsmMutateCh in api.go; runFSM returns while that channel still has entries). Waiting
// for such a future would block forever, and so would a clean shutdown of the daemon. Every future has a
// shutdown channel (deferError.ShutdownCh in propose.go), but the library sets it for only some of them, so
// waitFuture sets it by reflection. A test fails if a later version of the library removes the field.
func (n *Node) waitFuture(f raft.Future) error {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		if end := shutdownField(v.Elem()); end.CanSet() && end.Type() == reflect.TypeOf(n.quit) {
			end.Set(reflect.ValueOf(n.quit))
		}
	}
	return f.Error()
}

// shutdownFieldIndexes maps the type of a future to the index of its ShutdownCh, which is slow to find by name.
var shutdownFieldIndexes sync.Map

// shutdownField returns the ShutdownCh of a future, or the zero Value if it has none.
func shutdownField(future reflect.Value) reflect.Value {
	index, ok := shutdownFieldIndexes.Load(future.Type())
	if !ok {
		field, found := future.Type().FieldByName("ShutdownCh")
		if !found {
			return reflect.Value{}
		}
		index = field.Index
		shutdownFieldIndexes.Store(future.Type(), index)
	}
	return future.FieldByIndex(index.([]int))
}
