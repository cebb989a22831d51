package postgresql

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestStateRecognizesSynchronousReplication checks the one option that the state machine interprets itself.
func TestStateRecognizesSynchronousReplication(t *testing.T) {
	for _, maxLoss := range []int64{0, 1} {
		c := state.ResourceConfig{Copies: state.Promoted, Other: encodeConfig(options{Version: 17, Name: "main", MaxLoss: maxLoss}, declaredSettings{})}
		if got := c.ToleratesLateWrites(); got != (maxLoss == 0) {
			t.Errorf("with max_loss %d, ToleratesLateWrites() = %t", maxLoss, got)
		}
	}
}
