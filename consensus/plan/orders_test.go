package plan

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestEveryOrderHasADeadline checks that each log index in a group either orders the owner to do something within a deadline, or is
// known not to. A new kind of order needs such an index, so it cannot be added without a deadline.
func TestEveryOrderHasADeadline(t *testing.T) {
	notOrders := map[string]string{
		"LastEpoch":   "it belongs to an ownership that has ended",
		"LapseAt":     "it ends by itself after LapseFor",
		"StartedAt":   "it records a report",
		"MonitorSeen": "it counts reports",
	}
	phases := map[string]state.Phase{"Epoch": state.PhaseGranted, "RevokeAt": state.PhaseRevoked}
	for field := range reflect.TypeFor[state.Group]().Fields() {
		if field.Type.Kind() != reflect.Uint64 || notOrders[field.Name] != "" {
			continue
		}
		s, err := scenario.ThreeNodes(state.Format, "group web n1,n2 ip1", "grant web n1", "started web")
		if err != nil {
			t.Fatal(err)
		}
		g := s.Group("web")
		f := Facts{Settled: time.Hour, Orders: []OrderFact{{Group: "web", Age: time.Hour, Idle: time.Hour, Applied: s.Index}}}
		if why := missedDeadline(&s, &f, g); !why.IsZero() {
			t.Fatalf("without an order: %s", why)
		}
		reflect.ValueOf(g).Elem().FieldByIndex(field.Index).SetUint(s.Index + 1)
		if phase, ok := phases[field.Name]; ok {
			g.Phase = phase
		}
		if PendingOrder(&s, g, s.Index) == 0 || !strings.Contains(missedDeadline(&s, &f, g).Text(), "has not carried out") {
			t.Errorf("an owner can ignore Group.%s forever: add it to orders", field.Name)
		}
	}
}
