package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/watchdog"
)

// began is the time at which a synctest bubble starts. The tests run in one, because the fake watchdog expires.
var began = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func bootClock() time.Duration { return time.Hour + time.Since(began) }

// guardTest is a guard with a fake kernel and a state.
type guardTest struct {
	f    *watchdog.Fake
	g    *WatchdogGuard
	st   state.State
	told []reason.Code
	init watchdog.Systemd
	left bool // an earlier process left it armed with a minute, and this one has not opened it
}

func newKennel(t *testing.T) *guardTest {
	k := &guardTest{f: watchdog.NewFake(bootClock)}
	k.f.Candidate.Identity, k.f.Candidate.Driver = "SP5100 TCO timer", "sp5100-tco" // counts its timeout once
	k.st = state.State{Revision: 9, Nodes: []state.Node{{Name: "node1", Up: ids.Incarnation{Node: "node1", Boot: "b"}}}}
	k.st.Config.Nodes = []state.NodeConfig{{Name: "node1", Watchdog: &state.WatchdogConfig{}}}
	k.st.Config.Timing, _ = state.Profile("default")
	w := Watchdog{Device: watchdog.New(k.f, bootClock), Systemd: func(context.Context) watchdog.Systemd { return k.init }}
	k.g = &WatchdogGuard{
		watchdog: w,
		self:     "node1",
		boot:     "b",
		state:    func() state.State { return k.st },
		tell:     func(r reason.Reason) { k.told = append(k.told, r.Code) },
		dir:      t.TempDir(),
		clock:    bootClock,
	}
	return k
}

// facts returns what is declared, as text.
func (k *guardTest) facts(t *testing.T) string {
	t.Helper()
	w, why, known := k.g.Facts()
	if w != nil {
		if err := state.CheckWatchdog(w); err != nil {
			t.Errorf("the log would refuse %+v: %v", w, err)
		}
		return fmt.Sprintf("%s %v/%v measured=%v held=%t %v", w.Device, w.Timeout, w.Longest, w.Measured, w.Held, w.Doubts)
	}
	return fmt.Sprintf("none known=%t %s", known, why)
}

func (k *guardTest) want(t *testing.T, what, want string) {
	t.Helper()
	if got := k.facts(t); !strings.Contains(got, want) {
		t.Errorf("%s: the node declares %q, want %q", what, got, want)
	}
}

// TestGuardTouchesNothingUnasked: if the cluster file does not ask for it, or node.yaml says off, the machine's
// watchdog is neither read nor opened.
func TestGuardTouchesNothingUnasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, spoil := range map[string]func(*guardTest){
			"no watchdog in the cluster file": func(k *guardTest) { k.st.Config.Nodes[0].Watchdog = nil },
			"not in the cluster file":         func(k *guardTest) { k.st.Config.Nodes[0].Name = "node2" },
			"no cluster file":                 func(k *guardTest) { k.st.Config, k.st.Revision = state.Config{}, 0 },
			"off in node.yaml":                func(k *guardTest) { k.g.name = "off" },
		} {
			k := newKennel(t)
			k.f.Looked = func() { t.Errorf("%s: the devices were looked at", name) }
			spoil(k)
			if k.g.look(context.Background()) {
				t.Errorf("%s: looked", name)
			}
			if err := k.g.Hold(true); err == nil {
				t.Errorf("%s: it was armed", name)
			}
			k.want(t, name, "none known="+strconv.FormatBool(name != "no cluster file"))
			if open, err := k.g.Relax(); open || err != nil || len(k.f.Calls()) != 0 {
				t.Errorf("%s: %q, %v", name, k.f.Calls(), err)
			}
		}
	})
}

