package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/fencing/watchdog"
)

// TestJudgeWatchdog introduces one watchdog fault at a time. It checks that the fault is reported with a
// remedy, and that no other problem is reported.
func TestJudgeWatchdog(t *testing.T) {
	for _, c := range []struct {
		name   string
		breaks func(*Facts)
		want   string
		text   string
		remedy string
	}{
		{"busy", func(f *Facts) {
			f.Daemon.Watchdog.Error = "/dev/watchdog0 is held by process 412 (watchdogd): stop it (only one program can feed a watchdog)"
		}, "watchdog bad /dev/watchdog0", "cannot start any group, because its watchdog cannot be used: /dev/watchdog0 is held by process 412 (watchdogd): stop it", "journalctl"},
		{"no way out told", func(f *Facts) { f.Daemon.Watchdog.Error = "it broke" }, "watchdog bad /dev/watchdog0", "it broke", "journalctl"},
		{"starving", func(f *Facts) { f.Daemon.Watchdog.FedMS = 3000 }, "watchdog bad /dev/watchdog0", "was last fed 3s ago and resets this machine 5s after", "picket status"},
		{"another timeout", func(f *Facts) { f.Daemon.Watchdog.AskedMS = 10000 }, "watchdog warn /dev/watchdog0", "a timeout of 5s instead of the requested 10s", "next lease renewal"},
		{"failed writes", func(f *Facts) { f.Daemon.Watchdog.Failures = 2 }, "watchdog warn /dev/watchdog0", "2 writes", "dmesg"},
		{"nowayout", func(f *Facts) { f.Daemon.Watchdog.Nowayout = true }, "watchdog warn /dev/watchdog0", "stopping the daemon resets this machine", "nowayout=0"},
		{"none", func(f *Facts) {
			f.Daemon.Watchdog.Configured, f.Daemon.Watchdog.Wanted, f.Daemon.Watchdog.Open = false, false, false
		}, "watchdog warn ", "blocked until an operator confirms that it is off (available on this machine: /dev/watchdog0 (iTCO_wdt))", "- watchdog: {}"},
		{"off", func(f *Facts) {
			f.Daemon.Watchdog.Wanted, f.Daemon.Watchdog.Open, f.Watchdog.Name = false, false, "off"
		}, "watchdog bad ", "watchdog: off", "watchdog: auto"},
		{"soft", func(f *Facts) { f.Daemon.Watchdog.Doubts = []string{"WATCHDOG_SOFT"} }, "watchdog-evidence warn /dev/watchdog0", "softdog", "load the driver for a hardware watchdog"},
		{"virtual", func(f *Facts) {
			f.Daemon.Watchdog.Doubts, f.Watchdog.Virtual = []string{"WATCHDOG_VIRTUAL"}, "the processor reports a hypervisor"
		}, "watchdog-evidence warn /dev/watchdog0", "the processor reports a hypervisor", "uses the hypervisor"},
		{"closes", func(f *Facts) { f.Daemon.Watchdog.Doubts = []string{"WATCHDOG_CLOSES"} }, "watchdog-evidence warn /dev/watchdog0", "even if the daemon is killed", "nowayout=1"},
		{"systemd", func(f *Facts) {
			f.Daemon.Watchdog.Doubts = []string{"WATCHDOG_SYSTEMD"}
			f.Watchdog.Systemd = watchdog.Systemd{Is: true, On: []string{"RebootWatchdogSec=10min"}}
		}, "watchdog-evidence warn /dev/watchdog0", "RebootWatchdogSec=10min", "daemon-reexec"},
		{"a driver that nobody has read", func(f *Facts) {
			f.Daemon.Watchdog.Doubts, f.Daemon.Watchdog.MeasuredMS = []string{"WATCHDOG_UNVERIFIED"}, 0
			f.Watchdog.Devices = []watchdog.Candidate{{Path: "/dev/watchdog0", Identity: "Fancy"}}
		}, "watchdog-evidence warn /dev/watchdog0", "its driver is not recognized", "fence drill"},
		{"unverified", func(f *Facts) { f.Daemon.Watchdog.Doubts = []string{"WATCHDOG_UNVERIFIED"} }, "watchdog-evidence warn /dev/watchdog0", "did not accept", "timing profile"},
		{"stops on reboot", func(f *Facts) { f.Watchdog.MayStopOnReboot, f.Watchdog.HaltsOnPanic = true, true },
			"watchdog-evidence bad /dev/watchdog0", "forced reboot", "watchdog.stop_on_reboot=0"},
		{"pauses on panic", func(f *Facts) {
			f.Watchdog.HaltsOnPanic, f.Watchdog.Devices = true, []watchdog.Candidate{{Path: "/dev/watchdog0", Identity: "IPMI"}}
		}, "watchdog-evidence bad /dev/watchdog0", "kernel panic", "kernel.panic = 5"},
		{"never drilled", func(f *Facts) { f.Daemon.Watchdog.MeasuredMS = 0 }, "watchdog-evidence bad /dev/watchdog0", "only its driver claims that it resets this machine within 6s", "picket fence drill --watchdog node1"},
	} {
		f := healthyFacts()
		c.breaks(&f)
		found := false
		for _, x := range EvaluateFacts(f) {
			got := fmt.Sprintf("%s %s %s", x.Check, x.Level, x.Subject)
			switch {
			case got == c.want && strings.Contains(x.Text, c.text) && strings.Contains(x.Mend, c.remedy):
				found = true
			case x.Level == Bad || x.Level == Warn:
				t.Errorf("%s: unexpected additional finding: %+v", c.name, x)
			}
		}
		if !found {
			t.Errorf("%s: want %q with %q and %q, got %+v", c.name, c.want, c.text, c.remedy, EvaluateFacts(f))
		}
	}
}

// TestWatchdogDescriptions checks the text of the findings for a watchdog that is healthy, disarmed, held by
// another process or not needed.
func TestWatchdogDescriptions(t *testing.T) {
	findingText := func(f Facts, check string) string {
		i := slices.IndexFunc(EvaluateFacts(f), func(x Finding) bool { return x.Check == check })
		return string(EvaluateFacts(f)[i].Level) + " " + EvaluateFacts(f)[i].Text
	}
	f := healthyFacts()
	if got, want := findingText(f, "watchdog"), "ok /dev/watchdog0: timeout 5s, timeout verified, fed only on lease renewal, last fed 400ms ago; available on this machine: /dev/watchdog0 (iTCO_wdt)"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got := findingText(f, "watchdog-evidence"); !strings.Contains(got, "after 5.1s") || !strings.Contains(got, "14.014s after the last lease") {
		t.Error(got)
	}
	f.Daemon.Watchdog.Open = false
	if got := findingText(f, "watchdog"); !strings.Contains(got, "disarmed while this node runs no groups") {
		t.Error(got)
	}
	f.Daemon = nil
	f.Watchdog.Devices[0].Holders[0] = watchdog.Process{PID: 1, Name: "systemd"}
	if got := findingText(f, "watchdog"); !strings.HasPrefix(got, "skipped") || !strings.Contains(got, "in use by process 1 (systemd)") {
		t.Error(got)
	}
	f = healthyFacts()
	f.Fence[0].Owns, f.Daemon.Watchdog.Wanted, f.Daemon.Watchdog.Open = false, false, false
	if got := findingText(f, "watchdog"); !strings.HasPrefix(got, "ok this node needs no watchdog, because no group can run") {
		t.Error(got)
	}
}
