package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// heartbeatNetwork carries heartbeats between the members of a test cluster. As in heartbeat/udp, each
// heartbeat has a sequence number and acknowledges the latest one received.
type heartbeatNetwork struct {
	interval time.Duration
	stop     func()
	wg       sync.WaitGroup

	mu         sync.Mutex
	endpoints  []*heartbeatEndpoint
	shouldDrop func(from, to ids.Node) bool
}

// heartbeatEndpoint sends and receives the heartbeats of one member. It implements Beats.
type heartbeatEndpoint struct {
	*heartbeatNetwork
	name  ids.Node
	node  *Node // may already be shut down; heartbeats continue
	seq   atomic.Uint64
	heard sync.Map // latest sequence number per peer (ids.Node to uint64)
}

// startHeartbeats makes the members exchange heartbeats at the given interval until the test ends.
func (c *cluster) startHeartbeats(interval time.Duration) *heartbeatNetwork {
	ctx, stop := context.WithCancel(context.Background())
	e := &heartbeatNetwork{interval: interval}
	e.stop = func() { // The nodes keep running for a while, so drop the heartbeats that they still send.
		e.setDropFilter(func(ids.Node, ids.Node) bool { return true })
		stop()
		e.wg.Wait()
	}
	for _, m := range c.members {
		x := &heartbeatEndpoint{heartbeatNetwork: e, name: m.name, node: m.node}
		e.endpoints = append(e.endpoints, x)
		m.node.SetHeartbeatService(x)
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

// send sends a heartbeat to the member named only, or to all other members if only is empty.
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

// setDropFilter drops the heartbeats for which shouldDrop returns true. A nil filter drops none.
func (e *heartbeatNetwork) setDropFilter(shouldDrop func(from, to ids.Node) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.shouldDrop = shouldDrop
}