// TestGuardLife: what is declared before the device is opened, while it is held, and afterwards.
func TestGuardLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKennel(t)
		k.want(t, "before the first look", "none known=false")
		k.g.look(context.Background())
		k.want(t, "looked at", "/dev/watchdog0 5s/6s measured=0s held=false []")
		if err := k.g.Hold(true); err != nil {
			t.Fatal(err)
		}
		k.want(t, "held", "5s/6s measured=0s held=false []")
		if err := k.g.Feed(); err != nil {
			t.Fatal(err)
		}
		if open, err := k.g.Relax(); open || err != nil || k.f.Running() {
			t.Fatal(open, err)
		}
		k.want(t, "relaxed", "5s/6s measured=0s held=false []")
		if want := []string{"open", "pre 0s", "set 5s", "feed", "feed", "V", "close"}; !slices.Equal(k.f.Calls(), want) {
			t.Errorf("calls %q, want %q", k.f.Calls(), want)
		}
		if want := []reason.Code{reason.WatchdogArmed, reason.WatchdogDisarmed}; !slices.Equal(k.told, want) {
			t.Errorf("told %q", k.told)
		}
	})
}

// TestGuardDoubts: each reason why a watchdog proves nothing, alone.
func TestGuardDoubts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name  string
			spoil func(*guardTest)
			want  string
		}{
			{"none", func(*guardTest) {}, "[]"},
			{
				"softdog",
				func(k *guardTest) { k.f.Candidate.Identity, k.f.Candidate.Driver = "Software Watchdog", "" },
				"[WATCHDOG_SOFT]",
			},
			{"virtual machine", func(k *guardTest) { k.f.Machine.CPUFlags = "hypervisor" }, "[WATCHDOG_VIRTUAL]"},
			{"emulated", func(k *guardTest) { k.f.Candidate.Identity = "i6300ESB timer" }, "[WATCHDOG_VIRTUAL]"},
			{"a close disarms it", func(k *guardTest) { k.f.Options &^= unix.WDIOF_MAGICCLOSE }, "[WATCHDOG_CLOSES]"},
			{
				"nowayout is as good",
				func(k *guardTest) { k.f.Options &^= unix.WDIOF_MAGICCLOSE; k.f.Candidate.Nowayout = true },
				"[]",
			},
			{
				"systemd",
				func(k *guardTest) { k.init = watchdog.Systemd{Is: true, On: []string{"RebootWatchdogSec=10min"}} },
				"[WATCHDOG_SYSTEMD]",
			},
			{
				"systemd unreadable",
				func(k *guardTest) { k.init = watchdog.Systemd{Is: true, Why: "no answer"} },
				"[WATCHDOG_SYSTEMD]",
			},
			{"left armed with another timeout", func(k *guardTest) { k.left = true }, "[WATCHDOG_UNVERIFIED]"},
			{
				"two",
				func(k *guardTest) { k.f.Machine.Vendor, k.f.Candidate.Identity = "QEMU", "Software Watchdog" },
				"[WATCHDOG_SOFT WATCHDOG_VIRTUAL]",
			},
		} {
			k := newKennel(t)
			c.spoil(k)
			if k.left {
				if _, err := k.f.Open(""); err != nil {
					t.Fatal(err)
				}
				k.f.Kill()
			}
			k.g.look(context.Background())
			if !k.left {
				if err := k.g.Hold(true); err != nil {
					t.Fatalf("%s: %v", c.name, err)
				}
			}
			k.want(t, c.name, c.want)
		}
	})
}

// TestGuardUnusable: an unusable watchdog is declared as none, with the reason.
func TestGuardUnusable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			spoil func(*guardTest)
			want  string
		}{
			"no device": {func(k *guardTest) { k.f.Candidate.Path = "" }, "no watchdog device"},
			"systemd's": {
				func(k *guardTest) { k.f.Candidate.Holders = []watchdog.Process{{PID: 1, Name: "systemd"}} },
				"RuntimeWatchdogSec=0",
			},
			"out of range": {func(k *guardTest) { k.f.Candidate.Least = 10 * time.Second }, "does not support a timeout of 5s"},
			"another name": {func(k *guardTest) { k.g.name = "/dev/watchdog7" }, "watchdog /dev/watchdog7 does not exist"},
			"of the file's": {
				func(k *guardTest) { k.st.Config.Nodes[0].Watchdog.Device = "/dev/watchdog5" },
				"watchdog /dev/watchdog5 does not exist",
			},
		} {
			k := newKennel(t)
			c.spoil(k)
			k.g.look(context.Background())
			k.want(t, name, "none known=true")
			k.want(t, name, c.want)
			if err := k.g.Hold(true); err == nil || len(k.f.Calls()) != 0 {
				t.Errorf("%s: %v, %q", name, err, k.f.Calls())
			}
		}
	})
}

