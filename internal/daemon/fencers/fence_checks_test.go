package fencers

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing/device"
)

// TestCheckDue checks that a device is checked regularly, sooner while it is failing, and immediately when one
// of the check's inputs changes.
func TestCheckDue(t *testing.T) {
	const every = 25 * time.Second
	t0 := time.Unix(1000, 0)
	inputs := checkInputs{options: "a", secretStamps: "s", revision: 7, boot: "b"}
	with := func(f func(*checkInputs)) checkInputs { x := inputs; f(&x); return x }
	good, bad := loginResult{ok: true, poweredOn: true}, loginResult{}
	refused := loginResult{refused: true}
	for name, c := range map[string]struct {
		last  loginResult
		after time.Duration
		now   checkInputs
		due   bool
	}{
		"well, after a while":      {good, 24 * time.Second, inputs, false},
		"well, after the interval": {good, every, inputs, true},
		"failed, at once":          {bad, 4 * time.Second, inputs, false},
		"failed, after 5s":         {bad, failedCheckInterval, inputs, true},
		"a new boot of its node":   {good, time.Second, with(func(s *checkInputs) { s.boot = "c" }), true},
		"an apply":                 {good, time.Second, with(func(s *checkInputs) { s.revision = 8 }), true},
		"refused, an apply":        {refused, time.Second, with(func(s *checkInputs) { s.revision = 8 }), false},
		"refused, another user":    {refused, time.Second, with(func(s *checkInputs) { s.options = "u" }), true},
		"refused, another secret":  {refused, time.Second, with(func(s *checkInputs) { s.secretStamps = "t" }), true},
		"refused, after the pause": {refused, 10 * time.Second, inputs, true},
	} {
		w := deviceRecord{lastCheck: t0}
		w.recordLogin(t0, inputs, c.last)
		if got := w.isCheckDue(t0.Add(c.after), c.now, every); got != c.due {
			t.Errorf("%s: due %t", name, got)
		}
	}
}

// TestRefusedLoginsBackOff checks that three logins are never refused within one minute, and that the backoff
// grows. A device that then stops responding keeps its backoff, and a successful login clears it.
func TestRefusedLoginsBackOff(t *testing.T) {
	var w deviceRecord
	at := time.Unix(1000, 0)
	var tried []time.Time
	for range 12 {
		w.recordLogin(at, checkInputs{}, loginResult{refused: true})
		tried = append(tried, at)
		if n := len(tried); n > 2 && at.Sub(tried[n-3]) < time.Minute {
			t.Errorf("three refused logins within %v", at.Sub(tried[n-3]))
		}
		at = at.Add(w.loginBackoff(at))
	}
	if last := w.loginBackoff(tried[11]); last != time.Hour {
		t.Errorf("got a pause of %v after 12 refused logins, want 1h", last)
	}
	w.recordLogin(at, checkInputs{}, loginResult{}) // No response: the BMC may have blocked this address.
	if w.loginBackoff(at) != time.Hour {
		t.Errorf("got a pause of %v for a BMC that stopped responding after refused logins, want 1h", w.loginBackoff(at))
	}
	w.recordLogin(at, checkInputs{}, loginResult{ok: true})
	if w.loginBackoff(at) != 0 {
		t.Errorf("got a pause of %v after a successful login, want 0", w.loginBackoff(at))
	}
}

// TestFileStamp checks that a replaced password file is noticed, even if it has the same length and is written
// in the same second.
func TestFileStamp(t *testing.T) {
	f := filepath.Join(t.TempDir(), "pass")
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if fileChangeToken(f) != "" {
		t.Error("fileStamp of a missing file is not empty")
	}
	write(f, "one")
	was := fileChangeToken(f)
	if was == "" || fileChangeToken(f) != was {
		t.Errorf("%q, then %q", was, fileChangeToken(f))
	}
	write(f+".new", "two")
	if err := os.Rename(f+".new", f); err != nil {
		t.Fatal(err)
	}
	if fileChangeToken(f) == was {
		t.Error("fileStamp did not change after the file was replaced")
	}
}

