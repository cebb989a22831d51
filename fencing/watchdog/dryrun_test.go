package watchdog

import (
	"testing"
	"time"
)

// TestDryRun checks that a dry-run device can be armed, fed and disarmed without any call reaching the real
// device.
func TestDryRun(t *testing.T) {
	f := NewFake(func() time.Duration { return 0 })
	f.SetHolders(Process{7, "sbd"})
	d := New(f, func() time.Duration { return 0 }).DryRunCopy()
	s := Settings{Device: Auto, Timeout: 10 * time.Second}
	if err := d.Arm(s); err != nil {
		t.Fatal(err)
	}
	if h := d.Status(); !h.Open || !h.Verified || h.Timeout != s.Timeout || d.FD() != -1 || h.Candidate.Identity != "iTCO_wdt" {
		t.Errorf("Held() = %+v, want an open, verified iTCO_wdt with the requested timeout and no descriptor", h)
	}
	if err := d.Feed(); err != nil {
		t.Error(err)
	}
	if err := d.Disarm(nil); err != nil || d.Status().Open {
		t.Errorf("the watchdog was not disarmed: %v", err)
	}
	if calls := f.Calls(); len(calls) > 0 || f.Running() {
		t.Errorf("the dry run used the real device; calls: %q", calls)
	}
}
