package vmlab

import (
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// rdtsc reads this computer's time stamp counter, which QEMU under TCG shows to its machines as theirs.
func rdtsc() uint64

// tscKHz measures its rate against the harness clock. A machine that measures it by itself, at boot, on a busy
// computer, is wrong by a third or by ten times: its clock then runs as no real one does, and rules that rest on clocks
// prove nothing.
func tscKHz() uint64 {
	const interval = 200 * time.Millisecond
	tsc, at := sampleTSC()
	time.Sleep(interval)
	tsc2, at2 := sampleTSC()
	return (tsc2 - tsc) * uint64(time.Millisecond) / uint64(at2-at)
}

// sampleTSC reads both clocks at one moment: the narrowest of some tries, which no switch to another process widened.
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
