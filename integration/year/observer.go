package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/internal/bounded"
)

// statusInterval is how often the status of each node is sampled.
const statusInterval = 2 * time.Second

// An observer collects service log entries and status samples. It is safe for concurrent use.
type observer struct {
	mu            sync.Mutex
	entries       []logEntry
	statusSamples []statusSample
	lastResponse  map[string]logEntry // by group
	err           error               // why observation stopped prematurely
	localAck      bool                // whether a local writer has inserted a row
}

// startObserver starts the client, follows the service log and samples status until stop is called.
func (lc *labCluster) startObserver(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	o := &lc.observer
	o.lastResponse = map[string]logEntry{}
	var wg sync.WaitGroup
	wg.Go(func() {
		out, err := lc.Lab.Run(ctx, netlab.Client, "client")
		o.recordFailure(ctx, fmt.Errorf("the client has ended: %s %w", out.Stderr, err))
	})
	wg.Go(func() { o.recordFailure(ctx, followServiceLog(ctx, lc.sharedDir(), o.addEntry)) })
	for i, n := range lc.Nodes {
		wg.Go(func() {
			subjects := slices.Clone(lc.Nodes)
			for _, g := range scriptGroups {
				subjects = append(subjects, g.name)
			}
			for round, pause := 2*i, statusInterval*time.Duration(i)/time.Duration(len(lc.Nodes)); bounded.Sleep(ctx, pause); round, pause = round+1, statusInterval {
				if sample, ok := lc.sampleStatus(ctx, n, subjects[round%len(subjects)]); ok {
					o.mu.Lock()
					o.statusSamples = append(o.statusSamples, sample)
					o.mu.Unlock()
				}
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// recordFailure records why one of the observer's tasks ended, unless ctx is done.
func (o *observer) recordFailure(ctx context.Context, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ctx.Err() == nil {
		o.err = err
	}
}

func (o *observer) addEntry(e logEntry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.entries = append(o.entries, e); e.Word == entryResponse {
		o.lastResponse[e.Group] = e
	}
	o.localAck = o.localAck || e.Word == entryLocalAck
}

func (o *observer) hasLocalAck() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.localAck
}

// lastServingNode returns the node on which the client last reached a group.
func (o *observer) lastServingNode(group string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lastResponse[group].Node
}

// isServed reports whether the client has reached a group within the last second.
func (o *observer) isServed(group string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return check.Now()-o.lastResponse[group].T < int64(time.Second)
}

// leader returns the leader that status most recently reported, or the first node if there is none.
func (o *observer) leader() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, sample := range slices.Backward(o.statusSamples) {
		if sample.Leader != "" {
			return sample.Leader
		}
	}
	return nodeNames[0]
}

// drain returns and discards the observations so far. It keeps only the start entries of the instances that are
// still running, which the next week needs.
func (o *observer) drain() ([]logEntry, []statusSample, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	entries, samples := o.entries, o.statusSamples
	o.entries, o.statusSamples = nil, nil
	for _, e := range entries {
		switch e.Word {
		case entryStarted:
			e.Beside = nil // Report a concurrent start only once.
			o.entries = append(o.entries, e)
		case entryExited, entryCrashed, entryKilled:
			o.entries = slices.DeleteFunc(o.entries, func(x logEntry) bool { return x.Life == e.Life })
		}
	}
	return entries, samples, o.err
}
