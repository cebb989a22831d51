package driver

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// toldAfter is how long a turn takes that the log tells of.
const toldAfter = time.Second

// turning knows the turn of the loop that runs, for who asks beside it.
type turning struct {
	mu    sync.Mutex
	runs  bool
	began time.Duration
	still core.StallDetector
}

func (t *turning) begin(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.runs, t.began = true, now
}

func (t *turning) end(now time.Duration) (took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.runs, took = false, now-t.began
	t.still.RecordTurn(now, took)
	return took
}

// StandsStill reports whether the loop hangs in a turn, so that this node must not lead. It never blocks.
func (d *Driver) StandsStill(t state.Timing) bool {
	now := d.o.Clock()
	d.turning.mu.Lock()
	defer d.turning.mu.Unlock()
	return d.turning.runs && d.turning.still.IsStalled(t, now, now-d.turning.began)
}
