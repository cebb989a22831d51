package raftnode

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// A virtual machine that is set back to a snapshot with its memory goes on as the process that it was. Its raft has
// forgotten terms, votes and entries that the others count on, and nothing on the machine tells. The heartbeats of the
// others do: they name the newest one that they heard of this process, and that is ahead of all that it has sent.
// Whoever reads the heartbeats then calls MarkRolledBack. Until one has come the process believes itself. So no vote leaves
// for a node whose heartbeats say what they heard, no entry does outside of a stream, and no answer of it proves that
// this node leads, before one has come that left after the question.

var errRolledBack = errors.New("this machine was restored from a snapshot and cannot take part in the cluster")

// Beats are the heartbeats of this node.
type Beats interface {
	// Mark returns a number that only beats which leave after the call exceed.
	Mark() uint64
	// Ask sends a beat to everybody at once that wants one back at once.
	Ask()
}

// SetBeats gives the node heartbeats to ask by. Without them it cannot tell whether it was set back.
func (n *Node) SetBeats(b Beats) { n.trans.acks.beats.Store(&b) }

// MarkRolledBack tells that this process has forgotten what the others heard from it. It neither leads nor votes again.
func (n *Node) MarkRolledBack() { n.trans.votes.rolledBack.Store(true) }

// RecordHeartbeatAck takes in what an accepted heartbeat of a node says: the newest one of this process that it has heard, 0 for
// none. It never blocks.
func (n *Node) RecordHeartbeatAck(peer ids.Node, newest uint64) {
	n.trans.acks.recordAck(peer, newest, time.Now())
}

// ackTracker knows what the heartbeats of the others say they have heard of this process.
type ackTracker struct {
	beats atomic.Pointer[Beats]

	mu      sync.Mutex
	lastAck map[ids.Node]time.Time // when a node last said so
	waiters []*ackWaiter
}

// ackWaiter waits until a node says that it has heard a beat of this process which left after a mark.
type ackWaiter struct {
	peer ids.Node
	mark uint64
	done chan struct{}
}

func (m *ackTracker) recordAck(peer ids.Node, newest uint64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if newest != 0 {
		if m.lastAck == nil {
			m.lastAck = map[ids.Node]time.Time{}
		}
		m.lastAck[peer] = now
	}
	m.waiters = slices.DeleteFunc(m.waiters, func(r *ackWaiter) bool {
		over := r.peer == peer && (newest == 0 || newest > r.mark) // one that has heard nothing cannot tell
		if over {
			close(r.done)
		}
		return over
	})
}

// hasRecentAck reports whether a node has said within that time what it has heard.
func (m *ackTracker) hasRecentAck(peer ids.Node, within time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.lastAck[peer]) <= within
}

func (m *ackTracker) addWaiter(peer ids.Node, mark uint64) *ackWaiter {
	r := &ackWaiter{peer: peer, mark: mark, done: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiters = append(m.waiters, r)
	return r
}

func (m *ackTracker) removeWaiter(r *ackWaiter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiters = slices.DeleteFunc(m.waiters, func(x *ackWaiter) bool { return x == r })
}

// checkNotRolledBack reports whether this process still is, as far as a node knows, the one that it was. It waits for a
// heartbeat of that node which answers one of now; where none comes in time, nothing is held against this process.
func (t *transport) checkNotRolledBack(peer ids.Node) bool {
	interval := t.timing.Load().Interval
	if b := t.acks.beats.Load(); b != nil && !t.votes.isClosed() && t.acks.hasRecentAck(peer, 2*interval) {
		r := t.acks.addWaiter(peer, (*b).Mark())
		defer t.acks.removeWaiter(r)
		(*b).Ask()
		timeout := time.NewTimer(interval + interval/4)
		defer timeout.Stop()
		select {
		case <-r.done:
		case <-timeout.C:
		case <-t.done:
		}
	}
	return !t.votes.rolledBack.Load()
}
