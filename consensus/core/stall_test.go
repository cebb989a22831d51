package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestStallDetector checks that the first long turn is a stall after disk_stall, and that long turns that
// complete raise the limit temporarily, as far as the leases of other nodes allow.
func TestStallDetector(t *testing.T) {
	fast, err := state.Profile("fast")
	if err != nil {
		t.Fatal(err)
	}
	var s StallDetector
	now := time.Hour
	bound := func(want time.Duration) {
		t.Helper()
		if s.IsStalled(fast, now, want) || !s.IsStalled(fast, now, want+1) {
			t.Errorf("at %v the stall threshold is not %v", now, want)
		}
	}
	bound(300 * time.Millisecond)
	s.RecordIteration(now, 100*time.Millisecond)
	bound(300 * time.Millisecond)
	s.RecordIteration(now, 400*time.Millisecond)
	s.RecordIteration(now, time.Microsecond)
	bound(800 * time.Millisecond)
	s.RecordIteration(now, time.Minute)
	bound(1350 * time.Millisecond)
	now += slowTurnMemory + 1
	bound(300 * time.Millisecond)
	s.RecordIteration(now, time.Microsecond)
	bound(300 * time.Millisecond)
}

// TestMaxStall checks, for every timing profile, that a process that is killed for stalling is back in time. A
// killed daemon needs 0.7 s: 0.1 s until systemd starts it, and 0.6 s until it is running and has its lease.
func TestMaxStall(t *testing.T) {
	for _, name := range []string{"fastest", "fast", "default", "cautious"} {
		p, err := state.Profile(name)
		if err != nil {
			t.Fatal(err)
		}
		back := MaxStall(p) + 700*time.Millisecond
		if oldest := p.Renew + p.GrantLatency + back; oldest > p.OwnerLostTimeout() || oldest > p.Watchdog {
			t.Errorf("%s: a restarted daemon is back %v after its last lease, want within the lost timeout %v and the watchdog timeout %v", name, oldest, p.OwnerLostTimeout(), p.Watchdog)
		}
		if MaxStall(p)*3/4 <= p.DiskStall {
			t.Errorf("%s: three quarters of MaxStall do not exceed DiskStall", name)
		}
	}
}
