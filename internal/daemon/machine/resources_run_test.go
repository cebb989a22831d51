package machine

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// fakeResource is a resource whose operations return err.
type fakeResource struct {
	description string
	err         error
	// onStop, if not nil, is called during Stop.
	onStop func()
}

func (p *fakeResource) Start(context.Context, ids.Epoch, bool) error { return p.err }
func (p *fakeResource) Stop(context.Context) error {
	if p.onStop != nil {
		p.onStop()
	}
	return p.err
}
func (p *fakeResource) Monitor(context.Context) error { return p.err }
func (p *fakeResource) Describe() string              { return p.description }

// resourcesTest is a fixture for a node whose only group has an address and a file system.
type resourcesTest struct {
	t            *testing.T
	node         *Resources
	events       *events.EventLog
	runner       *resources.Runner
	conf         map[ids.Resource]state.ResourceConfig
	disk         *fakeResource
	log          *strings.Builder
	lastEventSeq uint64
	state        state.State
}

func newResourcesTest(t *testing.T) *resourcesTest {
	s := &resourcesTest{
		t:    t,
		disk: &fakeResource{description: "file system /webdata (/dev/sdb5, ext3)"},
		conf: map[ids.Resource]state.ResourceConfig{},
		log:  &strings.Builder{},
	}
	s.events = events.NewEventLog(100)
	s.node = NewResources(ResourceOptions{
		Self:    "node1",
		State:   func() state.State { return s.state },
		Log:     slog.New(slog.NewTextHandler(s.log, nil)),
		OnEvent: func(e control.Event) { s.events.Append(e) },
	})
	addr := state.ResourceConfig{
		ID: "ip:192.168.60.200",
		IP: &state.IPResource{Prefix: netip.MustParsePrefix("192.168.60.200/24"), Interface: "eth0"},
	}
	disk := state.ResourceConfig{
		ID:         "filesystem:/webdata",
		Filesystem: &state.FilesystemResource{Mount: "/webdata", Device: "/dev/sdb5", Type: "ext3"},
	}
	var specs []resources.Spec
	made := map[*state.ResourceConfig]resources.Resource{
		&addr: &fakeResource{description: "address 192.168.60.200/24 on eth0"},
		&disk: s.disk,
	}
	for c, r := range made {
		s.conf[c.ID], s.node.instances[c.ID] = *c, &instance{config: *c, resource: r}
	}
	for _, c := range []state.ResourceConfig{addr, disk} { // As in haresources, the address comes first.
		specs = append(specs, resources.Spec{ID: c.ID})
	}
	s.runner = resources.NewRunner("web", specs, 10*time.Second, 10*time.Second)
	return s
}

// runRequests runs the given requests, and those that the runner issues in response, until none is left.
func (s *resourcesTest) runRequests(reqs []resources.Request) {
	for len(reqs) > 0 {
		q := reqs[0]
		res := resources.Result{Seq: q.Seq, Group: q.Group, Resource: q.Resource, Op: q.Op}
		if _, err := s.node.RunResource(s.t.Context(), s.conf[q.Resource], q, nil); err != nil {
			res.Err = err.Error()
		}
		reqs = append(reqs[1:], s.runner.HandleResult(0, res)...)
	}
}

var milliseconds = regexp.MustCompile(`\d+ ms`)

