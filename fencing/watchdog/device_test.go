package watchdog

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// newTestDevice returns a fake kernel, a Device that uses it, and their clock.
func newTestDevice() (*Fake, *Device, *atomic.Int64) {
	var now atomic.Int64
	now.Store(int64(time.Hour))
	clock := func() time.Duration { return time.Duration(now.Load()) }
	f := NewFake(clock)
	return f, New(f, clock), &now
}

var fiveSecondSettings = Settings{Device: Auto, Timeout: 5 * time.Second}

// TestArmFeedDisarm checks the calls that the kernel sees when a device is armed, fed and disarmed, and that
// arming it a second time does nothing.
func TestArmFeedDisarm(t *testing.T) {
	f, d, now := newTestDevice()
	if d.FD() != -1 || d.Status().Open || d.Feed() == nil || d.Disarm(nil) == nil || d.SetTimeout(fiveSecondSettings) == nil {
		t.Fatal("a device that was never opened appears open, or accepts Feed, Disarm or SetTimeout")
	}
	if err := d.Arm(fiveSecondSettings); err != nil {
		t.Fatal(err)
	}
	if err := d.Arm(fiveSecondSettings); err != nil {
		t.Fatal(err)
	}
	h := d.Status()
	if !h.Open || !h.Verified || h.Timeout != 5*time.Second || !h.HasMagicClose() || !d.CanDisarm() || h.Fed != time.Hour || d.FD() != 3 {
		t.Errorf("armed: %+v", h)
	}
	now.Add(int64(4 * time.Second))
	if err := d.Feed(); err != nil {
		t.Fatal(err)
	}
	now.Add(int64(4 * time.Second))
	if f.HasReset() || d.Status().Feeds != 2 || d.Status().Fed != time.Hour+4*time.Second {
		t.Errorf("fed: %+v", d.Status())
	}
	closeCalls := 0
	if err := d.Disarm(func() error { closeCalls++; return nil }); err != nil || closeCalls != 1 {
		t.Fatal(err, closeCalls)
	}
	now.Add(int64(time.Hour))
	if f.HasReset() || f.Running() || d.Status().Open || d.FD() != -1 {
		t.Error("the watchdog was not disarmed")
	}
	if want := []string{"open", "pre 0s", "set 5s", "feed", "feed", "V", "close"}; !slices.Equal(f.Calls(), want) {
		t.Errorf("calls %q, want %q", f.Calls(), want)
	}
}

// TestTimerRunsOnAfterKill checks that the timer keeps running when the process exits without disarming it. The
// close feeds the device once, unless PID 1 holds a duplicate of the descriptor.
func TestTimerRunsOnAfterKill(t *testing.T) {
	for _, keep := range []bool{false, true} {
		f, d, now := newTestDevice()
		if err := d.Arm(fiveSecondSettings); err != nil {
			t.Fatal(err)
		}
		f.SetDuplicateHeld(keep)
		now.Add(int64(4 * time.Second))
		f.SimulateProcessExit()
		now.Add(int64(2 * time.Second))
		if f.HasReset() != keep {
			t.Errorf("duplicate descriptor %v: HasReset() = %v 6s after the last feed and 2s after the kill, want a reset only with a duplicate", keep, f.HasReset())
		}
		now.Add(int64(4 * time.Second))
		if !f.HasReset() {
			t.Errorf("duplicate descriptor %v: the watchdog never reset the machine", keep)
		}
	}
}

// TestAdopt checks that a successor takes over the descriptor and reads back the timeout without feeding,
// changing or closing the device.
func TestAdopt(t *testing.T) {
	f, d, now := newTestDevice()
	if err := d.Adopt(3); err == nil {
		t.Fatal("a descriptor that is not open was adopted")
	}
	if err := d.Arm(fiveSecondSettings); err != nil {
		t.Fatal(err)
	}
	before := len(f.Calls())
	next := New(f, d.now)
	now.Add(int64(time.Second))
	if err := next.Adopt(3); err != nil {
		t.Fatal(err)
	}
	if h := next.Status(); !h.Open || h.Timeout != 5*time.Second || h.Verified || h.Fed != time.Hour+time.Second {
		t.Errorf("adopted: %+v", h)
	}
	if err := next.Arm(fiveSecondSettings); err != nil || !next.Status().Verified || len(f.Calls()) != before {
		t.Errorf("Arm on an armed device made the calls %q and returned %v, want no calls, no error and a verified device", f.Calls()[before:], err)
	}
	if err := next.Arm(Settings{Timeout: 9 * time.Second}); err != nil || !slices.Equal(f.Calls()[before:], []string{"pre 0s", "set 9s", "feed"}) {
		t.Errorf("Arm with a new timeout: calls = %q, error = %v; want the timeout set to 9s and a feed", f.Calls(), err)
	}
}

