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

// askTwice: one packet may be lost, and both questions are over before a late node is a dead one.
const askTwice = 2

// KernelOptions is what NewKernels needs.
type KernelOptions struct {
	// Refused says whether a peer refused a connection lately, Answers makes a bare TCP connect on each link.
	Refused func(ids.Node) (bool, time.Duration)
	Answers func(context.Context, ids.Node) ([]mesh.ProbeResult, error)
	// Within is how long one question may take: the interval between two heartbeats.
	Within func() time.Duration
	// Tell hears of each change, in order.
	Tell func(core.ConnectionRefused)
}

// Kernels tells a dead daemon from a dead machine: the kernel of a node that is late is asked whether it lives. That a
// connection was refused before is not enough: a machine may lose its power a moment after its daemon ended, and nobody
// is to wait for that one to come back.
type Kernels struct {
	o     KernelOptions
	heard map[ids.Node]int // how often a link to a node came up; of Follow alone

	mu      sync.Mutex
	refuses map[ids.Node]bool
	news    []kernelNews
	wake    chan struct{}
}

// kernelNews is a link that changed, or what an answer said.
type kernelNews struct {
	node  ids.Node
	up    bool
	gone  bool // its daemon is, and its kernel lives,
	since int  // as heard was before the question
}

// NewKernels returns a set of which nothing is known.
func NewKernels(o KernelOptions) *Kernels {
	return &Kernels{o: o, heard: map[ids.Node]int{}, refuses: map[ids.Node]bool{}, wake: make(chan struct{}, 1)}
}

// Refuse reports whether the kernel of a node lives and its daemon does not.
func (k *Kernels) Refuse(n ids.Node) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refuses[n]
}

// LinkChanged takes in that a link to a peer is late, dead or up again. It never blocks.
func (k *Kernels) LinkChanged(l core.LinkChanged) {
	k.put(kernelNews{node: l.Peer, up: l.State == heartbeat.LinkUp})
}

func (k *Kernels) put(e kernelNews) {
	k.mu.Lock()
	k.news = append(k.news, e)
	k.mu.Unlock()
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Follow asks until ctx ends. While every node is heard in time it does nothing.
func (k *Kernels) Follow(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		}
		k.mu.Lock()
		news := k.news
		k.news = nil
		k.mu.Unlock()
		for _, e := range news {
			switch known := k.Refuse(e.node); {
			case e.up:
				k.heard[e.node]++
				k.set(e.node, false)
			case e.gone: // unless it was heard meanwhile
				k.set(e.node, known || k.heard[e.node] == e.since)
			case !known:
				since := k.heard[e.node]
				wg.Go(func() {
					if k.ask(ctx, e.node) {
						k.put(kernelNews{node: e.node, gone: true, since: since})
					}
				})
			}
		}
	}
}

// set is called by Follow alone. Nothing is held while others are told: they may be asking Refuse.
func (k *Kernels) set(n ids.Node, is bool) {
	k.mu.Lock()
	was := k.refuses[n]
	k.refuses[n] = is
	k.mu.Unlock()
	if was != is {
		k.o.Tell(core.ConnectionRefused{Peer: n, Is: is})
	}
}

// ask finds out whether a kernel lives and its daemon does not. One that takes connections again, after it refused
// some, has a daemon that is starting.
func (k *Kernels) ask(ctx context.Context, n ids.Node) bool {
	before, _ := k.o.Refused(n)
	for range askTwice {
		once, cancel := context.WithTimeout(ctx, k.o.Within())
		list, _ := k.o.Answers(once, n) // no way to it: no answer
		cancel()
		if slices.ContainsFunc(list, func(a mesh.ProbeResult) bool { return a.Connected }) {
			return before
		}
		if slices.ContainsFunc(list, func(a mesh.ProbeResult) bool { return a.Refused }) {
			return true
		}
	}
	return false
}