// TestGuardChangesTimeout: another timeout is set in place of a feed, once the log has the longer of the two and
// says that the watchdog proves nothing meanwhile. If the driver rounds it, the next grant sets the old one.
// Each grant feeds once.
func TestGuardChangesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKennel(t)
		k.g.look(context.Background())
		feed := func(want string) {
			t.Helper()
			n := len(k.f.Calls())
			if err := k.g.Feed(); err != nil {
				t.Fatal(err)
			}
			if fed := slices.DeleteFunc(k.f.Calls()[n:], func(c string) bool { return strings.HasPrefix(c, "pre ") }); !slices.Equal(
				fed,
				[]string{want},
			) {
				t.Errorf("one grant did %q to the device, want %q and no more", fed, want)
			}
		}
		log := func() { k.st.Nodes[0].Watchdog, _, _ = k.g.Facts() }
		if err := k.g.Hold(true); err != nil {
			t.Fatal(err)
		}
		log()
		feed("feed")
		for _, c := range []struct{ ask, before, after string }{
			{"3s", "5s/6s measured=0s held=false [WATCHDOG_UNVERIFIED]", "3s/4s measured=0s held=false []"},
			{"10s", "10s/11s measured=0s held=false [WATCHDOG_UNVERIFIED]", "10s/11s measured=0s held=false []"},
		} {
			k.st.Config.Timing.Watchdog, _ = time.ParseDuration(c.ask)
			k.want(t, c.ask+", before it is set", c.before)
			feed("feed") // not logged yet
			k.st.Nodes[0].Watchdog = &state.Watchdog{Timeout: 10 * time.Second}
			feed("feed") // the log takes its word still
			log()
			feed("set " + c.ask)
			k.want(t, c.ask+", set", c.after)
			log()
			feed("feed")
		}
		for ask, took := range map[int]struct{ took, doubt string }{8: {"1m0s", "1m0s/1m1s"}, 6: {"4s", "10s/11s"}} {
			d, _ := time.ParseDuration(took.took)
			k.f.Takes = map[int]int{ask: int(d / time.Second)}
			k.st.Config.Timing.Watchdog = time.Duration(ask) * time.Second
			log()
			feed("set " + took.took)
			k.want(t, "rounded", took.doubt+" measured=0s held=false [WATCHDOG_UNVERIFIED]")
			feed("set 10s")
			k.want(t, "put back", "10s/11s measured=0s held=false []")
			log()
			feed("feed")
			if !slices.Contains(k.told, reason.WatchdogFailed) {
				t.Errorf("told %q", k.told)
			}
		}
	})
}

// TestGuardKept: PID 1's duplicate is declared while it is there, and nothing is disarmed before it is gone.
func TestGuardKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKennel(t)
		k.init = watchdog.Systemd{Is: true}
		k.g.watchdog.Keep = func(int) error {
			k.f.SetDuplicateHeld(true)
			k.f.SetHolders(watchdog.Process{PID: 1, Name: "systemd"}, watchdog.Process{PID: os.Getpid(), Name: "picket"})
			return nil
		}
		k.g.watchdog.Drop = func() error {
			k.f.SetDuplicateHeld(false)
			k.f.SetHolders()
			return nil
		}
		hold := func() {
			t.Helper()
			k.g.look(context.Background())
			if err := k.g.Hold(true); err != nil {
				t.Fatal(err)
			}
		}
		hold()
		k.want(t, "kept", "held=true")
		if l := k.g.Local(k.st); !l.Held || l.BoundMS != 20020 {
			t.Errorf("doctor is told %+v", l)
		}
		if open, err := k.g.Relax(); open || err != nil || k.f.Running() {
			t.Fatalf("with a duplicate: open %t, %v", open, err)
		}
		k.want(t, "given back", "held=false")
		hold()
		k.g.watchdog.Drop = func() error { return errors.New("systemd does not answer") }
		if open, err := k.g.Relax(); !open || err == nil || !k.f.Running() {
			t.Errorf("it was disarmed while PID 1 had a duplicate: open %t, %v", open, err)
		}
	})
}

