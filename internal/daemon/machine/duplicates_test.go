package machine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// fakeInspector is a duplicateInspector for a machine that runs the resources in running.
type fakeInspector struct {
	running map[ids.Resource]bool
	failing bool // makes every query fail
	queried []ids.Resource
}

func (m *fakeInspector) Running(_ context.Context, c state.ResourceConfig) (bool, error) {
	m.queried = append(m.queried, c.ID)
	if m.failing {
		return false, errors.New("no answer")
	}
	return m.running[c.ID], nil
}
func (*fakeInspector) Process(context.Context, state.ResourceConfig) string { return "process 7" }
func (*fakeInspector) Name(c state.ResourceConfig) string                   { return string(c.ID) }

// duplicatesTest is a fixture for node2 in a cluster in which node1 owns the group web.
type duplicatesTest struct {
	state     state.State
	inspector fakeInspector
	detector  *DuplicateDetector
	events    []string
}

func newDuplicatesTest() *duplicatesTest {
	script := state.ResourceConfig{ID: "script:foo", Script: &state.ScriptResource{Path: "/etc/init.d/foo"}}
	share := state.ResourceConfig{ID: "filesystem:/srv", Filesystem: &state.FilesystemResource{Type: "nfs"}}
	w := &duplicatesTest{inspector: fakeInspector{running: map[ids.Resource]bool{share.ID: true}}}
	w.state.Nodes = []state.Node{{Name: "node1"}, {Name: "node2"}}
	w.state.Config.Groups = []state.GroupConfig{{Name: "web", Nodes: []ids.Node{"node1", "node2"}, Resources: []state.ResourceConfig{share, script}}}
	w.state.Groups = []state.Group{{Name: "web", Epoch: 5, Phase: state.PhaseStarted, Owner: ids.Incarnation{Node: "node1"}}}
	w.detector = newDuplicateDetector(ResourceOptions{
		Self:    "node2",
		State:   func() state.State { return w.state },
		Log:     slog.New(slog.DiscardHandler),
		OnEvent: func(e control.Event) { w.events = append(w.events, e.Text) },
	}, &w.inspector)
	return w
}

// scanFor runs the detector for the duration d, and returns the text of the conditions that it then reports.
func (w *duplicatesTest) scanFor(t *testing.T, d time.Duration) (reported string) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := w.detector.RunChecks(ctx); err != nil {
		t.Fatal(err)
	}
	for _, x := range w.detector.ActiveFindings() {
		reported += x.Text()
	}
	return reported
}

// TestDuplicateIsReported checks that a duplicate on a node other than the owner is reported once, within a
// minute, and that its end is reported too. Resources that may run on several nodes are not checked.
func TestDuplicateIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		if got := w.scanFor(t, time.Minute); got != "" || len(w.inspector.queried) > 2 || slices.Contains(w.inspector.queried, "filesystem:/srv") {
			t.Errorf("without a duplicate: got report %q, queried resources %v", got, w.inspector.queried)
		}
		w.inspector.running["script:foo"] = true
		const want = "script:foo of group web is also running on node2, although node1 is the active node: picket did not start it there (process 7)"
		if got := w.scanFor(t, 55*time.Second); got != want {
			t.Errorf("got %q", got)
		}
		w.inspector.failing = true
		if got := w.scanFor(t, time.Minute); got != want {
			t.Errorf("while the inspector fails: got report %q, want the previous report", got)
		}
		w.inspector.failing, w.inspector.running["script:foo"] = false, false
		if got := w.scanFor(t, 10*time.Second); got != "" {
			t.Errorf("after the duplicate stopped: got report %q, want none", got)
		}
		if len(w.events) != 2 || w.events[0] != want || !strings.Contains(w.events[1], "no longer running on node2") {
			t.Errorf("events: %q", w.events)
		}
	})
}

// TestDuplicateIsReportedAfterReload checks that a new daemon does not wait for a group's batch before it first checks the
// group, and that it still spreads the checks of many groups over several rounds.
func TestDuplicateIsReportedAfterReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		w.inspector.running["script:foo"] = true
		if got := w.scanFor(t, ownerSettleTime+duplicateRoundsToReport*duplicateScanInterval-time.Second); got == "" {
			t.Error("the duplicate was not reported in the first two rounds that could find it")
		}

		const groups = 160
		w = newDuplicatesTest()
		for i := 1; i < groups; i++ {
			gc, g := w.state.Config.Groups[0], w.state.Groups[0]
			gc.Name = ids.Group(fmt.Sprintf("web%03d", i))
			g.Name = gc.Name
			w.state.Config.Groups, w.state.Groups = append(w.state.Config.Groups, gc), append(w.state.Groups, g)
		}
		w.scanFor(t, ownerSettleTime+time.Second)
		if got, want := len(w.inspector.queried), groups/duplicateScanBatches+duplicateFirstChecks; got != want {
			t.Errorf("the first round checked %d of %d groups, want %d", got, groups, want)
		}
	})
}