// TestArmErrors checks that each failure of Arm explains its cause or remedy, that the device runs only if it
// was opened, and that Arm never closes it.
func TestArmErrors(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(*Fake, *Settings)
		want  string
		opens bool
	}{
		{"none", func(f *Fake, _ *Settings) { f.Candidate = Candidate{} }, "no watchdog device", false},
		{"busy, seen", func(f *Fake, _ *Settings) { f.Candidate.Holders = []Process{{1, "systemd"}} }, "RuntimeWatchdogSec=0", false},
		{"busy, not seen", func(f *Fake, _ *Settings) { f.OpenErr = unix.EBUSY }, "fuser /dev/watchdog0", false},
		{"denied", func(f *Fake, _ *Settings) { f.OpenErr = unix.EPERM }, "DeviceAllow=", false},
		{"broken", func(f *Fake, _ *Settings) { f.OpenErr = unix.ENODEV }, "dmesg", false},
		{"says nothing", func(f *Fake, _ *Settings) { f.InfoErr = unix.ENOTTY }, "WDIOC_GETSUPPORT", true},
		{"alarm", func(f *Fake, _ *Settings) { f.Options |= optAlarmOnly }, "does not reset the machine", true},
		{"fixed", func(f *Fake, _ *Settings) { f.Options &^= optSetTimeout }, "module parameter", true},
		{"refuses", func(f *Fake, _ *Settings) { f.SetErr = unix.EINVAL }, "does not support a timeout of 5s", true},
		{"rounds up", func(f *Fake, _ *Settings) { f.Takes = map[int]int{5: 60} }, "asked for a timeout of 5s but set 1m0s", true},
		{"rounds down", func(f *Fake, _ *Settings) { f.Takes = map[int]int{5: 4} }, "set 4s", true},
		{"no pretimeout", func(f *Fake, s *Settings) { f.Options &^= optPretimeout; s.Pretimeout = time.Second }, "does not support a pre-timeout", true},
	} {
		f, d, _ := newTestDevice()
		s := fiveSecondSettings
		c.spoil(f, &s)
		err := d.Arm(s)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		if h := d.Status(); h.Verified || h.Open != c.opens || f.Running() != c.opens {
			t.Errorf("%s: %+v, running %v", c.name, h, f.Running())
		}
		if c.opens && slices.ContainsFunc(f.Calls(), func(s string) bool { return s == "V" || s == "close" || s == "unclean" }) {
			t.Errorf("%s: Arm closed the device after an error; calls: %q", c.name, f.Calls())
		}
	}
}

// TestFixedTimeout checks that a driver with a fixed timeout is accepted if that is the requested timeout.
func TestFixedTimeout(t *testing.T) {
	f, d, _ := newTestDevice()
	f.Options &^= optSetTimeout
	if err := d.Arm(Settings{Timeout: time.Minute}); err != nil || !d.Status().Verified {
		t.Error(err)
	}
}

// TestPretimeout checks that the pre-timeout is set after the timeout, which has to be the longer of the two.
func TestPretimeout(t *testing.T) {
	f, d, _ := newTestDevice()
	if err := d.Arm(Settings{Timeout: 5 * time.Second, Pretimeout: 2 * time.Second}); err != nil || d.Status().Pretimeout != 2*time.Second {
		t.Fatal(err)
	}
	if want := []string{"open", "pre 0s", "set 5s", "pre 2s", "feed"}; !slices.Equal(f.Calls(), want) {
		t.Errorf("calls %q, want %q", f.Calls(), want)
	}
}

