package state_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// standbyLog is a cluster of three nodes in which n1 runs a PostgreSQL primary that has no standby yet.
type standbyLog struct{ replicationModel }

func newStandbyLog(t *testing.T, format, minStandbys int, source string) *standbyLog {
	l := &standbyLog{replicationModel{t: t}}
	l.run("raise to=" + strconv.Itoa(format) + "; admit n1 member eth0=10.0.0.1; mint a; mint b; admit n2 member eth0=10.0.0.2 tok=a; " +
		"admit n3 member eth0=10.0.0.3 tok=b; up n1 boot=a uuid=1; up n2 boot=a uuid=2; up n3 boot=a uuid=3")
	l.configure(state.ConfigSet{}, minStandbys, source, "n1", "n2", "n3")
	l.run("copy data1 n1 ready origin=x; copy data1 n2 ready; copy data1 n3 ready; grant db n1; started db")
	return l
}

func (l *standbyLog) run(lines string) {
	l.t.Helper()
	for line := range strings.SplitSeq(lines, "; ") {
		if !l.applyLine("%s", line) {
			l.t.Fatalf("%s is refused", line)
		}
	}
}

func (l *standbyLog) configure(set state.ConfigSet, minStandbys int, source string, nodes ...ids.Node) {
	l.t.Helper()
	timing, _ := state.Profile("default")
	set.Base, set.Operator = l.s.Revision, "op"
	set.Config = state.Config{Cluster: "c", Timing: timing, Source: source, Nodes: []state.NodeConfig{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}},
		Groups: []state.GroupConfig{{Name: "db", Nodes: nodes, StartTimeout: time.Minute, StopTimeout: time.Minute, Resources: []state.ResourceConfig{
			{ID: "data1", Copies: state.Promoted, MinStandbys: minStandbys, Other: state.NewOther("postgresql", struct{}{})},
		}}}}
	if !l.apply(set) {
		l.t.Fatal("the configuration is refused")
	}
}

func (l *standbyLog) expect(when string, want int) {
	l.t.Helper()
	if got := l.s.RequiredStandbys(&l.s.Config.Groups[0].Resources[0]); got != want {
		l.t.Errorf("%s, %d standbys are required, want %d", when, got, want)
	}
}

func TestRequiredStandbys(t *testing.T) {
	for stated := range 3 {
		l := newStandbyLog(t, 11, stated, "")
		l.expect("during the first base backup", 0)
		l.run("include data1 n2")
		l.expect("with one standby", 1)
		l.run("include data1 n3; exclude data1 n3; released db; grant db n2; started db; exclude data1 n1")
		l.expect("for a single survivor", max(stated, 1))
		l.run("released db")
		loss, _ := l.s.DataLoss("data1", "n3")
		l.apply(state.ReplicaAccept{Group: "db", Node: "n3", Loss: loss, Operator: "op"})
		l.expect("after accept-loss", stated)
		l.run("grant db n3; started db; include data1 n1; exclude data1 n1")
		l.expect("once a standby has returned", max(stated, 1))
		l.configure(state.ConfigSet{}, 0, "", "n3")
		l.configure(state.ConfigSet{}, stated, "", "n1", "n2", "n3")
		l.expect("after a time with one node", 0)
	}
}

// TestRequiredStandbysAtUpgrade checks that the upgrade enables the default, and neither blocks nor releases a write.
func TestRequiredStandbysAtUpgrade(t *testing.T) {
	for _, c := range []struct {
		source       string
		stated       int
		degraded     bool
		after, later int
	}{
		{after: 1, later: 1},
		{degraded: true, after: 0, later: 1},
		{source: "  min_standbys: 1\n", stated: 1, degraded: true, after: 1, later: 1},
		{source: "  - postgresql: 17/main\n    min_standbys: 0\n"},
		{source: "min_standbys: 0"},
		{source: `{"postgresql": "17/main", "min_standbys": "0"}`},
		{source: "  - postgresql: 17/main\n    # min_standbys: 0\n", after: 1, later: 1},
	} {
		l := newStandbyLog(t, 10, c.stated, c.source)
		if l.run("include data1 n2"); c.degraded {
			l.run("exclude data1 n2")
		}
		l.expect(c.source+" in format 10", c.stated)
		l.configure(state.ConfigSet{ConfirmWithin: state.MinConfirmWithin}, c.stated, c.source+"\n", "n1", "n2", "n3")
		before := *l.s.Group("db")
		l.run("raise to=11")
		l.expect(c.source+" after the upgrade", c.after)
		if g := l.s.Group("db"); g.Epoch != before.Epoch || g.HeldAt != before.HeldAt || g.Phase != state.PhaseStarted {
			t.Errorf("the upgrade has changed the group to %+v", g)
		}
		l.run("include data1 n3")
		l.expect(c.source+" with a standby", c.later)
		l.s.Config = l.s.Confirmation.Previous
		l.expect(c.source+" after a rollback", c.later)
	}
}
