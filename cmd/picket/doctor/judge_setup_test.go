package doctor

import (
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

func TestSafeSetup(t *testing.T) {
	for code, want := range map[reason.Code]Level{
		reason.NobodyAlerted: Bad, reason.ConfigUnsafe: Bad, reason.ConfigOutdated: Bad, reason.ResourceUnsafe: Bad, reason.NodeStandby: OK,
	} {
		j := &checker{facts: Facts{Status: &control.Status{Source: control.SourceLeader, Conditions: []control.Condition{{Code: string(code)}}}}}
		if j.checkSafeSetup(); len(j.findings) != 1 || j.findings[0].Level != want {
			t.Errorf("%s: got %+v, want one finding of level %v", code, j.findings, want)
		}
	}
}
