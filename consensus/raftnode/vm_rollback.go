package raftnode

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// When a virtual machine is restored from a snapshot that includes its memory, the process resumes in its
// earlier state. Its Raft instance has forgotten terms, votes and entries that other nodes rely on, and nothing
// on the machine reveals this. The other nodes' heartbeats do: each acknowledges the latest heartbeat received
// from this process, and after a rollback that sequence number is ahead of everything the process has sent. The
// code that receives heartbeats then calls Node.MarkRolledBack.
//
// Until such a heartbeat arrives, the process cannot know about the rollback. Therefore, if a peer's heartbeats
// carry acknowledgments, this node waits for the acknowledgment of a fresh heartbeat before it requests or
// grants a vote, sends the peer entries outside a pipeline, or counts the peer's response as proof of
// leadership.

var errRolledBack = errors.New("this machine was restored from a snapshot and cannot take part in the cluster")

// Beats is the part of the heartbeat service that the node uses to detect a rollback of its virtual machine.
type Beats interface {
	// Mark returns a sequence number that only heartbeats sent after the call exceed.
	Mark() uint64
	// Ask immediately sends every peer a heartbeat that requests an immediate reply.
	Ask()
}

// SetHeartbeatService connects the node to the heartbeat service. Without it, the node cannot check whether its machine
// has been rolled back.
func (n *Node) SetHeartbeatService(b Beats) { n.trans.acks.beats.Store(&b) }

// MarkRolledBack records that this process has been restored from a snapshot and has forgotten messages that
// its peers received from it. The node never leads or votes again.
func (n *Node) MarkRolledBack() { n.trans.votes.rolledBack.Store(true) }

// RecordHeartbeatAck records the acknowledgment in an accepted heartbeat from peer. newest is the sequence
// number of the latest heartbeat that the peer has received from this process, or 0 if it has received none.
// RecordHeartbeatAck never blocks.
func (n *Node) RecordHeartbeatAck(peer ids.Node, newest uint64) {
	n.trans.acks.recordAck(peer, newest, time.Now())
}

// ackTracker tracks the peers' acknowledgments of this process's heartbeats.
type ackTracker struct {
	beats atomic.Pointer[Beats]

	mu      sync.Mutex
	lastAck map[ids.Node]time.Time // when each peer last acknowledged a heartbeat
	waiters []*ackWaiter
}

// ackWaiter waits for peer to acknowledge a heartbeat with a sequence number greater than mark.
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
		over := r.peer == peer && (newest == 0 || newest > r.mark) // A peer that has received nothing cannot detect a rollback.
		if over {
			close(r.done)
		}
		return over
	})
}

// hasRecentAck reports whether peer has acknowledged a heartbeat within the given time.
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

// checkNotRolledBack returns false if this process is known to have been rolled back. If peer has been
// acknowledging heartbeats, it first sends a fresh heartbeat and waits for the acknowledgment, which would
// reveal a rollback. If none arrives in time, the process is assumed not to have been rolled back.
func (t *transport) checkNotRolledBack(peer ids.Node) bool {
	interval := t.timing.Load().Interval
	if b := t.acks.beats.Load(); b != nil && !t.votes.isClosed() && t.acks.hasRecentAck(peer, 2*interval) {
		r := t.acks.addWaiter(peer, (*b).Mark())
		defer t.acks.removeWaiter(r)
		(*b).Ask()
		// After a lost packet, the next regular heartbeat would come too late for an election.
		askAgain := time.AfterFunc(electionGrace(t.timing.Load())/3, (*b).Ask)
		defer askAgain.Stop()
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