// TestGuardFeedFails: a single failed write does not matter. After half of the timeout the watchdog counts as
// lost.
func TestGuardFeedFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKennel(t)
		k.g.look(context.Background())
		if err := k.g.Hold(true); err != nil {
			t.Fatal(err)
		}
		k.f.WriteErr = unix.EIO
		if err := k.g.Feed(); err == nil {
			t.Fatal("fed")
		}
		k.want(t, "one failure", "5s/6s")
		if err := k.g.Feed(); err == nil || k.g.Local(k.st).Failures != 2 {
			t.Errorf("%v, %+v", err, k.g.Local(k.st))
		}
		if want := []reason.Code{reason.WatchdogArmed, reason.WatchdogNotFed}; !slices.Equal(k.told, want) {
			t.Errorf("told %q, want %q", k.told, want)
		}
		k.g.clock = func() time.Duration { return bootClock() + 3*time.Second }
		k.want(t, "for long", "none known=true cannot feed the watchdog /dev/watchdog0")
	})
}

// TestGuardReopensLeft: a watchdog that an earlier process of this boot left armed is disarmed when nothing runs
// here, or fed if it cannot be disarmed. That also works if the log is read later. Watchdogs of others are left
// alone.
func TestGuardReopensLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := func(nowayout bool) *guardTest {
			k := newKennel(t)
			k.f.Candidate.Nowayout = nowayout
			before := &WatchdogGuard{
				watchdog: Watchdog{Device: watchdog.New(k.f, bootClock), Systemd: k.g.watchdog.Systemd},
				self:     "node1",
				boot:     "b",
				state:    k.g.state,
				tell:     k.g.tell,
				dir:      k.g.dir,
				clock:    bootClock,
			}
			if err := before.Hold(true); err != nil {
				t.Fatal(err)
			}
			k.f.Kill()
			k.st.Nodes[0].Watchdog = &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}
			return k
		}
		k := left(false)
		if open, err := k.g.Relax(); open || err != nil || k.f.Running() {
			t.Errorf("open %t, %v, %q", open, err, k.f.Calls())
		}
		k = left(true)
		if open, err := k.g.Relax(); !open || err == nil || !k.g.Local(k.st).Open || k.g.Local(k.st).Mode != "free" {
			t.Errorf("nowayout: open %t, %v, %+v", open, err, k.g.Local(k.st))
		}
		k = left(false)
		k.st.Revision = 0
		x := k.st.Nodes
		k.st.Nodes = nil
		if open, err := k.g.Relax(); open || err != nil || k.g.takeDisarmLater() {
			t.Errorf("before the log is read: open %t, %v", open, err)
		}
		k.st.Revision, k.st.Nodes = 9, x
		if !k.g.takeDisarmLater() || k.g.takeDisarmLater() {
			t.Error("it is not asked again once the log is read")
		}
		k = left(false)
		k.g.boot = "another"
		if open, err := k.g.Relax(); open || err != nil || !k.f.Running() {
			t.Errorf("of another boot: open %t, %v", open, err)
		}
		k = left(false)
		k.f.SetHolders(watchdog.Process{PID: 5, Name: "watchdogd"})
		if open, err := k.g.Relax(); open || err != nil || !k.f.Running() {
			t.Errorf("somebody else's: open %t, %v", open, err)
		}
	})
}

