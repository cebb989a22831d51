//go:build integration

package machine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/deadline/addrfilter"
)

// confinedService is a service in a real cgroup. Its health check always fails.
type confinedService struct {
	resources.Resource
	dir, escape    string
	err, searchErr error
}

func (s confinedService) Confine(context.Context) (string, error) { return s.dir, s.err }
func (s confinedService) Escape(context.Context) (string, error)  { return s.escape, s.searchErr }
func (s confinedService) Monitor(context.Context) error           { return errors.New("no answer") }

var confinedConfig = state.ResourceConfig{ID: `script:/etc/init.d/web "a b"`, MayRunTwice: true, NetworkLife: 3 * time.Second}

// startConfined returns the deadlines of a daemon that has started the service with the given time left.
func startConfined(t *testing.T, stateDir string, s confinedService, left time.Duration) *ServiceDeadlines {
	if err := addrfilter.CheckCgroupSupport(); err != nil {
		t.Skip(err)
	}
	d := NewServiceDeadlines(stateDir, "boot")
	t.Cleanup(func() { d.Close() })
	d.Set(core.SetServiceDeadline{Resource: confinedConfig.ID, At: deadline.Now() + left})
	if err := d.attach(t.Context(), "web", confinedConfig, s, false); err != nil {
		t.Fatal(err)
	}
	return d
}

