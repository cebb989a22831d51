package sim

import "time"

// wallClockOffsets lists the errors that a wall clock may have until NTP corrects it.
var wallClockOffsets = []time.Duration{0, 0, 0, time.Hour, -time.Hour, 24 * time.Hour, -24 * time.Hour, 10 * 365 * 24 * time.Hour,
	-20 * 365 * 24 * time.Hour}

// wallClockJumpInterval is how long a wall clock keeps one offset.
const wallClockJumpInterval = 7 * time.Second

// wallClock returns the machine's time of day. No decision may depend on it. The offset is therefore derived
// without the world's random number generator, so that TestWallClocksHaveNoEffect can require the same trace
// from a seed with and without jumps.
func (m *machine) wallClock() time.Duration {
	if !m.w.wallClocksJump {
		return m.w.now + m.w.wallOffsets[m.name]
	}
	x := uint64(m.w.now/wallClockJumpInterval+1)*0x9e3779b97f4a7c15 + uint64(m.index)*0xbf58476d1ce4e5b9
	return m.w.now + wallClockOffsets[x>>32%uint64(len(wallClockOffsets))]
}
