package headline

import (
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// A check without an answer is asked again and then counts as failed: nobody is called for it meanwhile.
func TestUnansweredHealthCheckNeedsNoOperator(t *testing.T) {
	x := control.Trouble{State: control.TroubleDown, Code: string(reason.MonitorUnsure), Action: "nothing yet"}
	if got := TroubleUrgency(x); got != control.ActWait {
		t.Errorf("act: %s", got)
	}
}
