// Package meter detects whether a slow operation is making progress, by sampling a kernel counter such as the
// number of bytes written.
package meter

import (
	"sync"
	"time"
)

const (
	// sampleInterval is the time between two samples.
	sampleInterval = 500 * time.Millisecond
	// stalledAfterSamples is the number of samples without progress, about 3 s, after which an operation counts
	// as stalled. The meter counts samples rather than time, because it takes no samples while the whole
	// machine hangs.
	stalledAfterSamples = 6
)

// Meter samples a counter in the background, from Start until Close. It is safe for concurrent use.
type Meter struct {
	read func() uint64
	step uint64
	quit chan struct{}
	once sync.Once

	mu                   sync.Mutex
	base                 uint64 // guarded by mu; the reading from which the next step is measured
	samplesSinceBase     int    // guarded by mu; includes the sample that set base; 0 before the first
	samplesSinceProgress int    // guarded by mu; includes the sample that showed progress; 0 if none has
}

// Start returns a Meter that samples read. The counter is making progress if it rises by at least step within 3
// s. The threshold keeps a service that only logs that it is waiting from appearing to make progress. read may
// block, because no method waits for it.
func Start(read func() uint64, step uint64) *Meter {
	m := &Meter{read: read, step: step, quit: make(chan struct{})}
	go m.run()
	return m
}

func (m *Meter) run() {
	t := time.NewTicker(sampleInterval)
	defer t.Stop()
	m.addSample(m.read())
	for {
		select {
		case <-m.quit:
			return
		case <-t.C:
			m.addSample(m.read())
		}
	}
}

// addSample records one reading of the counter.
func (m *Meter) addSample(n uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.samplesSinceProgress > 0 {
		m.samplesSinceProgress++
	}
	switch {
	case m.samplesSinceBase == 0, n < m.base:
		m.base, m.samplesSinceBase = n, 1
	case n-m.base >= m.step:
		m.base, m.samplesSinceBase, m.samplesSinceProgress = n, 1, 1
	case m.samplesSinceBase > stalledAfterSamples:
		m.base, m.samplesSinceBase = n, 1
	default:
		m.samplesSinceBase++
	}
}

// IsProgressing reports whether the counter has risen by a step within the last 3 s.
func (m *Meter) IsProgressing() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.samplesSinceProgress > 0 && m.samplesSinceProgress <= stalledAfterSamples
}

// Close stops the sampling. It may be called more than once.
func (m *Meter) Close() { m.once.Do(func() { close(m.quit) }) }
