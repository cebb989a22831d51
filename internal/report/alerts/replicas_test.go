package alerts

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestReplicaAlerts checks that an initial synchronization and a brief lag cause no alert. A lasting problem is
// reported once, even across a leader change, and so is its resolution.
func TestReplicaAlerts(t *testing.T) {
	scene := statustest.NewReplicatedScene(t)
	c := scene.State.Config
	c.Alerts = []state.AlertTarget{{ID: "program:/bin/true", Program: &state.AlertProgram{Path: "/bin/true", Timeout: time.Second}}}
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: c})
	var composer compose.Composer
	var now time.Duration
	advance := func(d time.Duration, want ...string) {
		t.Helper()
		var reported []string
		for began := now; now < began+d; now += time.Second {
			st := control.Status{AsOf: time.Time{}.Add(now)}
			for _, c := range scene.Plan.Conditions {
				st.Conditions = append(st.Conditions,
					control.Condition{Code: string(c.Reason.Code), Text: c.Reason.Text(), Subject: c.Subject, Since: time.Time{}.Add(began)})
			}
			snap := NewSnapshot(scene.View, st, nil, 0)
			snap.Now = now
			if cmd, ok := composer.NextAlert(&scene.State, snap); ok {
				scene.Apply(cmd)
				composer.MarkCommitted(cmd)
				for _, i := range cmd.Items {
					reported = append(reported, i.Text)
				}
			}
		}
		if d := cmp.Diff(want, reported); d != "" {
			t.Error(d)
		}
	}
	advance(time.Hour)
	scene.AddNode2ToInSyncSet().RemoveNode2FromInSyncSet()
	advance(20 * time.Second)
	scene.AddNode2ToInSyncSet()
	advance(time.Minute)
	scene.RemoveNode2FromInSyncSet()
	advance(time.Minute, "node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is \"its link is cut\"")
	composer = compose.Composer{}
	advance(time.Minute)
	scene.ReportReplica(statustest.DataResource, state.Copy{Node: "node2", Is: state.CopyFailed, Why: "it does not start"})
	advance(time.Minute)
	scene.AddNode2ToInSyncSet()
	advance(time.Minute, "all replicas of db are in sync again")
}
