package send

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

func TestHookMarksRiskySteps(t *testing.T) {
	remedy := reason.Remedy{reason.Do("wait"), reason.Run("or run", "wipe").Risky()}
	m := state.AlertMessage{Items: []state.AlertItem{{Kind: state.AlertProblem, Severity: reason.Critical, Parts: &state.AlertParts{Remedy: remedy}}}}
	h := newHook(compose.NewNotification(&state.State{}, &m, &state.AlertTarget{}, "n1", "u"), "")
	if len(h.Items) != 1 || !slices.Equal(h.Items[0].Remedy, remedy) {
		t.Errorf("got %+v", h.Items)
	}
}
