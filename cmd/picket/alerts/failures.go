package alerts

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// callFailures asks the leader why messages wait. The log has only what became of them in the end.
	callFailures = "alerts-failures"
	// failuresTimeout bounds that: the list is of use without it.
	failuresTimeout = 2 * time.Second
)

// deliveryFailure is why a message has not reached a target yet.
type deliveryFailure struct {
	Message uint64 `json:"message"`
	Target  string `json:"target"`
	Why     string `json:"why"`
}

// pendingFailures are those that this node has met since it leads.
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

// failureLookup returns what says why a message was given up, or waits. One that waits behind another has the reason of that.
func (r *Notifier) failureLookup(ctx context.Context, s *state.State) func(message uint64, d state.AlertDelivery) string {
	list := r.pendingFailures()
	hasPending := slices.ContainsFunc(s.Alerts.Messages, func(m state.AlertMessage) bool { return m.Pending() })
	if leader := r.Leader(); hasPending && leader != "" && leader != r.Self() {
		ctx, cancel := context.WithTimeout(ctx, failuresTimeout)
		defer cancel()
		b, _ := r.CallIdempotent(ctx, leader, callFailures, nil) // an older picket does not know the question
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

// decodeFailures reads the leader's answer; nothing where it cannot be read.
func decodeFailures(b []byte) (list []deliveryFailure) {
	if json.Unmarshal(b, &list) != nil {
		return nil
	}
	for i := range list {
		list[i].Why = compose.OneLine(list[i].Why)
	}
	return list
}
