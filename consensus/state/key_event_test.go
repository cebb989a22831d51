package state_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestKeyRotationNamesItsOperator checks that the audit trail shows who has replaced the heartbeat key.
func TestKeyRotationNamesItsOperator(t *testing.T) {
	s := threeNodes(t, state.Format, "group web n1,n2 ip1")
	entry := state.Entry{Cmd: state.KeyRotate{Step: state.KeyOffer, ID: 2, Sealed: []byte("x"), Operator: "alice(uid 1000)"}}
	next, result := state.Apply(s, s.Index+1, entry)
	if event := state.EventFor(&next, next.Index, entry.Cmd, result); !result.OK() || !strings.Contains(event.Text, "alice(uid 1000)") {
		t.Errorf("the rotation has the result %v and the event %+v", result.Refused, event)
	}
}
