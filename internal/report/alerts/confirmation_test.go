package alerts

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestConfirmationAlerts checks that a pending confirmation is reported only after half of its time, and that the
// rollback is reported once, even if the unconfirmed configuration had removed the alert targets.
func TestConfirmationAlerts(t *testing.T) {
	scene := statustest.NewReplicatedScene(t)
	without, with := scene.State.Config, scene.State.Config
	with.Alerts = []state.AlertTarget{{ID: "program:/bin/true", Program: &state.AlertProgram{Path: "/bin/true", Timeout: time.Second}}}
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: with})
	var composer compose.Composer
	var now time.Duration
	wantAlerts := func(want ...reason.Code) {
		t.Helper()
		var got []reason.Code
		for end := now + time.Minute; now < end; now += time.Second {
			st := control.Status{PendingConfirmation: status.RenderConfirmation(&scene.State, plan.Facts{})}
			if p := st.PendingConfirmation; p != nil {
				st.Conditions = []control.Condition{{Code: p.Code, Text: p.Text}}
			}
			snap := NewSnapshot(scene.View, st, nil, scene.State.Index)
			snap.Now = now
			if cmd, ok := composer.NextAlert(&scene.State, snap); ok {
				scene.Apply(cmd)
				composer.MarkCommitted(cmd)
				for _, i := range cmd.Items {
					got = append(got, i.Code)
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("alerts = %v, want %v", got, want)
		}
	}
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: with, ConfirmWithin: time.Hour})
	wantAlerts()
	scene.Apply(state.ConfigWait{Revision: scene.State.Revision, Elapsed: 30 * time.Minute})
	wantAlerts(reason.ConfigUnconfirmed)
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: without, ConfirmWithin: time.Hour})
	scene.Apply(state.ConfigRollback{Revision: scene.State.Revision, Elapsed: time.Hour})
	wantAlerts(reason.ConfigRolledBack)
}
