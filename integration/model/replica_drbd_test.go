package model

import (
	"cmp"
	"testing"

	"github.com/picket-ha/picket/integration/model/replica"
)

// TestEveryScheduleOfDRBD checks that a DRBD secondary can fence its primary (rule 28), and that each rule is needed for that.
func TestEveryScheduleOfDRBD(t *testing.T) {
	for _, without := range []replica.Rule{
		"", replica.DisconnectByForce, replica.ReadDiskLast, replica.RequireConfirmation, replica.AskThePrimary, replica.AskWhileConnected,
		replica.ForgetBeforeAttach, replica.ForgetBeforeLeaving, replica.ExcludeBeforeAdjust, replica.ResumeBeforeInclude,
		replica.SuspendWithoutData, replica.StayDetached, replica.ExcludeAlways, replica.WaitBeforeInclude,
	} {
		t.Run(cmp.Or(string(without), "all rules"), func(t *testing.T) {
			r, err := replica.CheckDRBD(without)
			if err != nil {
				t.Fatal(err)
			}
			logSearch(t, r.Stats, r.Schedule)
			if (r.Violation == replica.None) != (without == "") {
				t.Errorf("got: %v", r.Violation)
			}
		})
	}
}