func filterOf(t *testing.T, s confinedService) *addrfilter.CgroupFilter {
	f, err := addrfilter.AdoptCgroupFilter(s.dir)
	if f == nil {
		t.Fatalf("the cgroup has no filter: %v", err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestServiceDeadlineIsInherited(t *testing.T) {
	dir, s := t.TempDir(), confinedService{dir: testns.Cgroup(t)}
	startConfined(t, dir, s, 0).Close()
	if got := NewServiceDeadlines(dir, "another boot").Inherited(); len(got) > 0 {
		t.Errorf("another boot has inherited %v", got)
	}
	d, at := NewServiceDeadlines(dir, "boot"), deadline.Now()+time.Hour
	defer d.Close()
	if got := d.Inherited(); !slices.Equal(got, []ids.Resource{confinedConfig.ID}) {
		t.Errorf("inherited %v", got)
	}
	d.Set(core.SetServiceDeadline{Resource: confinedConfig.ID, At: at})
	if got := filterOf(t, s).Deadline(); got != at {
		t.Errorf("the deadline is %v, want %v", got, at)
	}
}

// TestInaccessibleFilter checks that a filter which cannot be opened is an outage until a later attempt succeeds.
func TestInaccessibleFilter(t *testing.T) {
	dir, cgroup := t.TempDir(), testns.Cgroup(t)
	s := confinedService{dir: filepath.Join(dir, "cgroup")}
	linkTo := func(target string) {
		os.Remove(s.dir)
		if err := os.Symlink(target, s.dir); err != nil {
			t.Fatal(err)
		}
	}
	linkTo(cgroup)
	startConfined(t, dir, s, 0).Close()
	linkTo(s.dir)
	d, at := NewServiceDeadlines(dir, "boot"), deadline.Now()+time.Hour
	defer d.Close()
	d.Set(core.SetServiceDeadline{Resource: confinedConfig.ID, At: at})
	addresses := NewAddressDeadlines(dir, "boot", nil, nil)
	st := state.State{Groups: []state.Group{{Name: "web", Owner: ids.Incarnation{Node: "node1"}, Held: []state.ResourceConfig{confinedConfig}}}}
	if got := InaccessibleFilters(st, "node1", addresses, d); len(got) != 1 || got[0].Subject != "web" {
		t.Errorf("got %v, want an outage of web", got)
	}
	linkTo(cgroup)
	d.Run(t.Context())
	if got := InaccessibleFilters(st, "node1", addresses, d); len(got) > 0 || filterOf(t, s).Deadline() != at {
		t.Errorf("after the adoption: %v, and the deadline is %v, want %v", got, filterOf(t, s).Deadline(), at)
	}
}

func TestFailingSearchEndsCoverage(t *testing.T) {
	s := confinedService{dir: testns.Cgroup(t), searchErr: os.ErrPermission}
	d := startConfined(t, t.TempDir(), s, time.Hour)
	check := func() resources.Coverage {
		d.byID[confinedConfig.ID].checkedAt = time.Time{}
		return d.checkCoverage(t.Context(), confinedConfig, s)
	}
	for i := 1; i <= maxFailedSearches; i++ {
		if got, isLast := check(), i == maxFailedSearches; got.Checked != isLast || (got.Gap != "") != isLast {
			t.Errorf("failure %d: %+v", i, got)
		}
	}
	s.searchErr = nil
	if got := check(); !got.Checked || got.Gap != "" {
		t.Errorf("after a successful search: %+v", got)
	}
}

func TestLiftServiceDeadline(t *testing.T) {
	for _, c := range []struct {
		name                  string
		left                  time.Duration
		isRemoved, wantLifted bool
	}{
		{"a planned stop delivers the last data", time.Hour, true, true},
		{"the sockets of a silenced service stay silent", 0, true, false},
		{"a cgroup that remains can be used by a standby", 0, false, true},
	} {
		s := confinedService{dir: testns.Cgroup(t)}
		d, f := startConfined(t, t.TempDir(), s, c.left), filterOf(t, s)
		if c.isRemoved {
			os.Remove(s.dir)
		}
		d.Set(core.SetServiceDeadline{Resource: confinedConfig.ID, Lift: true})
		if (f.Deadline() == addrfilter.Never) != c.wantLifted {
			t.Errorf("%s: the deadline is %v", c.name, f.Deadline())
		}
		if d.attach(t.Context(), "web", confinedConfig, s, false) == nil {
			t.Errorf("%s: an abandoned start continues without a deadline", c.name)
		}
	}
}

func TestServiceCoverage(t *testing.T) {
	const lost = "lost the packet filter"
	for want, s := range map[string]confinedService{"": {}, "a container": {escape: "a container"}, "no cgroup": {err: errors.New("no cgroup")}, lost: {}} {
		s.dir = testns.Cgroup(t)
		d := startConfined(t, t.TempDir(), s, time.Hour)
		if want == lost {
			os.Remove(s.dir)
		}
		if got := d.checkCoverage(t.Context(), confinedConfig, s); !got.Checked || !strings.Contains(got.Gap, want) || (got.Gap == "") != (want == "") {
			t.Errorf("got %+v, want the gap %q", got, want)
		}
	}
}

func TestSilencedServiceDoesNotFailItsCheck(t *testing.T) {
	for left, wantCounted := range map[time.Duration]bool{0: false, time.Hour: true} {
		s := confinedService{dir: testns.Cgroup(t)}
		deadlines := startConfined(t, t.TempDir(), s, left)
		st := state.State{Groups: []state.Group{{Name: "web", Held: []state.ResourceConfig{confinedConfig}}}}
		r := &Resources{Inspector: NewInspector(ResourceOptions{ServiceDeadlines: deadlines, State: func() state.State { return st }})}
		for _, isInherited := range []bool{false, true} {
			if isInherited {
				deadlines.byID[confinedConfig.ID].group = ""
			}
			_, err := r.monitor(t.Context(), &instance{config: confinedConfig, resource: s}, resources.Request{Group: "web"})
			if err == nil || errors.Is(err, resources.ErrNotAsked) == wantCounted {
				t.Errorf("with %v left (inherited: %t): %v", left, isInherited, err)
			}
		}
	}
}

// TestStartWithoutFilter checks that only a service that needs its deadline fails to start without one.
func TestStartWithoutFilter(t *testing.T) {
	for _, required := range []bool{false, true} {
		d := NewServiceDeadlines(t.TempDir(), "boot")
		d.Set(core.SetServiceDeadline{Resource: confinedConfig.ID, At: deadline.Now() + time.Hour})
		err := d.attach(t.Context(), "web", confinedConfig, confinedService{err: errors.New("no cgroup")}, required)
		if (err != nil) != required {
			t.Errorf("required: %t, but the start gives %v", required, err)
		}
	}
}
