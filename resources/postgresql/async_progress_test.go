package postgresql

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

func TestAsyncProgress(t *testing.T) {
	var tracker asyncTracker
	for _, step := range []struct {
		name                        string
		attached, primary           ids.Epoch
		end                         walMark
		received, completeAt, lacks int64
	}{
		{"behind from the start", 10, 10, walMark{100, 1}, 50, 0, 50},
		{"still before the first mark", 10, 10, walMark{200, 2}, 90, 0, 110},
		{"always lagging", 10, 10, walMark{300, 3}, 150, 1, 150},
		{"caught up", 10, 10, walMark{300, 4}, 300, 4, 0},
		{"idle primary", 10, 10, walMark{300, 5}, 300, 5, 0},
		{"restarted", 10, 10, walMark{400, 6}, 200, 5, 100},
		{"a position in another history", 10, 20, walMark{280, 7}, 300, 5, 100},
		{"attached to the new primary", 20, 20, walMark{500, 8}, 450, 5, 50},
	} {
		tracker = tracker.update(step.attached, state.Position{Offset: step.received}, &primaryInfo{Epoch: step.primary, End: step.end})
		if got := tracker.record; got.CompleteAt != step.completeAt || got.Lacks != step.lacks {
			t.Errorf("%s: got %+v", step.name, got)
		}
	}
}

func TestAsyncReplicaWithoutDataIsReported(t *testing.T) {
	sb, c := standby{dbServer: &dbServer{}}, newStandbyCase(whenDelayed)
	c.view.Founded = true
	for want, after := range []time.Duration{0, asyncStallDelay + 1} {
		if got := sb.asyncConditions(c.view, c.now.Add(after)); len(got) != want {
			t.Errorf("after %v: got %v", after, got)
		}
	}
}
