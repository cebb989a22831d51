package watchdogs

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

// bubbleStart is the time at which a synctest bubble starts. The tests run in a bubble because the fake
// watchdog expires.
var bubbleStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func bootClock() time.Duration { return time.Hour + time.Since(bubbleStart) }

// guardTest is a fixture that holds a guard, a fake watchdog device and a cluster state.
type guardTest struct {
	fake     *watchdog.Fake
	guard    *WatchdogGuard
	state    state.State
	reported []reason.Code
	systemd  watchdog.Systemd
	// whether an earlier process left the device armed with a one-minute timeout, and this process has not
	// opened it
	leftArmed bool
}

func newGuardTest(t *testing.T) *guardTest {
	gt := &guardTest{fake: watchdog.NewFake(bootClock)}
	// This driver resets the machine after a single timeout.
	gt.fake.Candidate.Identity, gt.fake.Candidate.Driver = "SP5100 TCO timer", "sp5100-tco"
	gt.state = state.State{Revision: 9, Nodes: []state.Node{{Name: "node1", Up: ids.Incarnation{Node: "node1", Boot: "b"}}}}
	gt.state.Config.Nodes = []state.NodeConfig{{Name: "node1", Watchdog: &state.WatchdogConfig{}}}
	gt.state.Config.Timing, _ = state.Profile("default")
	w := Watchdog{Device: watchdog.New(gt.fake, bootClock), Systemd: func(context.Context) watchdog.Systemd { return gt.systemd }}
	gt.guard = &WatchdogGuard{
		watchdog: w,
		self:     "node1",
		boot:     "b",
		state:    func() state.State { return gt.state },
		report:   func(r reason.Reason) { gt.reported = append(gt.reported, r.Code) },
		dir:      t.TempDir(),
		clock:    bootClock,
	}
	return gt
}

// declaration returns the result of Facts as text.
func (gt *guardTest) declaration(t *testing.T) string {
	t.Helper()
	w, why, known := gt.guard.Facts()
	if w != nil {
		if err := state.CheckWatchdog(w); err != nil {
			t.Errorf("the state machine would reject the watchdog declaration %+v: %v", w, err)
		}
		return fmt.Sprintf("%s %v/%v measured=%v held=%t %v", w.Device, w.Timeout, w.Longest, w.Measured, w.Held, w.Doubts)
	}
	return fmt.Sprintf("none known=%t %s", known, why)
}

func (gt *guardTest) expectDeclared(t *testing.T, what, want string) {
	t.Helper()
	if got := gt.declaration(t); !strings.Contains(got, want) {
		t.Errorf("%s: the node declares %q, want %q", what, got, want)
	}
}

// TestGuardIgnoresUnconfiguredWatchdog checks that the machine's watchdog is neither inspected nor opened if
// the cluster configuration does not enable it, or if node.yaml disables it.
func TestGuardIgnoresUnconfiguredWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, configure := range map[string]func(*guardTest){
			"no watchdog in the cluster file": func(gt *guardTest) { gt.state.Config.Nodes[0].Watchdog = nil },
			"not in the cluster file":         func(gt *guardTest) { gt.state.Config.Nodes[0].Name = "node2" },
			"no cluster file":                 func(gt *guardTest) { gt.state.Config, gt.state.Revision = state.Config{}, 0 },
			"off in node.yaml":                func(gt *guardTest) { gt.guard.nodeSetting = "off" },
		} {
			gt := newGuardTest(t)
			gt.fake.Looked = func() { t.Errorf("%s: the watchdog devices were probed", name) }
			configure(gt)
			if gt.guard.refreshDeviceFacts(context.Background()) {
				t.Errorf("%s: looked", name)
			}
			if err := gt.guard.Hold(true); err == nil {
				t.Errorf("%s: an unconfigured watchdog was armed", name)
			}
			gt.expectDeclared(t, name, "none known="+strconv.FormatBool(name != "no cluster file"))
			if open, err := gt.guard.Relax(); open || err != nil || len(gt.fake.Calls()) != 0 {
				t.Errorf("%s: %q, %v", name, gt.fake.Calls(), err)
			}
		}
	})
}

