package sim

import "time"

// wallClockOffsets are what a calendar may be off by until NTP sets it.
var wallClockOffsets = []time.Duration{0, 0, 0, time.Hour, -time.Hour, 24 * time.Hour, -24 * time.Hour, 10 * 365 * 24 * time.Hour,
	-20 * 365 * 24 * time.Hour}

// wallClockJumpInterval is for how long a calendar goes right, or as wrong as it is.
const wallClockJumpInterval = 7 * time.Second

// wallClock is what a machine has for the date. Nothing may follow from it: so it takes no part in the world's chance, and
// the same seed with other calendars has the same story (TestWallClocksHaveNoEffect).
func (m *machine) wallClock() time.Duration {
	if !m.w.wallClocksJump {
		return m.w.now + m.w.wallOffsets[m.name]
	}
	x := uint64(m.w.now/wallClockJumpInterval+1)*0x9e3779b97f4a7c15 + uint64(m.index)*0xbf58476d1ce4e5b9
	return m.w.now + wallClockOffsets[x>>32%uint64(len(wallClockOffsets))]
}
