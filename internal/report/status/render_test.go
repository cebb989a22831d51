package status

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// fixedSource is a Source with one view, whose state an earlier process applied at the given time unless that is zero.
type fixedSource struct {
	*clustertest.Cluster
	view    core.View
	applied time.Time
}

func (s fixedSource) Known() (state.State, time.Time)         { return s.view.State, s.applied }
func (s fixedSource) View(context.Context) (core.View, error) { return s.view, nil }

// renderLeaderless renders a view on a node that has no leader.
func renderLeaderless(v core.View, applied time.Time) control.Status {
	v.Leading, v.Leader, v.Servers = false, "", nil
	r := newSceneStatus()
	r.Source = fixedSource{&clustertest.Cluster{Name: v.Inc.Node}, v, applied}
	return r.Render(v)
}

// TestFormerLeaderShowsNoDeviceChecks checks that the frozen facts of a former leader are not presented as current.
func TestFormerLeaderShowsNoDeviceChecks(t *testing.T) {
	v := statustest.LeaderView(1)
	if len(v.Facts.Devices) == 0 {
		t.Fatal("the view has no device checks")
	}
	for _, n := range renderLeaderless(v, time.Time{}).Nodes {
		if f := n.Fence[0]; f.AgeMS != -1 || !f.Checked.IsZero() {
			t.Errorf("%s: %+v", n.Name, f)
		}
	}
}

// TestStaleGroupHasAgeOfLog checks that a group is as old as the log entry that it was read from.
func TestStaleGroupHasAgeOfLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := renderLeaderless(statustest.LeaderView(1), time.Now().Add(-time.Minute)).Groups[0]
		if g.Source != control.SourceStale || g.AgeMS != time.Minute.Milliseconds() {
			t.Errorf("got source %s and age %d ms, want SourceStale and one minute", g.Source, g.AgeMS)
		}
	})
}

// TestOwnerWithoutLeader checks that only the boot that owned a group claims to have stopped it.
func TestOwnerWithoutLeader(t *testing.T) {
	v := statustest.LeaderView(1)
	v.Inc, v.Local = v.State.Groups[0].Owner, nil
	for boot, want := range map[ids.Boot]reason.Code{v.Inc.Boot: reason.LeaseLost, "next": reason.OwnerRebooted} {
		v.Inc.Boot = boot
		if g := renderLeaderless(v, time.Time{}).Groups[0]; g.State != "stopped" || g.Reason.Code != string(want) {
			t.Errorf("boot %s: %s, %+v; want %s", boot, g.State, g.Reason, want)
		}
	}
}
