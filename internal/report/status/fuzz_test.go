package status

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
)

// FuzzEvidence checks that another node's resets are attributed only to that node and recorded only once, and that its failed
// actions cannot fill an explanation.
func FuzzEvidence(f *testing.F) {
	f.Add([]byte(`[{"boot":"b","at":"2026-03-01T03:00:00Z","cause":"STOP_TOO_LONG","why":"{node}"}]`))
	f.Add([]byte(`[{"resource":"script:/a","action":"start","nodes":["node2"],"output":["12:00:00 [1234] failed"]},null]`))
	f.Add([]byte(`{"web":{"node":"node1","code":"NODE_RESET","time":"2026-03-01T03:00:00Z"}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		log, calls := events.NewEventLog(1+len(body)), cluster.CallMux{}
		NewResetEvents(log, calls)
		var counts [2]int
		for i := range counts {
			_, _ = calls[callResets](t.Context(), cluster.Call{From: "node2", Body: body})
			counts[i] = len(log.All())
		}
		if counts[0] != counts[1] {
			t.Errorf("a repeated report raised the number of events from %d to %d", counts[0], counts[1])
		}
		NewRepairs(log, calls)
		_, _ = calls[callRepairs](t.Context(), cluster.Call{From: "node2", Body: body})
		if lines := resetLines(log.All(), "node1", time.Date(2026, 3, 1, 4, 0, 0, 0, time.UTC)); len(lines) > 0 {
			t.Errorf("node2 has reported resets of node1: %+v", lines)
		}
		var actions []control.FailedAction
		if json.Unmarshal(body, &actions) == nil && len(mergeFailedActions(actions)) > maxShownActions {
			t.Errorf("more than %d failed actions are shown", maxShownActions)
		}
	})
}
