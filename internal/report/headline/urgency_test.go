package headline

import (
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestUnansweredHealthCheckNeedsNoOperator checks that an inconclusive health check does not ask for action,
// because picket repeats the check and then treats it as failed.
func TestUnansweredHealthCheckNeedsNoOperator(t *testing.T) {
	x := control.Trouble{State: control.TroubleDown, Code: string(reason.MonitorUnsure), Action: "nothing yet"}
	if got := TroubleUrgency(x); got != control.ActWait {
		t.Errorf("act: %s", got)
	}
}

func TestOverdueProblemGetsNoNewDeadline(t *testing.T) {
	p := reason.New(reason.RestartLasts).Problem("")
	p.Overdue = true
	LimitWait(&p, 0)
	got := TroubleUrgency(control.Trouble{State: control.TroubleDown, Problem: &p})
	if got != control.ActNow || p.DeadlineMS != 0 {
		t.Errorf("act: %s, deadline: %d", got, p.DeadlineMS)
	}
}
