//go:build integration

package node

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/daemon/watchdogs"
)

// installFakeWatchdogs gives every machine a fake watchdog that outlives its daemon. It returns the watchdogs
// by state directory.
func installFakeWatchdogs(tc *testCluster) map[string]*watchdog.Fake {
	fakes, devices := map[string]*watchdog.Fake{}, map[string]*watchdog.Device{}
	for _, m := range tc.machines {
		fakes[m.paths.StateDir] = watchdog.NewFake(BootClock)
	}
	tc.editOptions = func(o *Options) {
		f := fakes[o.StateDir]
		f.SimulateProcessExit() // Simulate the death of the previous process, which may have left the device open.
		devices[o.StateDir] = watchdog.New(f, BootClock)
		o.Watchdog = &watchdogs.Watchdog{Device: devices[o.StateDir], Systemd: func(context.Context) watchdog.Systemd { return watchdog.Systemd{} }}
	}
	return fakes
}

// clusterFileWithWatchdogs is like clusterFile, but declares a watchdog for every node.
func (tc *testCluster) clusterFileWithWatchdogs(cluster string, groups ...string) string {
	// The timeout equals the lease.
	return strings.ReplaceAll(tc.clusterFile(cluster, groups...), "    fence:\n", "    fence:\n      - watchdog: {timeout: 16s}\n")
}

func countFeeds(f *watchdog.Fake) int {
	n := 0
	for _, c := range f.Calls() {
		if c == "feed" {
			n++
		}
	}
	return n
}

// TestWatchdogLifecycle checks that an owner's watchdog is armed before anything runs and is fed while the
// lease is renewed, also by the successor of a killed daemon. A node without groups must not arm its watchdog,
// and a clean stop must disarm it.
func TestWatchdogLifecycle(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	f := installFakeWatchdogs(tc)
	tc.form("prod")
	tc.apply(tc.clusterFileWithWatchdogs("prod", "web"))
	owner := tc.waitForGroup("web")
	ownerWatchdog := f[owner.paths.StateDir]
	if !ownerWatchdog.Running() {
		t.Fatal("the group runs and the watchdog is not armed")
	}
	for _, m := range tc.machines {
		if m != owner && (f[m.paths.StateDir].Running() || slices.Contains(f[m.paths.StateDir].Calls(), "set 16s")) {
			t.Errorf("%s runs no group, but its watchdog was armed: calls %q", m.name, f[m.paths.StateDir].Calls())
		}
	}
	s := tc.waitForSameState()
	w := s.Node(ids.Node(owner.name)).Watchdog
	if w == nil || w.Device != "/dev/watchdog0" || w.Timeout != 16*time.Second || w.Longest != 33*time.Second ||
		len(w.Doubts) != 0 || w.Held {
		t.Fatalf("declared: %+v", w)
	}
	n := countFeeds(ownerWatchdog)
	eventually(t, waitTimeout, "it is fed by grants", func() bool { return countFeeds(ownerWatchdog) >= n+3 })

	gen := s.Node(ids.Node(owner.name)).Up.Gen
	owner.crash()
	owner.start()
	eventually(t, waitTimeout, "the next daemon holds the watchdog and feeds it", func() bool {
		s := owner.runningNode().replica.State()
		x := s.Node(ids.Node(owner.name))
		return x != nil && x.Up.Gen > gen && owner.runningNode().opt.Watchdog.Device.Status().Feeds > 2
	})
	if c := ownerWatchdog.Calls(); !slices.Contains(c, "unclean") || ownerWatchdog.HasReset() {
		t.Errorf("got HasReset = %t, watchdog calls %q; want an unclean close and no reset", ownerWatchdog.HasReset(), c)
	}
	if got := tc.waitForGroup("web"); got != owner {
		t.Errorf("web moved to %s", got.name)
	}

	if !owner.shutdown() {
		t.Fatal("the active node did not shut down gracefully")
	}
	if c := ownerWatchdog.Calls(); ownerWatchdog.Running() || !slices.Equal(c[len(c)-2:], []string{"V", "close"}) {
		t.Errorf("after a graceful stop: watchdog running = %t, calls %q; want it disarmed with V and close", ownerWatchdog.Running(), c)
	}
	next := tc.waitForGroup("web")
	if next == owner || !f[next.paths.StateDir].Running() {
		t.Errorf("web runs on %s with watchdog armed = %t, want another node with an armed watchdog", next.name, f[next.paths.StateDir].Running())
	}
	reported := false
	if err := next.runningNode().events.Events(timeoutContext(t, waitTimeout), 0, false, func(e control.Event) error {
		reported = reported || e.Code == string(reason.WatchdogArmed) && e.Node == next.name
		return nil
	}); err != nil || !reported {
		t.Errorf("no event reports that the watchdog was armed: error %v", err)
	}
	tc.checkNobodyFenced()
}

// TestWatchdogUnusedUnlessConfigured checks that a daemon does not access any watchdog device unless the
// cluster configuration declares one.
func TestWatchdogUnusedUnlessConfigured(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	f := installFakeWatchdogs(tc)
	for _, x := range f {
		x.Looked = func() { t.Error("a watchdog device was probed although none is configured") }
	}
	tc.bootstrap("prod")
	tc.apply(strings.Replace(tc.clusterFile("prod", "web"), "timing:", "single_node: accepted\ntiming:", 1))
	m := tc.waitForGroup("web")
	if c := f[m.paths.StateDir].Calls(); len(c) != 0 {
		t.Errorf("the unconfigured watchdog received the calls %q", c)
	}
}