// TestDuplicateIsReportedAfterPause checks that nothing is checked during maintenance or a stop that hangs, and that the
// group does not wait for its batch afterwards, whichever batch is next.
func TestDuplicateIsReportedAfterPause(t *testing.T) {
	for name, pause := range map[string]func(s *state.State, isPaused bool){
		"maintenance": func(s *state.State, isPaused bool) { s.Nodes[1].Maintenance = isPaused },
		"a stop that hangs": func(s *state.State, isPaused bool) {
			if s.Groups[0].Phase = state.PhaseRevoked; !isPaused {
				s.Groups[0].Phase, s.Groups[0].Epoch = state.PhaseStarted, 6
			}
		},
	} {
		for rounds := range time.Duration(duplicateScanBatches) {
			synctest.Test(t, func(t *testing.T) {
				w := newDuplicatesTest()
				w.scanFor(t, time.Minute)
				pause(&w.state, true)
				w.inspector.running["script:foo"], w.inspector.queried = true, nil
				length := time.Second + rounds*duplicateScanInterval
				if got := w.scanFor(t, length); got != "" || len(w.inspector.queried) > 0 {
					t.Errorf("during %s: got report %q, queried resources %v; want neither", name, got, w.inspector.queried)
				}
				pause(&w.state, false)
				if w.scanFor(t, ownerSettleTime+duplicateRoundsToReport*duplicateScanInterval-time.Second) == "" {
					t.Errorf("after %s of %v, the duplicate was not reported in the first two rounds that could find it", name, length)
				}
			})
		}
	}
}

// TestSuspectedDuplicate checks that a hint from the client check is followed up at once, but only once.
func TestSuspectedDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		w.scanFor(t, 12*time.Second)
		w.inspector.queried = nil
		for range 3 {
			w.detector.NoteProbe("web", true)
			w.scanFor(t, 2*time.Second)
		}
		if n := len(w.inspector.queried); n < duplicateRoundsToReport || n > duplicateRoundsToReport+1 {
			t.Errorf("a lasting suspicion has caused %d checks", n)
		}
		w.inspector.running["script:foo"] = true
		w.detector.NoteProbe("web", false)
		w.detector.NoteProbe("web", true)
		if got := w.scanFor(t, 2*time.Second); got == "" {
			t.Error("a new suspicion has not led to a report")
		}
	})
}

// TestAddressOnNodeOutsideGroup checks that a node on which the group may not run reports its address, and checks nothing else.
func TestAddressOnNodeOutsideGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		gc := &w.state.Config.Groups[0]
		address := state.ResourceConfig{ID: "ip:10.0.0.9", IP: &state.IPResource{Prefix: netip.MustParsePrefix("10.0.0.9/24"), Interface: "eth0"}}
		gc.Nodes, gc.Resources = []ids.Node{"node1"}, append(gc.Resources, address)
		w.inspector.running[address.ID] = true
		w.scanFor(t, time.Minute)
		w.detector.NoteProbe("web", true)
		if got := w.scanFor(t, 2*time.Second); !strings.Contains(got, "clients may reach the wrong node") {
			t.Errorf("got %q", got)
		}
		if got := slices.Compact(w.inspector.queried); len(got) != 1 || got[0] != address.ID {
			t.Errorf("the detector has checked %v", got)
		}
		w.inspector.running[address.ID] = false
		if got := w.scanFor(t, 10*time.Second); got != "" {
			t.Errorf("after the address was removed: got %q", got)
		}
	})
}

// TestNoDuplicateIsReported checks that nothing is queried or reported in the states in which a running
// resource is not a duplicate.
func TestNoDuplicateIsReported(t *testing.T) {
	for name, change := range map[string]func(*state.State){
		"it is ours":          func(s *state.State) { s.Groups[0].Owner.Node = "node2" },
		"it stops":            func(s *state.State) { s.Groups[0].Phase = state.PhaseRevoked },
		"it starts":           func(s *state.State) { s.Groups[0].Phase = state.PhaseGranted },
		"nobody owns it":      func(s *state.State) { s.Groups[0] = state.Group{Name: "web"} },
		"unmanaged":           func(s *state.State) { s.Groups[0].Unmanaged = true },
		"maintenance here":    func(s *state.State) { s.Nodes[1].Maintenance = true },
		"maintenance there":   func(s *state.State) { s.Nodes[0].Maintenance = true },
		"not one of its own":  func(s *state.State) { s.Config.Groups[0].Nodes = []ids.Node{"node1", "node3"} },
		"not in the file now": func(s *state.State) { s.Config.Groups = nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newDuplicatesTest()
			w.inspector.running["script:foo"] = true
			change(&w.state)
			if got := w.scanFor(t, 2*time.Minute); got != "" || len(w.inspector.queried) > 0 {
				t.Errorf("%s: got report %q, queried resources %v; want neither", name, got, w.inspector.queried)
			}
		})
	}
}