// TestGuardLifecycle checks what the node declares before the device is opened, while it is open, and after it
// is disarmed.
func TestGuardLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newGuardTest(t)
		gt.expectDeclared(t, "before the first look", "none known=false")
		gt.guard.refreshDeviceFacts(context.Background())
		gt.expectDeclared(t, "looked at", "/dev/watchdog0 5s/6s measured=0s held=false []")
		if err := gt.guard.Hold(true); err != nil {
			t.Fatal(err)
		}
		gt.expectDeclared(t, "held", "5s/6s measured=0s held=false []")
		if err := gt.guard.Feed(); err != nil {
			t.Fatal(err)
		}
		if open, err := gt.guard.Relax(); open || err != nil || gt.fake.Running() {
			t.Fatal(open, err)
		}
		gt.expectDeclared(t, "relaxed", "5s/6s measured=0s held=false []")
		if want := []string{"open", "pre 0s", "set 5s", "feed", "feed", "V", "close"}; !slices.Equal(gt.fake.Calls(), want) {
			t.Errorf("calls %q, want %q", gt.fake.Calls(), want)
		}
		if want := []reason.Code{reason.WatchdogArmed, reason.WatchdogDisarmed}; !slices.Equal(gt.reported, want) {
			t.Errorf("told %q", gt.reported)
		}
	})
}

// TestGuardDistrustReasons checks each reason why a watchdog is not accepted as proof.
func TestGuardDistrustReasons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name  string
			spoil func(*guardTest)
			want  string
		}{
			{"none", func(*guardTest) {}, "[]"},
			{
				"softdog",
				func(gt *guardTest) { gt.fake.Candidate.Identity, gt.fake.Candidate.Driver = "Software Watchdog", "" },
				"[WATCHDOG_SOFT]",
			},
			{"virtual machine", func(gt *guardTest) { gt.fake.Machine.CPUFlags = "hypervisor" }, "[WATCHDOG_VIRTUAL]"},
			{"emulated", func(gt *guardTest) { gt.fake.Candidate.Identity = "i6300ESB timer" }, "[WATCHDOG_VIRTUAL]"},
			{"a close disarms it", func(gt *guardTest) { gt.fake.Options &^= unix.WDIOF_MAGICCLOSE }, "[WATCHDOG_CLOSES]"},
			{
				"nowayout is as good",
				func(gt *guardTest) { gt.fake.Options &^= unix.WDIOF_MAGICCLOSE; gt.fake.Candidate.Nowayout = true },
				"[]",
			},
			{
				"systemd",
				func(gt *guardTest) { gt.systemd = watchdog.Systemd{Is: true, On: []string{"RebootWatchdogSec=10min"}} },
				"[WATCHDOG_SYSTEMD]",
			},
			{
				"systemd unreadable",
				func(gt *guardTest) { gt.systemd = watchdog.Systemd{Is: true, Why: "no answer"} },
				"[WATCHDOG_SYSTEMD]",
			},
			{"left armed with another timeout", func(gt *guardTest) { gt.leftArmed = true }, "[WATCHDOG_UNVERIFIED]"},
			{
				"two",
				func(gt *guardTest) { gt.fake.Machine.Vendor, gt.fake.Candidate.Identity = "QEMU", "Software Watchdog" },
				"[WATCHDOG_SOFT WATCHDOG_VIRTUAL]",
			},
		} {
			gt := newGuardTest(t)
			c.spoil(gt)
			if gt.leftArmed {
				if _, err := gt.fake.Open(""); err != nil {
					t.Fatal(err)
				}
				gt.fake.SimulateProcessExit()
			}
			gt.guard.refreshDeviceFacts(context.Background())
			if !gt.leftArmed {
				if err := gt.guard.Hold(true); err != nil {
					t.Fatalf("%s: %v", c.name, err)
				}
			}
			gt.expectDeclared(t, c.name, c.want)
		}
	})
}