// TestSeenBoot checks that an "on" reading counts for the boot that was running at the time, until the device's
// options change.
func TestSeenBoot(t *testing.T) {
	var w deviceRecord
	now, is := time.Now(), checkInputs{options: "a", boot: "b"}
	w.recordLogin(now, is, loginResult{ok: true, poweredOn: true})
	w.recordLogin(now, is, loginResult{})
	w.recordLogin(now, is, loginResult{ok: true})
	if !w.paramsWithHistory("a", device.Params{Boot: "b"}).SeenBoot || w.paramsWithHistory("a", device.Params{Boot: "c"}).SeenBoot ||
		w.paramsWithHistory("x", device.Params{Boot: "b"}).SeenBoot || w.paramsWithHistory("a", device.Params{}).SeenBoot {
		t.Errorf("%+v", w)
	}
	w.recordLogin(now, checkInputs{options: "x", boot: "b"}, loginResult{ok: true})
	if w.paramsWithHistory("x", device.Params{Boot: "b"}).SeenBoot {
		t.Errorf("SeenBoot is set after the device's options changed: %+v", w)
	}
}

// TestTracksPower checks that a BMC's "off" reading is trusted if the BMC has reported "on" before, and has
// been polled often enough since then for a restart of the BMC to be noticed.
func TestTracksPower(t *testing.T) {
	now := time.Now()
	is, on, off := checkInputs{options: "a", boot: "b"}, loginResult{ok: true, poweredOn: true}, loginResult{ok: true}
	type check struct {
		ago time.Duration
		is  checkInputs
		end loginResult
	}
	for name, c := range map[string]struct {
		checks []check
		awake  bool
	}{
		"off for long":              {[]check{{60 * time.Second, is, on}, {35 * time.Second, is, off}, {10 * time.Second, is, off}}, true},
		"it never read on":          {[]check{{60 * time.Second, is, off}, {35 * time.Second, is, off}, {10 * time.Second, is, off}}, false},
		"it did not answer between": {[]check{{60 * time.Second, is, on}, {35 * time.Second, is, loginResult{}}, {10 * time.Second, is, off}}, false},
		"out of sight between":      {[]check{{60 * time.Second, is, on}, {10 * time.Second, is, off}}, false},
		"out of sight since":        {[]check{{60 * time.Second, is, on}, {35 * time.Second, is, off}}, false},
		"its machine booted": {[]check{
			{40 * time.Second, is, on},
			{20 * time.Second, checkInputs{options: "a", boot: "c"}, off},
		}, false},
		"another device": {[]check{{40 * time.Second, checkInputs{options: "x", boot: "b"}, on}, {20 * time.Second, is, off}}, false},
	} {
		var w deviceRecord
		for _, x := range c.checks {
			w.recordLogin(now.Add(-x.ago), x.is, x.end)
		}
		if u := w.paramsWithHistory("a", device.Params{}); u.Awake != c.awake || u.Unsure == c.awake {
			t.Errorf("%s: %+v", name, u)
		}
	}
}

// TestSlowDeviceGetsMoreTime checks that a device that responds too slowly gets a longer timeout, until its
// options change.
func TestSlowDeviceGetsMoreTime(t *testing.T) {
	var w deviceRecord
	now, late := time.Unix(1000, 0), loginResult{timedOut: true}
	for range 5 {
		w.recordLogin(now, checkInputs{options: "a"}, late)
	}
	if w.recordLogin(now, checkInputs{options: "a"}, loginResult{ok: true}); w.timeouts != maxCheckDoublings {
		t.Errorf("the check timeout was doubled %d times, want maxCheckDoublings", w.timeouts)
	}
	if w.recordLogin(now, checkInputs{options: "b"}, loginResult{ok: true}); w.timeouts != 0 {
		t.Errorf("after the options changed, the check timeout is still doubled %d times, want 0", w.timeouts)
	}
}
