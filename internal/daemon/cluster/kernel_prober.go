package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
)

// probeAttempts is the number of times that a node is probed. Two attempts tolerate the loss of one packet, and
// both finish before a late node is considered dead.
const probeAttempts = 2

// KernelProberOptions holds the dependencies of a KernelProber.
type KernelProberOptions struct {
	// Refused reports whether a peer has refused a connection recently.
	Refused func(ids.Node) (bool, time.Duration)
	// Answers opens a bare TCP connection to a peer on each link and returns the results.
	Answers func(context.Context, ids.Node) ([]mesh.ProbeResult, error)
	// Within returns the timeout for one probe, which is the heartbeat interval.
	Within func() time.Duration
	// Tell is called, in order, each time the result of IsRefusingConnections changes for a node.
	Tell func(core.ConnectionRefused)
}

// KernelProber distinguishes a dead daemon from a dead machine. When a node's heartbeats are late, it probes
// whether the node's kernel still responds to connection attempts.
//
// An earlier refused connection is not sufficient evidence, because a machine may lose power just after its
// daemon has exited, and the cluster must not wait for that daemon to return.
type KernelProber struct {
	opts        KernelProberOptions
	linkUpCount map[ids.Node]int // linkUpCount counts how often a link to each node has come up. Only Run accesses it.

	mu       sync.Mutex
	refusing map[ids.Node]bool
	events   []proberEvent
	wake     chan struct{}
}

// proberEvent is a change of a link's state or the result of a probe.
type proberEvent struct {
	node        ids.Node
	linkUp      bool
	daemonDown  bool // a probe found the kernel alive and the daemon down
	linkUpCount int  // the node's link-up count when that probe began
}

// NewKernelProber returns a prober that does not consider any node to be refusing connections. Call Run to
// start it.
func NewKernelProber(o KernelProberOptions) *KernelProber {
	return &KernelProber{opts: o, linkUpCount: map[ids.Node]int{}, refusing: map[ids.Node]bool{}, wake: make(chan struct{}, 1)}
}

// IsRefusingConnections reports whether a node's kernel is alive while its daemon is down.
func (k *KernelProber) IsRefusingConnections(n ids.Node) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refusing[n]
}

// LinkChanged notifies the prober that a link to a peer is late, dead or up again. It never blocks.
func (k *KernelProber) LinkChanged(l core.LinkChanged) {
	k.enqueue(proberEvent{node: l.Peer, linkUp: l.State == heartbeat.LinkUp})
}

func (k *KernelProber) enqueue(e proberEvent) {
	k.mu.Lock()
	k.events = append(k.events, e)
	k.mu.Unlock()
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run processes link changes and probes nodes until ctx ends. It sends nothing while all heartbeats arrive on
// time.
func (k *KernelProber) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		}
		k.mu.Lock()
		events := k.events
		k.events = nil
		k.mu.Unlock()
		for _, e := range events {
			switch refusing := k.IsRefusingConnections(e.node); {
			case e.linkUp:
				k.linkUpCount[e.node]++
				k.setRefusing(e.node, false)
			case e.daemonDown: // ignore the result if a link has come up since the probe began
				k.setRefusing(e.node, refusing || k.linkUpCount[e.node] == e.linkUpCount)
			case !refusing:
				count := k.linkUpCount[e.node]
				wg.Go(func() {
					if k.probeDaemonDown(ctx, e.node) {
						k.enqueue(proberEvent{node: e.node, daemonDown: true, linkUpCount: count})
					}
				})
			}
		}
	}
}

// setRefusing records the state of a node and reports a change. Only Run calls it. It releases the lock before
// it calls Tell, because the receiver may be calling IsRefusingConnections.
func (k *KernelProber) setRefusing(n ids.Node, refusing bool) {
	k.mu.Lock()
	was := k.refusing[n]
	k.refusing[n] = refusing
	k.mu.Unlock()
	if was != refusing {
		k.opts.Tell(core.ConnectionRefused{Peer: n, Is: refusing})
	}
}

// probeDaemonDown reports whether a node's kernel is alive while its daemon is down. A node that accepts
// connections again after it has recently refused one also counts, because its daemon is still starting.
func (k *KernelProber) probeDaemonDown(ctx context.Context, n ids.Node) bool {
	refusedEarlier, _ := k.opts.Refused(n)
	for range probeAttempts {
		probeCtx, cancel := context.WithTimeout(ctx, k.opts.Within())
		list, _ := k.opts.Answers(probeCtx, n) // an error, such as having no route, counts as no response
		cancel()
		if slices.ContainsFunc(list, func(a mesh.ProbeResult) bool { return a.Connected }) {
			return refusedEarlier
		}
		if slices.ContainsFunc(list, func(a mesh.ProbeResult) bool { return a.Refused }) {
			return true
		}
	}
	return false
}