// TestGuardUnusable checks that a node with an unusable watchdog declares none, and gives the reason.
func TestGuardUnusable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			spoil func(*guardTest)
			want  string
		}{
			"no device": {func(gt *guardTest) { gt.fake.Candidate.Path = "" }, "no watchdog device"},
			"systemd's": {
				func(gt *guardTest) { gt.fake.Candidate.Holders = []watchdog.Process{{PID: 1, Name: "systemd"}} },
				"RuntimeWatchdogSec=0",
			},
			"out of range": {func(gt *guardTest) { gt.fake.Candidate.Least = 10 * time.Second }, "does not support a timeout of 5s"},
			"another name": {func(gt *guardTest) { gt.guard.nodeSetting = "/dev/watchdog7" }, "watchdog /dev/watchdog7 does not exist"},
			"of the file's": {
				func(gt *guardTest) { gt.state.Config.Nodes[0].Watchdog.Device = "/dev/watchdog5" },
				"watchdog /dev/watchdog5 does not exist",
			},
		} {
			gt := newGuardTest(t)
			c.spoil(gt)
			gt.guard.refreshDeviceFacts(context.Background())
			gt.expectDeclared(t, name, "none known=true")
			gt.expectDeclared(t, name, c.want)
			if err := gt.guard.Hold(true); err == nil || len(gt.fake.Calls()) != 0 {
				t.Errorf("%s: %v, %q", name, err, gt.fake.Calls())
			}
		}
	})
}

// TestGuardChangesTimeout checks that a new timeout is set in place of a feed, once the Raft log holds the
// longer of the two timeouts and marks the watchdog as unverified. If the driver rounds the timeout, the next
// lease grant restores the old one. Each lease grant feeds the device exactly once.
func TestGuardChangesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newGuardTest(t)
		gt.guard.refreshDeviceFacts(context.Background())
		feed := func(want string) {
			t.Helper()
			n := len(gt.fake.Calls())
			if err := gt.guard.Feed(); err != nil {
				t.Fatal(err)
			}
			if fed := slices.DeleteFunc(gt.fake.Calls()[n:], func(c string) bool { return strings.HasPrefix(c, "pre ") }); !slices.Equal(
				fed,
				[]string{want},
			) {
				t.Errorf("one grant made the device calls %q, want only %q", fed, want)
			}
		}
		log := func() { gt.state.Nodes[0].Watchdog, _, _ = gt.guard.Facts() }
		if err := gt.guard.Hold(true); err != nil {
			t.Fatal(err)
		}
		log()
		feed("feed")
		for _, c := range []struct{ ask, before, after string }{
			{"3s", "5s/6s measured=0s held=false [WATCHDOG_UNVERIFIED]", "3s/4s measured=0s held=false []"},
			{"10s", "10s/11s measured=0s held=false [WATCHDOG_UNVERIFIED]", "10s/11s measured=0s held=false []"},
		} {
			gt.state.Config.Timing.Watchdog, _ = time.ParseDuration(c.ask)
			gt.expectDeclared(t, c.ask+", before it is set", c.before)
			feed("feed") // The change is not in the Raft log yet.
			gt.state.Nodes[0].Watchdog = &state.Watchdog{Timeout: 10 * time.Second}
			feed("feed") // The Raft log does not mark the watchdog as unverified yet.
			log()
			feed("set " + c.ask)
			gt.expectDeclared(t, c.ask+", set", c.after)
			log()
			feed("feed")
		}
		for ask, took := range map[int]struct{ took, doubt string }{8: {"1m0s", "1m0s/1m1s"}, 6: {"4s", "10s/11s"}} {
			d, _ := time.ParseDuration(took.took)
			gt.fake.Takes = map[int]int{ask: int(d / time.Second)}
			gt.state.Config.Timing.Watchdog = time.Duration(ask) * time.Second
			log()
			feed("set " + took.took)
			gt.expectDeclared(t, "rounded", took.doubt+" measured=0s held=false [WATCHDOG_UNVERIFIED]")
			feed("set 10s")
			gt.expectDeclared(t, "put back", "10s/11s measured=0s held=false []")
			log()
			feed("feed")
			if !slices.Contains(gt.reported, reason.WatchdogFailed) {
				t.Errorf("told %q", gt.reported)
			}
		}
	})
}