// newEventTexts returns the texts of the events since the previous call, with durations replaced by "N ms".
func (s *resourcesTest) newEventTexts() []string {
	var out []string
	err := s.events.Events(s.t.Context(), s.lastEventSeq, false, func(e control.Event) error {
		if e.Kind != "resource" || e.Node != "node1" || e.Group != "web" || e.Code == "" {
			s.t.Errorf("event %+v", e)
		}
		s.lastEventSeq = e.Seq
		out = append(out, milliseconds.ReplaceAllString(e.Text, "N ms"))
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// TestResourceEventsAndLog checks that the address starts before the file system and stops after it, and that
// the events and the log describe each step in the same words. A repeated failure is logged each time, but
// causes only one event.
func TestResourceEventsAndLog(t *testing.T) {
	s := newResourcesTest(t)
	s.runRequests(s.runner.Start(0, 7, false))
	if diff := cmp.Diff([]string{
		"acquiring address 192.168.60.200/24 on eth0", "acquired address 192.168.60.200/24 on eth0 in N ms",
		"acquiring file system /webdata (/dev/sdb5, ext3)", "acquired file system /webdata (/dev/sdb5, ext3) in N ms",
	}, s.newEventTexts()); diff != "" {
		t.Errorf("wrong events for a start: %s", diff)
	}

	s.disk.onStop = func() { s.node.reportProcessesToKill(s.node.instances["filesystem:/webdata"], "bash (pid 7, cwd)") }
	s.disk.err = errors.New("/webdata is still in use: held by bash (pid 7, cwd)")
	s.runRequests(s.runner.Stop(0))
	s.runRequests(s.runner.Tick(time.Second))
	s.runRequests(s.runner.Tick(2 * time.Second))
	failed := []string{
		"releasing file system /webdata (/dev/sdb5, ext3)",
		"the stop of file system /webdata (/dev/sdb5, ext3) is blocked by: bash (pid 7, cwd)",
		"stop of file system /webdata (/dev/sdb5, ext3) failed: " + s.disk.err.Error(),
	}
	if diff := cmp.Diff(failed, s.newEventTexts()); diff != "" {
		t.Errorf("wrong events for a stop that fails three times (the VIP must stay up while the file system cannot be unmounted): %s", diff)
	}
	if n := strings.Count(s.log.String(), "level=WARN"); n != 6 {
		t.Errorf("the log has %d warnings about failures or blocking processes, want 6", n)
	}

	s.disk.err = nil
	s.runRequests(s.runner.Tick(4 * time.Second))
	const inTheWay = "the stop of file system /webdata (/dev/sdb5, ext3) is blocked by: bash (pid 7, cwd)"
	if n := strings.Count(s.log.String(), inTheWay); n != 4 {
		t.Errorf("the log names the blocking process %d times, want 4", n)
	}
	if diff := cmp.Diff([]string{
		"released file system /webdata (/dev/sdb5, ext3) in N ms",
		"releasing address 192.168.60.200/24 on eth0", "released address 192.168.60.200/24 on eth0 in N ms",
	}, s.newEventTexts()); diff != "" {
		t.Errorf("wrong events for a stop: %s", diff)
	}
	if s.runner.Phase() != resources.PhaseStopped {
		t.Errorf("phase %s", s.runner.Phase())
	}
	words := []string{
		`acquiring address .*group=web epoch=7`,
		`acquired address .* in \d+ ms.*group=web`,
		`acquiring file system`,
		`acquired file system`,
		`releasing file system`,
		`stop of file system .* failed`,
		`releasing file system`,
		`released file system`,
		`releasing address`,
		`released address`,
	}
	if !regexp.MustCompile("(?s)" + strings.Join(words, ".*")).MatchString(s.log.String()) {
		t.Errorf("the log does not say %q, in that order:\n%s", words, s.log)
	}
}

// TestFlattenError checks that joined errors are put on one line, and that errors.Is still finds them.
func TestFlattenError(t *testing.T) {
	late, runs := errors.New("stop did not end in time"), errors.New("it has not ended in its time: svcd (pid 115)")
	err := flattenError(errors.Join(late, runs))
	if err.Error() != late.Error()+"; "+runs.Error() || !errors.Is(err, runs) || flattenError(nil) != nil {
		t.Errorf("%q", err)
	}
}

// TestRestoredAddressIsReported checks that restoring an address emits an event for its group, which explains
// how to prevent the removal.
func TestRestoredAddressIsReported(t *testing.T) {
	s := newResourcesTest(t)
	h := s.node.instances["ip:192.168.60.200"]
	restored := kind.Restored{Interface: "eth0", Times: 2, Most: 10, Within: 600e9}
	s.node.reportRestoredAddress(h, restored) // No event is expected before the first start.
	h.lastStart.Store(&resources.Request{Group: "web", Resource: h.config.ID, Epoch: 7})
	s.node.reportRestoredAddress(h, restored)
	const want = "address 192.168.60.200/24 on eth0 was removed by another program"
	got := s.events.All()
	if len(got) != 1 || got[0].Group != "web" || got[0].Code != "RESOURCE_PUT_BACK" ||
		!strings.HasPrefix(got[0].Text, want) || !strings.Contains(got[0].Text, "(2 of at most 10 times within 10m); ") {
		t.Errorf("%+v", got)
	}
}

// TestIsStillOwned checks that a removed resource may be restored only in a group that this node owns and
// picket manages.
func TestIsStillOwned(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*state.State)
		want   bool
	}{
		{"it runs here", func(*state.State) {}, true},
		{"it is being started", func(s *state.State) { s.Groups[0].Phase = state.PhaseGranted }, true},
		{"no such group", func(s *state.State) { s.Groups = nil }, false},
		{"another node's", func(s *state.State) { s.Groups[0].Owner.Node = "node2" }, false},
		{"another epoch", func(s *state.State) { s.Groups[0].Epoch = 8 }, false},
		{"it is revoked", func(s *state.State) { s.Groups[0].Phase = state.PhaseRevoked }, false},
		{"unmanaged", func(s *state.State) { s.Groups[0].Unmanaged = true }, false},
		{"maintenance", func(s *state.State) { s.Nodes[0].Maintenance = true }, false},
	} {
		s := state.State{
			Nodes: []state.Node{{Name: "node1"}},
			Groups: []state.Group{
				{Name: "web", Epoch: 7, Phase: state.PhaseStarted, Owner: ids.Incarnation{Node: "node1"}},
			},
		}
		c.change(&s)
		if got := isStillOwned(s, "node1", resources.Request{Group: "web", Epoch: 7}); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// fakeAgent is a resource that uses its monitor interval.
type fakeAgent struct {
	fakeResource
	interval time.Duration
}

func (a *fakeAgent) SetMonitorInterval(d time.Duration) { a.interval = d }

// TestChangedIntervalKeepsInstance checks that a running agent takes over a new monitor interval, and the old one again.
func TestChangedIntervalKeepsInstance(t *testing.T) {
	s, agent := newResourcesTest(t), &fakeAgent{}
	c := state.ResourceConfig{ID: "ocf:test:data", Monitor: time.Second, OCF: &state.OCFResource{Provider: "test", Agent: "data"}}
	s.node.instances[c.ID] = &instance{config: c, resource: agent}
	for _, c.Monitor = range []time.Duration{2 * time.Second, time.Second} {
		x, err := s.node.acquireInstance(c)
		if err != nil || x.resource != agent || agent.interval != c.Monitor {
			t.Fatalf("for the interval %v: got %+v, %v; want the running agent with that interval", c.Monitor, x, err)
		}
	}
}

// TestPrepareKeepsRunningInstance checks that preparing a resource does not replace a running one with the same
// ID, as it could when a change of the configuration moves the resource to another group.
func TestPrepareKeepsRunningInstance(t *testing.T) {
	s := newResourcesTest(t)
	s.runRequests(s.runner.Start(0, 1, false))
	c := s.conf["filesystem:/webdata"]
	c.Filesystem = &state.FilesystemResource{Mount: "/webdata", Device: "/dev/sdb6", Type: "ext3"}
	s.node.Prepare(t.Context(), c, "node2")
	if s.node.instances[c.ID].resource != s.disk {
		t.Error("Prepare replaced the running resource")
	}
	s.runRequests(s.runner.Stop(0))
	s.node.Prepare(t.Context(), c, "node2")
	if s.node.instances[c.ID].resource == s.disk {
		t.Error("Prepare did not replace the stopped resource")
	}
}
