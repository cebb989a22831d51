//go:build integration

package node

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/machine"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
)

// dogs gives every machine of a yard a watchdog that outlives its daemon.
func dogs(y *yard) map[string]*watchdog.Fake {
	fakes, devices := map[string]*watchdog.Fake{}, map[string]*watchdog.Device{}
	for _, b := range y.boxes {
		fakes[b.paths.StateDir] = watchdog.NewFake(BootClock)
	}
	y.tune = func(o *Options) {
		f := fakes[o.StateDir]
		f.Kill() // the process before this one, if it left the device open
		devices[o.StateDir] = watchdog.New(f, BootClock)
		o.Watchdog = &machine.Watchdog{Device: devices[o.StateDir], Systemd: func(context.Context) watchdog.Systemd { return watchdog.Systemd{} }}
	}
	return fakes
}

// watched is a cluster file in which every node has a watchdog.
func (y *yard) watched(cluster string, groups ...string) string {
	return strings.ReplaceAll(y.file(cluster, groups...), "    fence:\n", "    fence:\n      - watchdog: {timeout: 16s}\n") // as long as the lease
}

func feeds(f *watchdog.Fake) int {
	n := 0
	for _, c := range f.Calls() {
		if c == "feed" {
			n++
		}
	}
	return n
}

// TestWatchdogLife: an owner's watchdog is armed before anything runs and fed while its lease is renewed, also by
// the daemon that follows a killed one; a node that owns nothing has none armed; a clean stop disarms it.
func TestWatchdogLife(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	f := dogs(y)
	y.formed("prod")
	y.apply(y.watched("prod", "web"))
	owner := y.runs("web")
	dog := f[owner.paths.StateDir]
	if !dog.Running() {
		t.Fatal("the group runs and the watchdog is not armed")
	}
	for _, b := range y.boxes {
		if b != owner && (f[b.paths.StateDir].Running() || slices.Contains(f[b.paths.StateDir].Calls(), "set 16s")) {
			t.Errorf("%s owns nothing: %q", b.name, f[b.paths.StateDir].Calls())
		}
	}
	s := y.agree()
	w := s.Node(ids.Node(owner.name)).Watchdog
	if w == nil || w.Device != "/dev/watchdog0" || w.Timeout != 16*time.Second || w.Longest != 33*time.Second ||
		len(w.Doubts) != 0 || w.Held {
		t.Fatalf("declared: %+v", w)
	}
	n := feeds(dog)
	eventually(t, patience, "it is fed by grants", func() bool { return feeds(dog) >= n+3 })

	gen := s.Node(ids.Node(owner.name)).Up.Gen
	owner.crash()
	owner.start()
	eventually(t, patience, "the next daemon holds the watchdog and feeds it", func() bool {
		s := owner.running().replica.State()
		x := s.Node(ids.Node(owner.name))
		return x != nil && x.Up.Gen > gen && owner.running().opt.Watchdog.Device.Held().Feeds > 2
	})
	if c := dog.Calls(); !slices.Contains(c, "unclean") || dog.HasReset() {
		t.Errorf("dead %t, calls %q", dog.HasReset(), c)
	}
	if got := y.runs("web"); got != owner {
		t.Errorf("web moved to %s", got.name)
	}

	if !owner.leave() {
		t.Fatal("it did not leave cleanly")
	}
	if c := dog.Calls(); dog.Running() || !slices.Equal(c[len(c)-2:], []string{"V", "close"}) {
		t.Errorf("after a clean stop the watchdog runs %t: %q", dog.Running(), c)
	}
	next := y.runs("web")
	if next == owner || !f[next.paths.StateDir].Running() {
		t.Errorf("web runs on %s, armed %t", next.name, f[next.paths.StateDir].Running())
	}
	told := false
	if err := next.running().events.Events(within(t, patience), 0, false, func(e control.Event) error {
		told = told || e.Code == string(reason.WatchdogArmed) && e.Node == next.name
		return nil
	}); err != nil || !told {
		t.Errorf("the events do not tell that it was armed: %v", err)
	}
	y.nobodyFenced()
}

// TestNoWatchdogUnasked: without a word in the cluster file no daemon looks at a device.
func TestNoWatchdogUnasked(t *testing.T) {
	t.Parallel()
	y := newYard(t, 1)
	f := dogs(y)
	for _, x := range f {
		x.Looked = func() { t.Error("a device was looked at") }
	}
	y.found("prod")
	y.apply(strings.Replace(y.file("prod", "web"), "timing:", "single_node: accepted\ntiming:", 1))
	b := y.runs("web")
	if c := f[b.paths.StateDir].Calls(); len(c) != 0 {
		t.Errorf("the device saw %q", c)
	}
}