// TestGuardSystemdHoldsDescriptor checks that PID 1's duplicate descriptor is declared while it exists, and
// that the watchdog is not disarmed until the duplicate is closed.
func TestGuardSystemdHoldsDescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newGuardTest(t)
		gt.systemd = watchdog.Systemd{Is: true}
		gt.guard.watchdog.Keep = func(int) error {
			gt.fake.SetDuplicateHeld(true)
			gt.fake.SetHolders(watchdog.Process{PID: 1, Name: "systemd"}, watchdog.Process{PID: os.Getpid(), Name: "picket"})
			return nil
		}
		gt.guard.watchdog.Drop = func() error {
			gt.fake.SetDuplicateHeld(false)
			gt.fake.SetHolders()
			return nil
		}
		hold := func() {
			t.Helper()
			gt.guard.refreshDeviceFacts(context.Background())
			if err := gt.guard.Hold(true); err != nil {
				t.Fatal(err)
			}
		}
		hold()
		gt.expectDeclared(t, "kept", "held=true")
		if l := gt.guard.LocalStatus(gt.state); !l.Held || l.BoundMS != 20020 {
			t.Errorf("LocalStatus = %+v, want Held and BoundMS 20020", l)
		}
		if open, err := gt.guard.Relax(); open || err != nil || gt.fake.Running() {
			t.Fatalf("Relax while systemd holds a duplicate descriptor = %t, %v; want the watchdog disarmed", open, err)
		}
		gt.expectDeclared(t, "given back", "held=false")
		hold()
		gt.guard.watchdog.Drop = func() error { return errors.New("systemd does not answer") }
		if open, err := gt.guard.Relax(); !open || err == nil || !gt.fake.Running() {
			t.Errorf("the watchdog was disarmed while PID 1 held a duplicate descriptor: open %t, error %v", open, err)
		}
	})
}

// TestGuardFeedFails checks that a single failed write does not change the declaration, but that the watchdog
// is withdrawn after half of its timeout without a successful feed.
func TestGuardFeedFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newGuardTest(t)
		gt.guard.refreshDeviceFacts(context.Background())
		if err := gt.guard.Hold(true); err != nil {
			t.Fatal(err)
		}
		gt.fake.WriteErr = unix.EIO
		if err := gt.guard.Feed(); err == nil {
			t.Fatal("fed")
		}
		gt.expectDeclared(t, "one failure", "5s/6s")
		if err := gt.guard.Feed(); err == nil || gt.guard.LocalStatus(gt.state).Failures != 2 {
			t.Errorf("%v, %+v", err, gt.guard.LocalStatus(gt.state))
		}
		if want := []reason.Code{reason.WatchdogArmed, reason.WatchdogNotFed}; !slices.Equal(gt.reported, want) {
			t.Errorf("told %q, want %q", gt.reported, want)
		}
		gt.guard.clock = func() time.Duration { return bootClock() + 3*time.Second }
		gt.expectDeclared(t, "for long", "none known=true cannot feed the watchdog /dev/watchdog0")
	})
}

// TestGuardReopensWatchdogLeftArmed checks that a watchdog that an earlier process of this boot left armed is
// disarmed when nothing runs on the node, or is fed if it cannot be disarmed. This also works if the Raft log
// is read later. Watchdogs of other processes or boots are left alone.
func TestGuardReopensWatchdogLeftArmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leaveArmed := func(nowayout bool) *guardTest {
			gt := newGuardTest(t)
			gt.fake.Candidate.Nowayout = nowayout
			before := &WatchdogGuard{
				watchdog: Watchdog{Device: watchdog.New(gt.fake, bootClock), Systemd: gt.guard.watchdog.Systemd},
				self:     "node1",
				boot:     "b",
				state:    gt.guard.state,
				report:   gt.guard.report,
				dir:      gt.guard.dir,
				clock:    bootClock,
			}
			if err := before.Hold(true); err != nil {
				t.Fatal(err)
			}
			gt.fake.SimulateProcessExit()
			gt.state.Nodes[0].Watchdog = &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}
			return gt
		}
		gt := leaveArmed(false)
		if open, err := gt.guard.Relax(); open || err != nil || gt.fake.Running() {
			t.Errorf("open %t, %v, %q", open, err, gt.fake.Calls())
		}
		gt = leaveArmed(true)
		if open, err := gt.guard.Relax(); !open || err == nil || !gt.guard.LocalStatus(gt.state).Open || gt.guard.LocalStatus(gt.state).Mode != "free" {
			t.Errorf("nowayout: open %t, %v, %+v", open, err, gt.guard.LocalStatus(gt.state))
		}
		gt = leaveArmed(false)
		gt.state.Revision = 0
		x := gt.state.Nodes
		gt.state.Nodes = nil
		if open, err := gt.guard.Relax(); open || err != nil || gt.guard.consumeDeferredDisarm() {
			t.Errorf("Relax before the Raft log is replayed = %t, %v; want false, nil and no disarm yet", open, err)
		}
		gt.state.Revision, gt.state.Nodes = 9, x
		if !gt.guard.consumeDeferredDisarm() || gt.guard.consumeDeferredDisarm() {
			t.Error("the deferred disarm was not requested exactly once after the Raft log was replayed")
		}
		gt = leaveArmed(false)
		gt.guard.boot = "another"
		if open, err := gt.guard.Relax(); open || err != nil || !gt.fake.Running() {
			t.Errorf("Relax with a marker from another boot = %t, %v; want false, nil and the watchdog still running", open, err)
		}
		gt = leaveArmed(false)
		gt.fake.SetHolders(watchdog.Process{PID: 5, Name: "watchdogd"})
		if open, err := gt.guard.Relax(); open || err != nil || !gt.fake.Running() {
			t.Errorf("Relax while another process holds the watchdog = %t, %v; want false, nil and the watchdog still running", open, err)
		}
	})
}

