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
// Whoever reads the heartbeats then calls SetBack. Until one has come the process believes itself. So no vote leaves
// for a node whose heartbeats say what they heard, no entry does outside of a stream, and no answer of it proves that
// this node leads, before one has come that left after the question.

var errSetBack = errors.New("this machine was restored from a snapshot and cannot take part in the cluster")

// Beats are the heartbeats of this node.
type Beats interface {
	// Mark returns a number that only beats which leave after the call exceed.
	Mark() uint64
	// Ask sends a beat to everybody at once that wants one back at once.
	Ask()
}

// SetBeats gives the node heartbeats to ask by. Without them it cannot tell whether it was set back.
func (n *Node) SetBeats(b Beats) { n.trans.memory.beats.Store(&b) }

// SetBack tells that this process has forgotten what the others heard from it. It neither leads nor votes again.
func (n *Node) SetBack() { n.trans.votes.forgot.Store(true) }

// HeardBy takes in what an accepted heartbeat of a node says: the newest one of this process that it has heard, 0 for
// none. It never blocks.
func (n *Node) HeardBy(peer ids.Node, newest uint64) {
	n.trans.memory.heardBy(peer, newest, time.Now())
}

// memory knows what the heartbeats of the others say they have heard of this process.
type memory struct {
	beats atomic.Pointer[Beats]

	mu    sync.Mutex
	said  map[ids.Node]time.Time // when a node last said so
	waits []*reminder
}

// reminder waits until a node says that it has heard a beat of this process which left after a mark.
type reminder struct {
	by   ids.Node
	mark uint64
	came chan struct{}
}

func (m *memory) heardBy(peer ids.Node, newest uint64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if newest != 0 {
		if m.said == nil {
			m.said = map[ids.Node]time.Time{}
		}
		m.said[peer] = now
	}
	m.waits = slices.DeleteFunc(m.waits, func(r *reminder) bool {
		over := r.by == peer && (newest == 0 || newest > r.mark) // one that has heard nothing cannot tell
		if over {
			close(r.came)
		}
		return over
	})
}

// tells reports whether a node has said within that time what it has heard.
func (m *memory) tells(peer ids.Node, within time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.said[peer]) <= within
}

func (m *memory) wait(by ids.Node, mark uint64) *reminder {
	r := &reminder{by: by, mark: mark, came: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits = append(m.waits, r)
	return r
}

func (m *memory) giveUp(r *reminder) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits = slices.DeleteFunc(m.waits, func(x *reminder) bool { return x == r })
}

// remembers reports whether this process still is, as far as a node knows, the one that it was. It waits for a
// heartbeat of that node which answers one of now; where none comes in time, nothing is held against this process.
func (t *transport) remembers(with ids.Node) bool {
	interval := t.timing.Load().Interval
	if b := t.memory.beats.Load(); b != nil && !t.votes.shut() && t.memory.tells(with, 2*interval) {
		r := t.memory.wait(with, (*b).Mark())
		defer t.memory.giveUp(r)
		(*b).Ask()
		late := time.NewTimer(interval + interval/4)
		defer late.Stop()
		select {
		case <-r.came:
		case <-late.C:
		case <-t.done:
		}
	}
	return !t.votes.forgot.Load()
}
