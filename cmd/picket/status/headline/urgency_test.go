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
