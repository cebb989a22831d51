package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// heartbeatNetwork carries the beats of a test's members, as heartbeat/udp does: numbered, with the newest that was heard.
type heartbeatNetwork struct {
	interval time.Duration
	stop     func()
	wg       sync.WaitGroup

	mu         sync.Mutex
	endpoints  []*heartbeatEndpoint
	shouldDrop func(from, to ids.Node) bool
}

// heartbeatEndpoint is one member's beats.
type heartbeatEndpoint struct {
	*heartbeatNetwork
	name  ids.Node
	node  *Node // goes on to speak after its end, of nothing
	seq   atomic.Uint64
	heard sync.Map // ids.Node -> uint64
}

// startHeartbeats gives the members beats.
func (c *cluster) startHeartbeats(interval time.Duration) *heartbeatNetwork {
	ctx, stop := context.WithCancel(context.Background())
	e := &heartbeatNetwork{interval: interval}
	e.stop = func() { // the nodes go on for a while, and beat into the void
		e.setDropFilter(func(ids.Node, ids.Node) bool { return true })
		stop()
		e.wg.Wait()
	}
	for _, m := range c.members {
		x := &heartbeatEndpoint{heartbeatNetwork: e, name: m.name, node: m.node}
		e.endpoints = append(e.endpoints, x)
		m.node.SetBeats(x)
	}
	for _, x := range e.endpoints {
		e.wg.Go(func() {
			t := time.NewTicker(interval)
			defer t.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-t.C:
					x.send("", false)
				}
			}
		})
	}
	c.t.Cleanup(e.stop)
	return e
}

func (x *heartbeatEndpoint) Mark() uint64 { return x.seq.Load() }

func (x *heartbeatEndpoint) Ask() { x.send("", true) }

// send sends one to everybody, or to one.
func (x *heartbeatEndpoint) send(only ids.Node, wantReply bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, to := range x.endpoints {
		if to == x || only != "" && only != to.name {
			continue
		}
		var heard uint64
		if h, ok := x.heard.Load(to.name); ok {
			heard = h.(uint64)
		}
		seq := x.seq.Add(1)
		arrive := func() { to.receive(x, seq, heard, wantReply) }
		switch {
		case x.shouldDrop != nil && x.shouldDrop(x.name, to.name):
		default:
			x.wg.Go(arrive)
		}
	}
}

func (x *heartbeatEndpoint) receive(from *heartbeatEndpoint, seq, heard uint64, wantReply bool) {
	x.mu.Lock()
	if h, ok := x.heard.Load(from.name); !ok || h.(uint64) < seq {
		x.heard.Store(from.name, seq)
	}
	x.mu.Unlock()
	if heard > x.Mark() {
		x.node.MarkRolledBack()
	}
	x.node.RecordHeartbeatAck(from.name, heard)
	if wantReply {
		x.send(from.name, false)
	}
}

// setDropFilter loses what the function says yes to; nil loses nothing.
func (e *heartbeatNetwork) setDropFilter(shouldDrop func(from, to ids.Node) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.shouldDrop = shouldDrop
}
