package vmlab

import (
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// rdtsc reads the host's time stamp counter, which QEMU under TCG passes through to the machines.
func rdtsc() uint64

// tscKHz measures the rate of the time stamp counter against the harness clock. A kernel that calibrates the
// counter itself on a busy host can be off by a third, or by a factor of ten. Its clock is then unrealistic,
// which invalidates tests of rules that depend on clocks.
func tscKHz() uint64 {
	const interval = 200 * time.Millisecond
	tsc, at := sampleTSC()
	time.Sleep(interval)
	tsc2, at2 := sampleTSC()
	return (tsc2 - tsc) * uint64(time.Millisecond) / uint64(at2-at)
}

// sampleTSC reads the counter and the harness clock at nearly the same moment. It keeps the fastest of several
// attempts, to exclude those that were preempted.
func sampleTSC() (tsc uint64, at int64) {
	best := int64(time.Hour)
	for range 50 {
		before := check.Now()
		t := rdtsc()
		after := check.Now()
		if after-before < best {
			best, tsc, at = after-before, t, before+(after-before)/2
		}
	}
	return tsc, at
}
