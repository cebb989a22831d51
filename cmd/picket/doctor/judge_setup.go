package doctor

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// checkSafeSetup fails if the cluster works, but its setup puts data at risk or lets a failure go unnoticed.
func (j *checker) checkSafeSetup() {
	s := j.facts.Status
	if s == nil || s.Source != control.SourceLeader {
		j.reportSkipped("the safety of the configuration was not checked, because no leader has answered")
		return
	}
	for _, c := range s.Conditions {
		switch reason.Code(c.Code) {
		case reason.ConfigUnsafe, reason.ConfigOutdated, reason.ResourceUnsafe, reason.NobodyAlerted:
			j.report(c.Subject, Bad, c.Text, c.Action)
		}
	}
	if j.facts.LacksAlertTargets {
		j.reportOKIfNoFindings("the configuration has no unsafe setting, but no alert target, so nobody would be notified of a failure; see docs/how-to/monitoring.md")
	}
	j.reportOKIfNoFindings("the configuration has no unsafe setting")
}