// TestDuplicateOfMovingGroup checks that a group that keeps moving is checked only after it has settled, and
// that a duplicate is still known when the group starts on this node.
func TestDuplicateOfMovingGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		w.inspector.running["script:foo"] = true
		for range 10 {
			w.state.Groups = slices.Clone(w.state.Groups)
			w.state.Groups[0].Epoch++
			w.scanFor(t, ownerSettleTime-time.Second)
		}
		if len(w.inspector.queried) > 0 {
			t.Errorf("resources %v were queried while the group was moving", w.inspector.queried)
		}
		w.scanFor(t, time.Minute)
		w.state.Groups = []state.Group{{Name: "web", Epoch: 90, Phase: state.PhaseGranted, Owner: ids.Incarnation{Node: "node2"}}}
		if got := w.scanFor(t, time.Minute); got != "" {
			t.Errorf("while the group starts on this node: got report %q, want none", got)
		}
		if got := w.detector.duplicatesOf("web"); len(got) != 1 || got[0].ID != "script:foo" {
			t.Errorf("duplicatesOf(web) = %v, want only script:foo", got)
		}
	})
}

// TestDuplicateBetweenOwners checks that a duplicate is remembered for as long as its group is between owners,
// however slow the stop or the fence is. It is forgotten when it ends, when the group has started on this node,
// and when an operator takes control.
func TestDuplicateBetweenOwners(t *testing.T) {
	owner := func(n ids.Node) ids.Incarnation { return ids.Incarnation{Node: n} }
	for name, c := range map[string]struct {
		group       state.Group
		maintenance bool
		ends, known bool
	}{
		"the owner stops it":   {group: state.Group{Epoch: 5, Phase: state.PhaseRevoked, Owner: owner("node1")}, known: true},
		"nobody owns it":       {known: true},
		"it is stopped":        {group: state.Group{Stopped: true}, known: true},
		"it starts elsewhere":  {group: state.Group{Epoch: 6, Phase: state.PhaseGranted, Owner: owner("node1")}, known: true},
		"the copy ends":        {ends: true},
		"it has started here":  {group: state.Group{Epoch: 6, Phase: state.PhaseStarted, Owner: owner("node2")}},
		"it is unmanaged":      {group: state.Group{Unmanaged: true}},
		"maintenance is begun": {maintenance: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newDuplicatesTest()
			w.inspector.running["script:foo"] = true
			w.scanFor(t, time.Minute)
			c.group.Name = "web"
			w.state.Groups, w.state.Nodes[1].Maintenance, w.inspector.running["script:foo"] = []state.Group{c.group}, c.maintenance, !c.ends
			w.scanFor(t, time.Minute)
			if got := w.detector.duplicatesOf("web"); (len(got) == 1) != c.known {
				t.Errorf("%s: wrong duplicates to stop before a start on this node: %v", name, got)
			}
		})
	}
}

// TestStopCommands checks that the commands that stop a duplicate can be run as printed, with the last resource
// first. There are no commands if any resource lacks one.
func TestStopCommands(t *testing.T) {
	list := []state.ResourceConfig{
		{IP: &state.IPResource{Prefix: netip.MustParsePrefix("10.0.0.9/24"), Interface: "eth0"}},
		{IP: &state.IPResource{Prefix: netip.MustParsePrefix("fd00::9/64"), Interface: "eth0"}},
		{Filesystem: &state.FilesystemResource{Mount: "/data"}},
		{Script: &state.ScriptResource{Path: "/etc/ha.d/resource.d/app", Args: []string{"blue"}}},
		{Systemd: &state.SystemdResource{Unit: "nginx.service"}},
	}
	const want = "systemctl stop nginx.service; /etc/ha.d/resource.d/app ARGUMENT stop; umount /data; ip address del fd00::9/64 dev eth0; ip address del 10.0.0.9 dev eth0"
	if got := stopCommands(list); got != want {
		t.Errorf("got %q", got)
	}
	if got := stopCommands(append(list, state.ResourceConfig{OCF: &state.OCFResource{}})); got != "" {
		t.Errorf("stopCommands with an OCF resource = %q, want an empty string", got)
	}
}

// TestManuallyStartedGroupIsReported checks that an unmanaged group without an owner is reported while it runs
// on this node.
func TestManuallyStartedGroupIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDuplicatesTest()
		w.state.Groups[0] = state.Group{Name: "web", Unmanaged: true}
		if got := w.scanFor(t, 12*time.Second); got != "" {
			t.Errorf("the unmanaged group is not running: got report %q, want none", got)
		}
		w.inspector.running["script:foo"] = true
		const want = "group web is unmanaged and not assigned to a node, but was started manually on node2"
		if got := w.scanFor(t, 12*time.Second); got != want {
			t.Errorf("the unmanaged group is running: got report %q, want a report of the manual start", got)
		}
		w.state.Groups[0].Unmanaged = false
		if got := w.scanFor(t, time.Second); got != "" {
			t.Errorf("the group is managed again: got report %q, want none", got)
		}
	})
}
