package meter

import (
	"testing"
	"time"
)

// TestIsProgressing checks that a counter that rises by a step in time counts as progress, and that one that
// rises slowly or stalls does not.
func TestIsProgressing(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name string
		rise func(sample int) uint64
		want bool
	}{
		{"writes back 10 MiB a second", func(n int) uint64 { return uint64(n) * 5 * mib }, true},
		{"writes a line a second", func(n int) uint64 { return uint64(n) * 50 }, false},
		{"writes 400 KiB a second", func(n int) uint64 { return uint64(n) * 200 << 10 }, true},
		{"wrote, and stands still for 4 s", func(n int) uint64 { return uint64(min(n, 112)) * 5 * mib }, false},
		{"paused for 2 s", func(n int) uint64 { return uint64(min(n, 116)) * 5 * mib }, true},
		{"counts anew", func(n int) uint64 { return uint64(n%60) * 5 * mib }, true},
		{"never", func(int) uint64 { return 7 * mib }, false},
	} {
		m := &Meter{step: mib}
		for n := range 121 {
			m.addSample(c.rise(n))
		}
		if got := m.IsProgressing(); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestBlockedReader checks that a meter shows no progress before it has samples, and that a blocked read
// function does not block its methods.
func TestBlockedReader(t *testing.T) {
	hang := make(chan struct{})
	m := Start(func() uint64 { <-hang; return 1 << 30 }, 1)
	if m.IsProgressing() {
		t.Error("IsProgressing() = true before the first sample, want false")
	}
	m.Close()
	m.Close()
	close(hang)
}

// TestWriteTally checks that the machine's writes count only during a sync, and that the total never falls.
func TestWriteTally(t *testing.T) {
	var c writeTally
	for i, x := range []struct {
		own, machine uint64
		waits        bool
		want         uint64
	}{
		{100, 5000, true, 0}, // written before the stop began
		{150, 9000, false, 50},
		{150, 9500, true, 550},
		{20, 9500, true, 550}, // one of the processes has exited
		{30, 9900, false, 560},
	} {
		if c.add(x.own, x.machine, x.waits); c.total != x.want {
			t.Errorf("look %d: %d, want %d", i, c.total, x.want)
		}
	}
}

// TestGrace checks that a stop is extended while it makes progress, but not forever.
func TestGrace(t *testing.T) {
	progressing, stalled := &Meter{samplesSinceProgress: 1}, &Meter{}
	var g Grace
	for i, m := range []*Meter{progressing, progressing, stalled, progressing} {
		if g.ShouldExtend(m) != (m == progressing) {
			t.Errorf("call %d: ShouldExtend does not match the meter's progress", i)
		}
	}
	g.since = time.Now().Add(-maxGrace - time.Second)
	if g.ShouldExtend(progressing) || !g.ShouldExtend(progressing) {
		t.Error("ShouldExtend must return false once after maxGrace, and then true again")
	}
}