// TestGuardDrill: the result of a drill counts for that device, in proportion for another timeout.
func TestGuardDrill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ drill, want string }{
			{
				`{"device":"/dev/watchdog0","identity":"SP5100 TCO timer","timeout":5000000000,"measured":8000000000}`,
				"5s/8.4s measured=8s",
			},
			{
				`{"device":"/dev/watchdog0","identity":"SP5100 TCO timer","timeout":5000000000,"measured":5100000000}`,
				"5s/6s measured=5.1s",
			},
			{
				`{"device":"/dev/watchdog0","identity":"SP5100 TCO timer","timeout":3000000000,"measured":6010000000}`,
				"5s/10.51785s measured=10.017s",
			},
			{
				`{"device":"/dev/watchdog1","identity":"SP5100 TCO timer","timeout":5000000000,"measured":8000000000}`,
				"5s/6s measured=0s",
			},
			{`not json`, "5s/6s measured=0s"},
		} {
			k := newKennel(t)
			if err := os.WriteFile(filepath.Join(k.g.dir, drillFile), []byte(c.drill), 0o600); err != nil {
				t.Fatal(err)
			}
			k.g.look(context.Background())
			k.want(t, c.drill, c.want)
		}
	})
}

// TestGuardKnown: without a drill a watchdog proves what is known of its driver, and nothing if nobody has read
// the driver.
func TestGuardKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const drilled = `{"device":"/dev/watchdog0","identity":"%s","timeout":5000000000,"measured":5050000000}`
		for _, c := range []struct{ identity, driver, never, drilled string }{
			{"iTCO_wdt", "iTCO_wdt", "5s/11s measured=0s held=false []", "5s/6s measured=5.05s held=false []"},
			{"wdat_wdt", "wdat_wdt", "5s/16s measured=0s held=false []", "5s/6s measured=5.05s held=false []"},
			{"SBSA Generic Watchdog", "sbsa-gwdt", "5s/11s measured=0s held=false []", "5s/11s measured=5.05s held=false []"},
			{"HPE iLO2+ HW Watchdog Timer", "hpwdt", "5s/6s measured=0s held=false []", "5s/6s measured=5.05s held=false []"},
			{"Fancy", "fancy_wdt", "5s/6s measured=0s held=false [WATCHDOG_UNVERIFIED]", "5s/6s measured=5.05s held=false []"},
		} {
			for _, drill := range []string{"", fmt.Sprintf(drilled, c.identity)} {
				k := newKennel(t)
				k.f.Candidate.Identity, k.f.Candidate.Driver = c.identity, c.driver
				if err := os.WriteFile(filepath.Join(k.g.dir, drillFile), []byte(drill), 0o600); err != nil {
					t.Fatal(err)
				}
				k.g.look(context.Background())
				want := c.never
				if drill != "" {
					want = c.drilled
				}
				k.want(t, c.identity+" "+drill, want)
			}
		}
	})
}

// TestGuardUnsure: a watchdog that may not stop when it is closed stays open and is fed while nothing runs. The
// end of the daemon disarms it if that is possible, but not once something runs again.
func TestGuardUnsure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKennel(t)
		k.f.Mute, k.f.Candidate.Unsure = true, true
		hold := func() {
			t.Helper()
			if err := k.g.Hold(true); err != nil {
				t.Fatal(err)
			}
		}
		hold()
		if open, err := k.g.Relax(); !open || err == nil || !k.g.leftOpen() {
			t.Fatalf("nobody tells whether it was stopped, and it was closed: open %t, %v", open, err)
		}
		if err := k.g.Feed(); err != nil {
			t.Fatal(err)
		}
		idle := k.f.Calls()
		hold()
		if err := k.g.Feed(); err != nil {
			t.Fatal(err)
		}
		if got, want := append(idle[len(idle)-1:], k.f.Calls()[len(idle):]...), []string{"V", "feed", "feed"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		k.f.Kill()
		if !k.f.Running() {
			t.Error("the end of a daemon that owns something disarmed it")
		}
		after := newKennel(t)
		after.f, after.g.dir, after.g.watchdog.Device = k.f, k.g.dir, watchdog.New(k.f, bootClock)
		after.st.Nodes[0].Watchdog = &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}
		if open, err := after.g.Relax(); !open || err == nil {
			t.Errorf("the next daemon leaves it to strike: open %t, %v", open, err)
		}
		if err := after.g.Feed(); err != nil {
			t.Fatal(err)
		}
		if k.f.Kill(); k.f.Running() {
			t.Error("the end of a daemon that owns nothing did not disarm it")
		}
	})
}
