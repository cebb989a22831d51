package driver

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
)

const (
	// fewOperations is the number of resource operations in one step up to which each result is delivered at once.
	fewOperations = 8
	// A result waits for others for resultDelayPerOperation, which is about what an address takes, times the number of
	// operations in progress, but for at most maxResultDelay.
	resultDelayPerOperation = 250 * time.Microsecond
	maxResultDelay          = 40 * time.Millisecond
)

// resultBatcher delivers the results of resource operations in the order of their arrival. If one step has begun many
// operations, it delivers their results in batches, which then share a step, a write of the record, a message to the
// leader and a write of the log. A result never waits for the operations of another step, or slow services would
// delay each resource of an ordered group in turn.
type resultBatcher struct {
	post func(core.Event)

	mu      sync.Mutex
	waiting []core.RunDone
	timer   *time.Timer // running while a result is waiting
}

// cohort counts the operations that one step has begun. running is guarded by resultBatcher.mu.
type cohort struct{ begun, running int }

// newCohort returns the cohort of a step's actions.
func newCohort(acts []core.Action) *cohort {
	n := 0
	for _, a := range acts {
		if _, ok := a.(core.Run); ok {
			n++
		}
	}
	return &cohort{n, n}
}

// finish accepts the result of an operation.
func (b *resultBatcher) finish(c *cohort, r core.RunDone) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, r)
	switch c.running--; {
	case c.running == 0, c.begun <= fewOperations:
		b.flushLocked()
	case b.timer == nil:
		b.timer = time.AfterFunc(min(maxResultDelay, time.Duration(c.running)*resultDelayPerOperation), func() {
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
