package driver

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// stallThreshold is how long a turn takes that the log tells of.
const stallThreshold = time.Second

// iterationTimer knows the turn of the loop that runs, for who asks beside it.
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
	t.detector.RecordTurn(now, took)
	return took
}

// IsStalled reports whether the loop hangs in a turn, so that this node must not lead. It never blocks.
func (d *Driver) IsStalled(t state.Timing) bool {
	now := d.opts.Clock()
	d.iteration.mu.Lock()
	defer d.iteration.mu.Unlock()
	return d.iteration.running && d.iteration.detector.IsStalled(t, now, now-d.iteration.startedAt)
}
