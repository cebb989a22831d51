package machine

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing/device"
)

// TestCheckDue: a device is checked regularly, sooner while it fails, and at once when something changes that it
// depends on.
func TestCheckDue(t *testing.T) {
	const every = 25 * time.Second
	t0 := time.Unix(1000, 0)
	now := checkInputs{device: "a", secret: "s", revision: 7, boot: "b"}
	with := func(f func(*checkInputs)) checkInputs { x := now; f(&x); return x }
	good, bad := loginResult{ok: true, on: true}, loginResult{}
	refused := loginResult{refused: true}
	for name, c := range map[string]struct {
		last  loginResult
		after time.Duration
		now   checkInputs
		due   bool
	}{
		"well, after a while":      {good, 24 * time.Second, now, false},
		"well, after the interval": {good, every, now, true},
		"failed, at once":          {bad, 4 * time.Second, now, false},
		"failed, after 5s":         {bad, checkFailed, now, true},
		"a new boot of its node":   {good, time.Second, with(func(s *checkInputs) { s.boot = "c" }), true},
		"an apply":                 {good, time.Second, with(func(s *checkInputs) { s.revision = 8 }), true},
		"refused, an apply":        {refused, time.Second, with(func(s *checkInputs) { s.revision = 8 }), false},
		"refused, another user":    {refused, time.Second, with(func(s *checkInputs) { s.device = "u" }), true},
		"refused, another secret":  {refused, time.Second, with(func(s *checkInputs) { s.secret = "t" }), true},
		"refused, after the pause": {refused, 10 * time.Second, now, true},
	} {
		w := deviceRecord{lastCheck: t0}
		w.noteLogin(t0, now, c.last)
		if got := w.due(t0.Add(c.after), c.now, every); got != c.due {
			t.Errorf("%s: due %t", name, got)
		}
	}
}

// TestRefusedEverRarer: there are never three refused logins within a minute, and they become rarer. Silence
// after them changes nothing, and a success ends the pauses.
func TestRefusedEverRarer(t *testing.T) {
	var w deviceRecord
	at := time.Unix(1000, 0)
	var tried []time.Time
	for range 12 {
		w.noteLogin(at, checkInputs{}, loginResult{refused: true})
		tried = append(tried, at)
		if n := len(tried); n > 2 && at.Sub(tried[n-3]) < time.Minute {
			t.Errorf("three refused logins within %v", at.Sub(tried[n-3]))
		}
		at = at.Add(w.loginPause(at))
	}
	if last := w.loginPause(tried[11]); last != time.Hour {
		t.Errorf("after 12 refusals the pause is %v", last)
	}
	w.noteLogin(at, checkInputs{}, loginResult{}) // it does not answer: this address may be blocked
	if w.loginPause(at) != time.Hour {
		t.Errorf("a BMC that is silent after refusals is asked again after %v", w.loginPause(at))
	}
	w.noteLogin(at, checkInputs{}, loginResult{ok: true})
	if w.loginPause(at) != 0 {
		t.Errorf("after a success the next login waits %v", w.loginPause(at))
	}
}

// TestFileStamp: a replaced password file is noticed, even with the same length and in the same second.
func TestFileStamp(t *testing.T) {
	f := filepath.Join(t.TempDir(), "pass")
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if fileStamp(f) != "" {
		t.Error("a file that is not there has a content")
	}
	write(f, "one")
	was := fileStamp(f)
	if was == "" || fileStamp(f) != was {
		t.Errorf("%q, then %q", was, fileStamp(f))
	}
	write(f+".new", "two")
	if err := os.Rename(f+".new", f); err != nil {
		t.Fatal(err)
	}
	if fileStamp(f) == was {
		t.Error("another file in its place is not noticed")
	}
}

// TestSeenBoot: a reading "on" counts for the boot that was up then, until the options of the device change.
func TestSeenBoot(t *testing.T) {
	var w deviceRecord
	now, is := time.Now(), checkInputs{device: "a", boot: "b"}
	w.noteLogin(now, is, loginResult{ok: true, on: true})
	w.noteLogin(now, is, loginResult{})
	w.noteLogin(now, is, loginResult{ok: true})
	if !w.addTo("a", device.Params{Boot: "b"}).SeenBoot || w.addTo("a", device.Params{Boot: "c"}).SeenBoot ||
		w.addTo("x", device.Params{Boot: "b"}).SeenBoot || w.addTo("a", device.Params{}).SeenBoot {
		t.Errorf("%+v", w)
	}
	w.noteLogin(now, checkInputs{device: "x", boot: "b"}, loginResult{ok: true})
	if w.addTo("x", device.Params{Boot: "b"}).SeenBoot {
		t.Errorf("another device: %+v", w)
	}
}

// TestTracksPower: a BMC that has read "on", and was asked often enough since to notice a restart of its own, knows
// that its machine is off.
func TestTracksPower(t *testing.T) {
	now := time.Now()
	is, on, off := checkInputs{device: "a", boot: "b"}, loginResult{ok: true, on: true}, loginResult{ok: true}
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
			{20 * time.Second, checkInputs{device: "a", boot: "c"}, off},
		}, false},
		"another device": {[]check{{40 * time.Second, checkInputs{device: "x", boot: "b"}, on}, {20 * time.Second, is, off}}, false},
	} {
		var w deviceRecord
		for _, x := range c.checks {
			w.noteLogin(now.Add(-x.ago), x.is, x.end)
		}
		if u := w.addTo("a", device.Params{}); u.Awake != c.awake || u.Unsure == c.awake {
			t.Errorf("%s: %+v", name, u)
		}
	}
}

// TestSlowDevice: a device that answers too slowly gets more time, until its options change.
func TestSlowDevice(t *testing.T) {
	var w deviceRecord
	now, late := time.Unix(1000, 0), loginResult{late: true}
	for range 5 {
		w.noteLogin(now, checkInputs{device: "a"}, late)
	}
	if w.noteLogin(now, checkInputs{device: "a"}, loginResult{ok: true}); w.timeouts != maxSlow {
		t.Errorf("its time is doubled %d times", w.timeouts)
	}
	if w.noteLogin(now, checkInputs{device: "b"}, loginResult{ok: true}); w.timeouts != 0 {
		t.Errorf("the time of another one is doubled %d times", w.timeouts)
	}
}