// TestPretimeoutRounded checks that the pre-timeout is disabled if the driver, like hpwdt, supports only a
// value other than the requested one.
func TestPretimeoutRounded(t *testing.T) {
	for want, took := range map[time.Duration]time.Duration{2 * time.Second: 0, 9 * time.Second: 9 * time.Second} {
		f, d, _ := newTestDevice()
		f.Early = 9
		err := d.Arm(Settings{Timeout: 10 * time.Second, Pretimeout: want})
		if seconds, _ := d.handle.Pretimeout(); err != nil || d.Status().Pretimeout != took || time.Duration(seconds)*time.Second != took {
			t.Errorf("requested a pretimeout of %v, but the device has %d s; held = %+v, error = %v", want, seconds, d.Status(), err)
		}
	}
}

// TestCannotDisarm checks that Disarm leaves the device open and writes nothing if nowayout is set, the driver
// lacks magic close, or a duplicate cannot be closed.
func TestCannotDisarm(t *testing.T) {
	for name, setup := range map[string]func(*Fake){
		"nowayout":       func(f *Fake) { f.Candidate.Nowayout = true },
		"no magic close": func(f *Fake) { f.Options &^= optMagicClose },
		"a duplicate":    func(*Fake) {},
	} {
		f, d, _ := newTestDevice()
		setup(f)
		if err := d.Arm(fiveSecondSettings); err != nil {
			t.Fatal(err)
		}
		before := len(f.Calls())
		err := d.Disarm(func() error { return errors.New("PID 1 keeps a duplicate") })
		if err == nil || !d.Status().Open || !f.Running() || len(f.Calls()) != before {
			t.Errorf("%s: %v, %q", name, err, f.Calls()[before:])
		}
	}
}

// TestDisarmReportsActiveDevice checks that Disarm returns an error if the magic close did not stop the device.
func TestDisarmReportsActiveDevice(t *testing.T) {
	f, d, now := newTestDevice()
	if err := d.Arm(fiveSecondSettings); err != nil {
		t.Fatal(err)
	}
	f.SetDuplicateHeld(true) // The close in Disarm will not be the last one.
	stop := make(chan struct{})
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
				now.Add(int64(100 * time.Millisecond))
			}
		}
	}()
	defer close(stop)
	if err := d.Disarm(nil); err == nil || !strings.Contains(err.Error(), "still active") {
		t.Errorf("Disarm of a device that keeps running = %v, want a \"still active\" error", err)
	}
}

// TestFeedFails checks that a failed write does not count as a feed, and that other goroutines can see a write
// that hangs.
func TestFeedFails(t *testing.T) {
	f, d, now := newTestDevice()
	if err := d.Arm(fiveSecondSettings); err != nil {
		t.Fatal(err)
	}
	f.WriteErr = unix.EIO
	if err := d.Feed(); !errors.Is(err, unix.EIO) || d.Status().Fed != time.Hour || d.Status().Feeds != 1 {
		t.Errorf("Feed with a failing write = %v, held = %+v; want EIO and no feed recorded", err, d.Status())
	}
	f.WriteErr = nil
	began, end := make(chan struct{}), make(chan struct{})
	f.Stall = func() { close(began); <-end }
	done := make(chan error)
	go func() { done <- d.Feed() }()
	<-began
	if h := d.Status(); h.Writing != time.Hour {
		t.Errorf("the blocked write is not reported in Writing: %+v", h)
	}
	now.Add(int64(3 * time.Second))
	close(end)
	if err := <-done; err != nil || d.Status().Writing != 0 || d.Status().Slowest != 3*time.Second || d.Status().Fed != time.Hour+3*time.Second {
		t.Errorf("after a slow write: Feed = %v, held = %+v; want a completed feed that took 3s", err, d.Status())
	}
}

// TestIPMIOptions checks that missing options are filled in for ipmi_watchdog and for no other driver.
func TestIPMIOptions(t *testing.T) {
	want := uint32(optSetTimeout | optMagicClose | optPretimeout | optKeepalive)
	if got := effectiveOptions("IPMI", 0); got != want {
		t.Errorf("effectiveOptions for ipmi_watchdog = %#x, want timeout, magic close, pretimeout and keepalive", got)
	}
	for identity, options := range map[string]uint32{"IPMI": optAlarmOnly, "iTCO_wdt": 0} {
		if got := effectiveOptions(identity, options); got != options {
			t.Errorf("effectiveOptions(%s, %#x) = %#x, want the options unchanged", identity, options, got)
		}
	}
}
