package driver

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
)

const (
	// fewOperations is the number of resource operations in progress up to which each result is delivered at once.
	fewOperations = 8
	// maxResultDelay is the longest time for which a result waits for others.
	maxResultDelay = 10 * time.Millisecond
)

// resultBatcher delivers the results of resource operations in the order of their arrival. While many operations are
// in progress, it delivers them in batches, which then share a step, a write of the record, a message to the leader
// and a write of the log.
type resultBatcher struct {
	post    func(core.Event)
	running atomic.Int64 // not guarded by mu, which is held while waiting for the event loop

	mu      sync.Mutex
	waiting []core.RunDone
	timer   *time.Timer // running while a result is waiting
}

// expect counts the operations among the actions of a step, before the first of them begins.
func (b *resultBatcher) expect(acts []core.Action) {
	for _, a := range acts {
		if _, ok := a.(core.Run); ok {
			b.running.Add(1)
		}
	}
}

// finish accepts the result of an operation.
func (b *resultBatcher) finish(r core.RunDone) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, r)
	switch others := b.running.Add(-1); {
	case others == 0, others < fewOperations && b.timer == nil:
		b.flushLocked()
	case b.timer == nil:
		b.timer = time.AfterFunc(maxResultDelay, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.flushLocked()
		})
	}
}

func (b *resultBatcher) flushLocked() {
	if b.timer != nil {
		b.timer.Stop()
	}
	if len(b.waiting) > 0 {
		b.post(core.BatchOf(b.waiting))
	}
	b.waiting, b.timer = nil, nil
}
