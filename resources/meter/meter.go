// Package meter tells whether a slow operation makes progress, by a number that the kernel counts: what was written.
package meter

import (
	"sync"
	"time"
)

const (
	// sampleInterval is the pause between two looks.
	sampleInterval = 500 * time.Millisecond
	// stalledAfterSamples is in how many looks a number may stand still before there is no progress: 3 s. Looks are counted
	// and not time, since a machine that hangs does not look.
	stalledAfterSamples = 6
)

// Meter follows a number, from Follow to Close.
type Meter struct {
	read func() uint64
	step uint64
	quit chan struct{}
	once sync.Once

	mu                   sync.Mutex
	base                 uint64 // guarded by mu
	samplesSinceBase     int    // guarded by mu: looks since base was read, with that one; 0 before the first
	samplesSinceProgress int    // guarded by mu: looks since the number had risen by a step, with that one; 0 for never
}

// Start begins. The number counts as moving if it rises by a step within 3 s: a service that only logs that it waits
// makes no progress. read may hang: nothing waits for it.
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

// addSample takes in one reading.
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

// IsProgressing reports whether the number has moved lately.
func (m *Meter) IsProgressing() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.samplesSinceProgress > 0 && m.samplesSinceProgress <= stalledAfterSamples
}

// Close ends it.
func (m *Meter) Close() { m.once.Do(func() { close(m.quit) }) }
