package alerts

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

const (
	// callFailures is the RPC method that asks the leader why deliveries are pending. The Raft log records only
	// their final outcomes.
	callFailures = "alerts-failures"
	// failuresTimeout bounds that call. It is short because the list of alerts is useful without the reasons.
	failuresTimeout = 2 * time.Second
)

// deliveryFailure is the latest error of a pending delivery.
type deliveryFailure struct {
	Message uint64 `json:"message"`
	Target  string `json:"target"`
	Why     string `json:"why"`
}

// pendingFailures returns the errors of the pending deliveries that this node has attempted since it became the
// leader.
func (r *Notifier) pendingFailures() (list []deliveryFailure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, w := range r.deliveries {
		if w.lastError != "" && w.outcome == nil {
			list = append(list, deliveryFailure{k.message, k.target, w.lastError})
		}
	}
	return list
}

// deliveryFailureLookup returns a function that gives the reason why a delivery was abandoned or is still pending. A
// delivery that is queued behind another has the reason of that one. On a follower, deliveryFailureLookup queries the
// leader.
func (r *Notifier) deliveryFailureLookup(ctx context.Context, s *state.State) func(message uint64, d state.AlertDelivery) string {
	list := r.pendingFailures()
	hasPending := slices.ContainsFunc(s.Alerts.Messages, func(m state.AlertMessage) bool { return m.Pending() })
	if leader := r.Leader(); hasPending && leader != "" && leader != r.Self() {
		ctx, cancel := context.WithTimeout(ctx, failuresTimeout)
		defer cancel()
		b, _ := r.CallIdempotent(ctx, leader, callFailures, nil) // Without an answer, the reason is left out.
		list = decodeFailures(b)
	}
	return func(message uint64, d state.AlertDelivery) string {
		best := deliveryFailure{Why: d.Why}
		for _, f := range list {
			if d.State == state.DeliveryPending && f.Target == d.Target && f.Message <= message && f.Message > best.Message {
				best = f
			}
		}
		return best.Why
	}
}

// decodeFailures decodes and sanitizes the leader's response. It returns nil if the response is malformed.
func decodeFailures(b []byte) (list []deliveryFailure) {
	if json.Unmarshal(b, &list) != nil {
		return nil
	}
	for i := range list {
		list[i].Why = display.Line(list[i].Why)
	}
	return list
}
