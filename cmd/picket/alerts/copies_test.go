package alerts

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/statustest"
	"github.com/picket-ha/picket/consensus/state"
)

// A first copy and a moment's lag tell nobody. What lasts is told once, also by a new leader, and so is its end.
func TestCopiesAreTold(t *testing.T) {
	scene := statustest.NewReplicatedScene(t)
	c := scene.State.Config
	c.Alerts = []state.AlertTarget{{ID: "program:/bin/true", Program: &state.AlertProgram{Path: "/bin/true", Timeout: time.Second}}}
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: c})
	var composer compose.Composer
	var now time.Duration
	lasts := func(d time.Duration, want ...string) {
		t.Helper()
		var told []string
		for began := now; now < began+d; now += time.Second {
			st := control.Status{AsOf: time.Time{}.Add(now)}
			for _, c := range scene.Plan.Conditions {
				st.Conditions = append(st.Conditions,
					control.Condition{Code: string(c.Reason.Code), Text: c.Reason.Text(), Subject: c.Subject, Since: time.Time{}.Add(began)})
			}
			look := snapshotOf(scene.View, st, nil, 0)
			look.Now = now
			if cmd, ok := composer.Next(&scene.State, look); ok {
				scene.Apply(cmd)
				composer.Told(cmd)
				for _, i := range cmd.Items {
					told = append(told, i.Text)
				}
			}
		}
		if d := cmp.Diff(want, told); d != "" {
			t.Error(d)
		}
	}
	lasts(time.Hour)
	scene.CatchUp().FallBehind()
	lasts(20 * time.Second)
	scene.CatchUp()
	lasts(time.Minute)
	scene.FallBehind()
	lasts(time.Minute, "node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is \"its link is cut\"")
	composer = compose.Composer{}
	lasts(time.Minute)
	scene.ReportReplica(statustest.DataResource, state.Copy{Node: "node2", Is: state.CopyFailed, Why: "it does not start"})
	lasts(time.Minute)
	scene.CatchUp()
	lasts(time.Minute, "all replicas of db are in sync again")
}
