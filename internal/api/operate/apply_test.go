package operate

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestSameTimeouts checks that changed timeouts are detected, so that the same text is applied again if the
// agents on the nodes require different ones.
func TestSameTimeouts(t *testing.T) {
	conf := func(group, res time.Duration) state.Config {
		return state.Config{
			Groups: []state.GroupConfig{{StopTimeout: group, Resources: []state.ResourceConfig{{StopTimeout: res}}}},
		}
	}
	if !sameTimeouts(conf(1, 2), conf(1, 2)) || sameTimeouts(conf(1, 2), conf(1, 3)) || sameTimeouts(conf(1, 2), conf(2, 2)) {
		t.Error("sameTimeouts does not distinguish equal timeouts from different ones")
	}
}

// TestCheckNoSecondInstance checks that a configuration is refused, with the reason, if it would start a second
// instance of a running group.
func TestCheckNoSecondInstance(t *testing.T) {
	grant := func(n ids.Node) plan.Forecast {
		return plan.Forecast{
			Steps: []plan.Step{{Kind: plan.StepGrant, Group: "db", Node: n}},
			Groups: []plan.GroupView{{
				Name:  "db",
				Nodes: []plan.Verdict{{Node: "node2", Is: "excluded", Reason: reason.New(reason.NodeStandby, "node", "node2")}},
			}},
		}
	}
	for at, want := range map[ids.Node]string{
		"node1": "group db is already running on node2, but picket would start it on node1: node2 is on standby; fix that first, stop the group there, or add --force to apply the file anyway",
		"node2": "",
	} {
		got := ""
		if err := checkNoSecondInstance(grant(at), map[ids.Group]ids.Node{"db": "node2"}); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("group granted to %s: got error %q, want %q", at, got, want)
		}
	}
	if err := checkNoSecondInstance(grant("node1"), nil); err != nil {
		t.Errorf("a group that is not running anywhere was refused: %v", err)
	}
}

// TestCheckAgainstCluster checks the errors that only a running cluster can detect.
func TestCheckAgainstCluster(t *testing.T) {
	r := &Operations{Options: Options{Name: "prod"}}
	refused := func(err error, want string) {
		t.Helper()
		var e *control.Error
		if !errors.As(err, &e) || e.ExitCode() != control.ExitRefused || !strings.Contains(e.Text, want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	s := state.State{
		Format: state.Format,
		Nodes: []state.Node{{Name: "node1", Links: []state.LinkAddr{{Interface: "eth0", Addr: "192.168.60.11"}}},
			{
				Name:  "node2",
				Links: []state.LinkAddr{{Interface: "eth0", Addr: "192.168.60.12"}, {Interface: "eth1", Addr: "10.10.10.12"}},
			}},
	}
	at := func(a string) state.Config {
		return state.Config{
			Cluster: "prod",
			Groups: []state.GroupConfig{
				{
					Name:      "web",
					Resources: []state.ResourceConfig{{ID: "ip:x", IP: &state.IPResource{Prefix: netip.MustParsePrefix(a)}}},
				},
			},
		}
	}
	if err := r.checkAgainstCluster(at("192.168.60.200/24"), s); err != nil {
		t.Error(err)
	}
	refused(r.checkAgainstCluster(at("10.10.10.12/24"), s), "group web: 10.10.10.12 is the address of node node2")
	refused(r.checkAgainstCluster(state.Config{Cluster: "test"}, s), `the file is for cluster "test"`)
}

// TestRollbackToTemplateSyntax checks that a revision with template syntax, which older versions accepted, passes
// validation in a rollback. The revision names another cluster, so that the next check ends the operation.
func TestRollbackToTemplateSyntax(t *testing.T) {
	const source = "cluster: test\nnodes: [n1]\nalerts: [{program: /bin/notify, params: {format: '{{host}}'}}]\n"
	s := state.State{Format: state.Format, Revision: 7, History: []state.Revision{{Revision: 5, Source: source}, {Revision: 7}}}
	c := &clustertest.Cluster{Name: "n1", Led: "n1"}
	c.SetState(s)
	r := &Operations{Options: Options{Name: "prod", Cluster: c}}
	_, err := runRollback(t.Context(), r, control.Operation{Kind: Rollback, Target: 5})
	wantRefused(t, err, `the file is for cluster "test"`)
	_, err = runApply(t.Context(), r, control.Operation{Kind: Apply, Text: strings.Replace(source, "host", "node", 1)})
	if control.ExitCode(err) != control.ExitUsage {
		t.Errorf("a new line with template syntax: got %v, want a usage error", err)
	}
}

// TestApplyWithoutForecast checks that a configuration with a group that is already running is refused if the
// leader cannot predict where the group would start, unless the operator forces it.
func TestApplyWithoutForecast(t *testing.T) {
	p, err := state.Profile("default")
	if err != nil {
		t.Fatal(err)
	}
	s, _ := state.Apply(state.State{Format: state.Format}, 1, state.Entry{Cmd: state.NodeAdmit{
		Name: "n1", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}},
	}})
	cmd := state.ConfigSet{Config: state.Config{Cluster: "prod", Timing: p, Nodes: []state.NodeConfig{{Name: "n1"}}}}
	r := &Operations{Options: Options{View: func(context.Context) (core.View, error) { return core.View{}, nil }}}
	running := examine.Examination{Running: map[ids.Group]ids.Node{"db": "n1"}}
	if err := r.forecastApply(t.Context(), s, cmd, examine.Examination{}, false, &control.Answer{}); err != nil {
		t.Errorf("with nothing running: %v", err)
	}
	if err := r.forecastApply(t.Context(), s, cmd, running, true, &control.Answer{}); err != nil {
		t.Errorf("with --force: %v", err)
	}
	err = r.forecastApply(t.Context(), s, cmd, running, false, &control.Answer{})
	if !cluster.IsNoLeader(err) {
		t.Errorf("during a change of the leader: got %v, want the error that makes the command wait for a leader", err)
	}
	r.View = func(context.Context) (core.View, error) { return core.View{Facts: plan.Facts{Self: "n1"}}, nil }
	timedOut, cancel := context.WithCancel(t.Context())
	cancel()
	wantRefused(t, r.forecastApply(timedOut, s, cmd, running, false, &control.Answer{}), "db is already running on n1")
}

func TestNewDelayInMaintenanceMode(t *testing.T) {
	withDelay := func(d time.Duration, inMaintenance bool) *state.State {
		return &state.State{
			Nodes:  []state.Node{{Name: "far", Maintenance: inMaintenance}},
			Config: state.Config{Groups: []state.GroupConfig{{Name: "db", Async: []state.AsyncNode{{Node: "far", Delay: d}}}}},
		}
	}
	for _, c := range []struct {
		delay                          time.Duration
		inMaintenance, unmanaged, warn bool
	}{
		{2 * time.Hour, false, false, false},
		{2 * time.Hour, true, false, true},
		{2 * time.Hour, false, true, true},
		{time.Hour, true, true, false},
	} {
		notes := postponedDelayNotes(withDelay(time.Hour, c.inMaintenance), withDelay(c.delay, c.inMaintenance), &state.Group{Name: "db", Unmanaged: c.unmanaged})
		if (len(notes) == 1) != c.warn {
			t.Errorf("%+v gives the notes %q", c, notes)
		}
	}
}
