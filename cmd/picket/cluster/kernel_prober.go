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

// probeAttempts: one packet may be lost, and both questions are over before a late node is a dead one.
const probeAttempts = 2

// KernelProberOptions is what NewKernelProber needs.
type KernelProberOptions struct {
	// Refused says whether a peer refused a connection lately, Answers makes a bare TCP connect on each link.
	Refused func(ids.Node) (bool, time.Duration)
	Answers func(context.Context, ids.Node) ([]mesh.ProbeResult, error)
	// Within is how long one question may take: the interval between two heartbeats.
	Within func() time.Duration
	// Tell hears of each change, in order.
	Tell func(core.ConnectionRefused)
}

// KernelProber tells a dead daemon from a dead machine: the kernel of a node that is late is asked whether it lives. That a
// connection was refused before is not enough: a machine may lose its power a moment after its daemon ended, and nobody
// is to wait for that one to come back.
type KernelProber struct {
	opts        KernelProberOptions
	linkUpCount map[ids.Node]int // how often a link to a node came up; of Follow alone

	mu       sync.Mutex
	refusing map[ids.Node]bool
	events   []proberEvent
	wake     chan struct{}
}

// proberEvent is a link that changed, or what an answer said.
type proberEvent struct {
	node        ids.Node
	linkUp      bool
	daemonDown  bool // its daemon is, and its kernel lives,
	linkUpCount int  // as heard was before the question
}

// NewKernelProber returns a set of which nothing is known.
func NewKernelProber(o KernelProberOptions) *KernelProber {
	return &KernelProber{opts: o, linkUpCount: map[ids.Node]int{}, refusing: map[ids.Node]bool{}, wake: make(chan struct{}, 1)}
}

// IsRefusing reports whether the kernel of a node lives and its daemon does not.
func (k *KernelProber) IsRefusing(n ids.Node) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refusing[n]
}

// LinkChanged takes in that a link to a peer is late, dead or up again. It never blocks.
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

// Run asks until ctx ends. While every node is heard in time it does nothing.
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
			switch refusing := k.IsRefusing(e.node); {
			case e.linkUp:
				k.linkUpCount[e.node]++
				k.setRefusing(e.node, false)
			case e.daemonDown: // unless it was heard meanwhile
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

// setRefusing is called by Follow alone. Nothing is held while others are told: they may be asking Refuse.
func (k *KernelProber) setRefusing(n ids.Node, refusing bool) {
	k.mu.Lock()
	was := k.refusing[n]
	k.refusing[n] = refusing
	k.mu.Unlock()
	if was != refusing {
		k.opts.Tell(core.ConnectionRefused{Peer: n, Is: refusing})
	}
}

// probeDaemonDown finds out whether a kernel lives and its daemon does not. One that takes connections again, after it refused
// some, has a daemon that is starting.
func (k *KernelProber) probeDaemonDown(ctx context.Context, n ids.Node) bool {
	refusedEarlier, _ := k.opts.Refused(n)
	for range probeAttempts {
		probeCtx, cancel := context.WithTimeout(ctx, k.opts.Within())
		list, _ := k.opts.Answers(probeCtx, n) // no way to it: no answer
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
