package driver

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// stallThreshold is the duration from which an iteration of the loop is logged as a stall. HeartbeatContent
// also uses it to recognize a stalled loop.
const stallThreshold = time.Second

// iterationTimer times the current iteration of the event loop, so that other goroutines can detect a stall.
type iterationTimer struct {
	mu        sync.Mutex
	running   bool
	startedAt time.Duration
	detector  core.StallDetector
}

func (t *iterationTimer) begin(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running, t.startedAt = true, now
}

func (t *iterationTimer) end(now time.Duration) (took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running, took = false, now-t.startedAt
	t.detector.RecordIteration(now, took)
	return took
}

// IsStalled reports whether the event loop is stuck in an iteration, in which case this node must not be the
// leader. It never waits for the loop.
func (d *Driver) IsStalled(t state.Timing) bool {
	now := d.opts.Clock()
	d.iteration.mu.Lock()
	defer d.iteration.mu.Unlock()
	return d.iteration.running && d.iteration.detector.IsStalled(t, now, now-d.iteration.startedAt)
}
