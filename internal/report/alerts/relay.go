package alerts

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/alerts/send"
)

const (
	// callRelay is the RPC method that asks another node to send a message. The problem to be reported may be
	// that the leader has lost its own network connection.
	callRelay = "relay-alert"
	// relayTimeout bounds that call. It is longer than one send attempt.
	relayTimeout = 30 * time.Second
)

// relayRequest identifies a message in the Raft log and adds the details that only the leader knows.
type relayRequest struct {
	Message uint64        `json:"message"`
	Target  string        `json:"target"`
	Again   bool          `json:"again,omitempty"`
	Late    time.Duration `json:"late,omitempty"`
	// Over lists the indexes of the notification's items that have been resolved by now.
	Over []int `json:"over,omitempty"`
	// Health is what the leader currently observes.
	Health compose.Health `json:"health,omitzero"`
}

// Responses to callRelay: the message was sent, was certainly not sent, or may have been sent.
const relaySent, relayUnsent, relayUnknown = "sent", "unsent", "unknown"

// sendOrRelay sends a notification from this node. If a mail or webhook has certainly not arrived, and the
// target has neither refused it nor requested a delay, sendOrRelay asks the other nodes in turn to send it. From its
// second attempt, the page of an outage is relayed after any failure except a requested delay. Once such a round may have
// delivered it, the nodes take turns, so that each further attempt causes at most one duplicate.
// by is the node that succeeded, and err describes this node's own latest failure.
func (r *Notifier) sendOrRelay(ctx context.Context, t *state.AlertTarget, l compose.Notification, w *deliveryState,
	others []ids.Node) (by ids.Node, err error) {
	r.mu.Lock()
	before := *w
	r.mu.Unlock()
	turn := before.attempts % (len(others) + 1)
	if before.takesTurns && turn < len(others) {
		by, err = r.relay(ctx, t, l, others[turn:turn+1], &send.Failure{Why: before.lastError, Refused: before.refused}, false)
		if err == nil || asFailure(err).Maybe {
			return by, err
		}
	}
	if err = r.sendOnce(ctx, t, l); err == nil {
		return r.Self(), nil
	}
	own := asFailure(err)
	r.mu.Lock()
	// For an outage, a duplicate is better than nothing. A firewall that drops packets looks like a lost response.
	insists := w.delaysPage && w.attempts > 0 && !w.takesTurns
	w.lastError = err.Error() // Let the status show the error without waiting for the other nodes.
	r.mu.Unlock()
	if own.Wait > 0 || !insists && (t.Program != nil || own.Maybe || own.Refused) {
		return "", err
	}
	by, err = r.relay(ctx, t, l, others, err, insists)
	if insists && err != nil && mayHaveDuplicated(t, err) {
		r.mu.Lock()
		w.takesTurns = true
		r.mu.Unlock()
	}
	return by, err
}

// mayHaveDuplicated reports whether an attempt that ended with err may have shown a person one more copy of a message.
// Targets that keep incidents discard duplicates.
func mayHaveDuplicated(t *state.AlertTarget, err error) bool {
	f := asFailure(err)
	return f.Maybe && !f.Unavailable && !t.TracksOpenIncidents()
}

// relay asks the other nodes in turn to send a notification that this node has failed to send with err. Unless it insists,
// it stops at the first node that may have succeeded.
func (r *Notifier) relay(ctx context.Context, t *state.AlertTarget, l compose.Notification, others []ids.Node, err error,
	insists bool) (ids.Node, error) {
	own := asFailure(err)
	q := relayRequest{Message: l.Number, Target: t.ID, Again: l.Again || own.Maybe, Late: l.Late, Health: l.Health()}
	for n, i := range l.Items {
		if i.Kind == state.AlertResolved {
			q.Over = append(q.Over, n)
		}
	}
	for _, to := range others {
		body, _ := json.Marshal(q)
		switch r.requestRelay(ctx, to, body) {
		case relaySent:
			r.Log.Warn("this node could not send an alert, so another node sent it",
				"code", reason.AlertsFail, "target", state.RedactTargets(t.ID), "by", to, "err", err)
			return to, nil
		case relayUnknown:
			q.Again, err = true, &send.Failure{Why: own.Why, Maybe: true, Unavailable: own.Unavailable, Refused: own.Refused}
			if !insists {
				return "", err
			}
		}
	}
	return "", err
}

func (r *Notifier) requestRelay(ctx context.Context, to ids.Node, body []byte) string {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	b, err := r.Call(ctx, to, callRelay, body)
	switch {
	case cluster.IsRemoteError(err):
		return relayUnsent
	case err != nil:
		return relayUnknown
	}
	return string(b)
}

// handleRelay sends a message from this node's own Raft log on behalf of the leader, and returns the response
// to callRelay.
func (r *Notifier) handleRelay(ctx context.Context, body []byte) string {
	var q relayRequest
	if json.Unmarshal(body, &q) != nil {
		return relayUnsent
	}
	s := r.State()
	t, at := s.Config.AlertTarget(q.Target), slices.IndexFunc(s.Alerts.Messages, func(m state.AlertMessage) bool { return m.ID == q.Message })
	if t == nil || t.RCD != "" || at < 0 {
		return relayUnsent
	}
	l := compose.NewNotification(&s, &s.Alerts.Messages[at], t, r.Self(), r.ID)
	if l.Again, l.Late = q.Again, q.Late; len(q.Over) > 0 {
		l.ResolveItems(&s, func(n int, _ state.AlertItem) bool { return slices.Contains(q.Over, n) })
	}
	l.ApplyHealth(q.Health)
	switch err := r.Sender.Send(ctx, t, l); {
	case err == nil:
		return relaySent
	case asFailure(err).Maybe:
		return relayUnknown
	}
	return relayUnsent
}