// TestGuardUsesDrillResult checks that a drill's result applies only to the device that was tested, and is
// scaled for a different timeout.
func TestGuardUsesDrillResult(t *testing.T) {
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
			gt := newGuardTest(t)
			if err := os.WriteFile(filepath.Join(gt.guard.dir, drillResultFile), []byte(c.drill), 0o600); err != nil {
				t.Fatal(err)
			}
			gt.guard.refreshDeviceFacts(context.Background())
			gt.expectDeclared(t, c.drill, c.want)
		}
	})
}

// TestGuardKnownDrivers checks that without a drill, the time until a reset follows from what is known about
// the driver, and that a watchdog with an unknown driver is not accepted as proof.
func TestGuardKnownDrivers(t *testing.T) {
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
				gt := newGuardTest(t)
				gt.fake.Candidate.Identity, gt.fake.Candidate.Driver = c.identity, c.driver
				if err := os.WriteFile(filepath.Join(gt.guard.dir, drillResultFile), []byte(drill), 0o600); err != nil {
					t.Fatal(err)
				}
				gt.guard.refreshDeviceFacts(context.Background())
				want := c.never
				if drill != "" {
					want = c.drilled
				}
				gt.expectDeclared(t, c.identity+" "+drill, want)
			}
		}
	})
}

// TestGuardWatchdogWithUnknownState checks that a watchdog that might not stop when it is closed stays open and
// is fed while nothing runs. The daemon's exit then disarms it if possible, but does not do so once the device
// has been armed again.
func TestGuardWatchdogWithUnknownState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gt := newGuardTest(t)
		gt.fake.Mute, gt.fake.Candidate.Unsure = true, true
		hold := func() {
			t.Helper()
			if err := gt.guard.Hold(true); err != nil {
				t.Fatal(err)
			}
		}
		hold()
		if open, err := gt.guard.Relax(); !open || err == nil || !gt.guard.hasOpenMarker() {
			t.Fatalf("Relax on a watchdog whose state is unknown = %t, %v; want it kept open, with an error and the marker", open, err)
		}
		if err := gt.guard.Feed(); err != nil {
			t.Fatal(err)
		}
		idle := gt.fake.Calls()
		hold()
		if err := gt.guard.Feed(); err != nil {
			t.Fatal(err)
		}
		if got, want := append(idle[len(idle)-1:], gt.fake.Calls()[len(idle):]...), []string{"V", "feed", "feed"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		gt.fake.SimulateProcessExit()
		if !gt.fake.Running() {
			t.Error("the watchdog was disarmed by the exit of a daemon that runs a resource group")
		}
		after := newGuardTest(t)
		after.fake, after.guard.dir, after.guard.watchdog.Device = gt.fake, gt.guard.dir, watchdog.New(gt.fake, bootClock)
		after.state.Nodes[0].Watchdog = &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}
		if open, err := after.guard.Relax(); !open || err == nil {
			t.Errorf("the next daemon did not reopen the armed watchdog, which would reset the machine: open %t, error %v", open, err)
		}
		if err := after.guard.Feed(); err != nil {
			t.Fatal(err)
		}
		if gt.fake.SimulateProcessExit(); gt.fake.Running() {
			t.Error("the watchdog was not disarmed by the exit of a daemon that runs no resource group")
		}
	})
}
