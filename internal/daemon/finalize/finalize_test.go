package finalize

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// upgrade is a cluster of two nodes in the previous format, which n1 leads.
type upgrade struct {
	t      *testing.T
	now    time.Time
	dir    string
	log    *clustertest.Cluster
	timers map[ids.Node]*Timer // of the nodes that run the new version
}

// follower is the cluster as another node than the leader sees it.
type follower struct{ *clustertest.Cluster }

func (follower) Self() ids.Node { return "n2" }
func (follower) Leads() bool    { return false }

func newUpgrade(t *testing.T) *upgrade {
	u := &upgrade{t: t, now: time.Unix(1e9, 0), dir: t.TempDir(), log: &clustertest.Cluster{Name: "n1", Led: "n1"}, timers: map[ids.Node]*Timer{}}
	u.log.SetState(state.State{Format: state.Format - 1, Nodes: []state.Node{{Name: "n1"}, {Name: "n2"}}})
	return u
}

// start restarts a node with the new version or with the old one.
func (u *upgrade) start(name ids.Node, isNew bool) {
	s := u.log.State()
	s.Node(name).Version = "0.4.0"
	delete(u.timers, name)
	if isNew {
		s.Node(name).Version = state.VersionWithFormat("new")
		u.timers[name] = &Timer{Cluster: u.log, File: filepath.Join(u.dir, string(name)), Now: func() time.Time { return u.now }, Log: slog.New(slog.DiscardHandler),
			DueOn: func(n ids.Node) (due time.Time) {
				if other := u.timers[n]; other != nil {
					due = other.Due()
				}
				return due
			}}
		if name == "n2" {
			u.timers[name].Cluster = follower{u.log}
		}
	}
	u.log.SetState(s)
	u.expectAfter(0, false)
}

func (u *upgrade) expectAfter(d time.Duration, finalized bool) {
	u.t.Helper()
	u.now = u.now.Add(d)
	for _, name := range []ids.Node{"n2", "n1"} {
		if timer := u.timers[name]; timer != nil {
			if err := timer.step(u.t.Context()); err != nil {
				u.t.Fatal(err)
			}
		}
	}
	if s := u.log.State(); s.FormatEnabled(state.Format) != finalized {
		u.t.Fatalf("the format is %d, but finalized should be %v", s.Format, finalized)
	}
}

func TestWeekBeginsWithTheLastNodeAndOutlastsRestarts(t *testing.T) {
	u := newUpgrade(t)
	u.start("n1", true)
	u.expectAfter(2*Delay, false)
	u.start("n2", true)
	u.expectAfter(Delay-time.Second, false)
	u.start("n1", true)
	u.start("n2", true)
	u.expectAfter(time.Second, true)
	u.expectAfter(0, true)
	if files, _ := os.ReadDir(u.dir); len(files) > 0 {
		t.Errorf("these files remain: %v", files)
	}
}

func TestDowngradeRestartsTheWeek(t *testing.T) {
	for _, downgraded := range []ids.Node{"n1", "n2"} {
		u := newUpgrade(t)
		u.start("n1", true)
		u.start("n2", true)
		u.start(downgraded, false)
		u.expectAfter(2*Delay, false)
		u.start(downgraded, true)
		u.expectAfter(Delay-time.Second, false)
		u.expectAfter(time.Second, true)
	}
}

func TestUnreachableNodeIsAwaited(t *testing.T) {
	u := newUpgrade(t)
	u.start("n1", true)
	u.start("n2", true)
	n2 := u.timers["n2"]
	delete(u.timers, "n2")
	u.expectAfter(2*Delay, false)
	u.timers["n2"] = n2
	u.expectAfter(0, true)
}

func TestPostponementOnAFollowerDuringTheUpgrade(t *testing.T) {
	u := newUpgrade(t)
	u.start("n2", true)
	if _, err := u.timers["n2"].Postpone(3 * Delay); err != nil {
		t.Fatal(err)
	}
	u.start("n1", true)
	u.start("n2", true)
	u.expectAfter(3*Delay-time.Second, false)
	u.expectAfter(time.Second, true)
}
