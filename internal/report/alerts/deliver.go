package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/alerts/send"
)

// startDeliveries starts the delivery attempts that are due, at most one at a time per target, and does not
// wait for them. others lists the nodes that may relay a message that this node cannot send.
func (r *Notifier) startDeliveries(ctx context.Context, others []ids.Node) {
	s, now := r.State(), r.Clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	pending := map[deliveryKey]bool{}
	queueHead := map[string]*deliveryState{} // by target: the delivery for which later messages must wait
	for i := range s.Alerts.Messages {
		m := &s.Alerts.Messages[i]
		for _, d := range m.Deliveries {
			k, t := deliveryKey{m.ID, d.Target}, s.Config.AlertTarget(d.Target)
			if d.State != state.DeliveryPending || t == nil {
				continue
			}
			pending[k] = true
			w := r.deliveries[k]
			if w == nil {
				w = &deliveryState{startedAt: now, nextAttempt: now}
				// Another leader may be sending the message, or may have sent it.
				if mine := r.proposedInTerm[m.ID] == r.term; !mine {
					w.maybeArrived, w.nextAttempt = true, max(now, r.leaderSince+handoverDelay)
				}
				r.deliveries[k] = w
				// Retry the older message now, so that its backoff does not delay the new one.
				if first := queueHead[d.Target]; first != nil {
					first.nextAttempt = min(first.nextAttempt, w.nextAttempt)
				}
			}
			w.delaysPage = pagesOpenOutage(&s, m, t)
			if first := queueHead[d.Target]; first != nil {
				first.delaysPage = first.delaysPage || w.delaysPage
				continue
			}
			if needsOrderedDelivery(t) && !w.refused && w.outcome == nil {
				queueHead[d.Target] = w
			}
			if r.busy[d.Target] || now < max(w.nextAttempt, r.retryAfter[d.Target]) {
				continue
			}
			l := compose.NewNotification(&s, m, t, r.Self(), r.ID)
			l.Again = w.maybeArrived
			if w.outcome == nil && r.takeSentResolutions(t, l) {
				w.outcome = &state.Alerted{Message: m.ID, Target: t.ID, By: r.Self()}
			}
			if age := time.Since(l.At); w.attempts > 0 || age >= lateAfter {
				l.Late = max(age, time.Second)
				r.composer.ResolveStaleItems(&s, &l)
			}
			l.ApplyHealth(r.composer.Health())
			if t.TracksOpenIncidents() && w.outcome == nil && l.ShouldDefer() {
				continue
			}
			r.busy[d.Target], r.remindAt[d.Target] = true, now+reminderInterval
			go r.attemptDelivery(ctx, k, *t, l, w, others)
		}
	}
	maps.DeleteFunc(r.deliveries, func(k deliveryKey, _ *deliveryState) bool { return !pending[k] })
	r.startReminders(ctx, &s, now)
}

// takeSentResolutions removes the problems of l from r.sentResolved, and reports whether l would only repeat their resolutions. The
// caller must hold r.mu.
func (r *Notifier) takeSentResolutions(t *state.AlertTarget, l compose.Notification) bool {
	isRepeat := len(l.Items) > 0 && !l.Well && !t.TracksOpenIncidents()
	for _, i := range l.ItemStatuses() {
		k := targetProblem{t.ID, i.Key}
		isRepeat = isRepeat && i.Kind == state.AlertResolved && r.sentResolved[k]
		delete(r.sentResolved, k)
	}
	return isRepeat
}

// needsOrderedDelivery reports whether a target must receive its messages in order, except for those that it
// refuses. Otherwise, a resolution that arrives after the next occurrence of the problem would close that
// occurrence. Targets that keep incidents are exempt, because each incident has its own key.
func needsOrderedDelivery(t *state.AlertTarget) bool {
	return t.Webhook != nil && !t.TracksOpenIncidents()
}

// reminderInterval is how often the open incidents are sent to Alertmanager again, which forgets all alerts
// when it restarts.
const reminderInterval = time.Minute

// startReminders resends the open incidents to each Alertmanager target that is due and has no pending
// delivery. It writes nothing to the Raft log. The caller must hold r.mu.
func (r *Notifier) startReminders(ctx context.Context, s *state.State, now time.Duration) {
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		if !t.UsesHookFormat(state.HookAlertmanager) || t.Keepalive != 0 || r.busy[t.ID] || now < max(r.remindAt[t.ID], r.retryAfter[t.ID]) ||
			slices.ContainsFunc(slices.Collect(maps.Keys(r.deliveries)), func(k deliveryKey) bool { return k.target == t.ID }) {
			continue
		}
		r.busy[t.ID], r.remindAt[t.ID] = true, now+reminderInterval
		go func() {
			for _, l := range compose.Reminders(s, t, r.Self(), r.ID, time.Now()) {
				if err := r.sendOnce(ctx, t, l); err != nil {
					r.Log.Info("failed to refresh a firing alert in Alertmanager", "target", state.RedactTargets(t.ID), "err", err)
					break
				}
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.busy, t.ID)
		}()
	}
}

// sendOnce makes one attempt to send a notification, and records any delay that the target requests.
func (r *Notifier) sendOnce(ctx context.Context, t *state.AlertTarget, l compose.Notification) (err error) {
	if defect := r.Defects.Contain(taskSend, func() { err = r.Sender.Send(ctx, t, l) }); defect != nil {
		return defect
	}
	if f := asFailure(err); f.Wait > 0 {
		until := r.Clock() + f.Wait
		r.mu.Lock()
		defer r.mu.Unlock()
		r.retryAfter[t.ID] = until
	}
	return err
}

// asFailure returns the *send.Failure in err. For any other error it assumes that the alert may have arrived.
func asFailure(err error) *send.Failure {
	f := &send.Failure{Maybe: true}
	errors.As(err, &f)
	return f
}

// attemptDelivery makes one delivery attempt and, if the outcome is final, records it in the Raft log. If the
// outcome is already known, it only retries the recording. No other goroutine records an attempt in w while the
// target is busy.
func (r *Notifier) attemptDelivery(ctx context.Context, k deliveryKey, t state.AlertTarget, l compose.Notification, w *deliveryState, others []ids.Node) {
	r.mu.Lock()
	outcome := w.outcome
	r.mu.Unlock()
	var err error
	if outcome == nil {
		var by ids.Node
		if by, err = r.sendOrRelay(ctx, &t, l, w, others); err == nil {
			outcome = &state.Alerted{Message: k.message, Target: k.target, By: by}
		}
	}
	now := r.Clock()
	r.mu.Lock()
	w.attempts++
	if err == nil && w.outcome == nil && l.Late > 0 && r.deliveries[k] == w {
		for _, i := range l.ItemStatuses() {
			if i.Kind == state.AlertResolved {
				r.sentResolved[targetProblem{t.ID, i.Key}] = true
			}
		}
	}
	if err != nil {
		f := asFailure(err)
		w.lastError, w.maybeArrived, w.refused = err.Error(), w.maybeArrived || f.Maybe, f.Refused
		if now-w.startedAt >= giveUpAfter && !slices.ContainsFunc(l.Items, compose.IsPage) {
			outcome = &state.Alerted{Message: k.message, Target: k.target, By: r.Self(), Why: w.lastError}
		}
	}
	w.outcome, w.nextAttempt = outcome, now+retryDelay(w.attempts)
	if w.delaysPage {
		w.nextAttempt = now + pageRetryDelay(&t, w.attempts, err)
	}
	r.mu.Unlock()
	if err != nil {
		r.Log.Warn("failed to send an alert; will retry",
			"code", reason.AlertsFail, "target", state.RedactTargets(k.target), "alert", k.message, "err", err)
	}
	if outcome != nil {
		if err := r.recordOutcome(ctx, *outcome); err != nil {
			r.Log.Info("failed to record the delivery of an alert in the Raft log; will retry", "target", state.RedactTargets(k.target), "alert", k.message, "err", err)
		}
	}
	r.mu.Lock()
	delete(r.busy, k.target)
	r.mu.Unlock()
	cluster.Wake(r.wake)
}

// retryDelay returns the delay that follows the given number of attempts.
func retryDelay(attempts int) time.Duration {
	d := minRetryDelay
	for range attempts - 1 {
		d = min(2*d, maxRetryDelay)
	}
	return d
}

// pageRetryDelay is like retryDelay for the page of an outage, whose last attempt ended with err. An attempt
// that may have succeeded keeps the usual delay if a person would receive every duplicate.
func pageRetryDelay(t *state.AlertTarget, attempts int, err error) time.Duration {
	if mayHaveDuplicated(t, err) {
		return retryDelay(attempts)
	}
	return min(retryDelay(attempts), maxPageRetryDelay)
}

// recordOutcome writes the outcome of a delivery to the Raft log. If this node is no longer the leader, it
// forwards the outcome to the new leader, which would otherwise send the message again. A refusal means that
// the log already has the outcome.
func (r *Notifier) recordOutcome(ctx context.Context, cmd state.Alerted) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	body, err := json.Marshal(cmd)
	if err != nil {
		return err
	}
	for {
		_, leader, err := cluster.CallLeader(ctx, r, r.CallIdempotent, callAlerted, body)
		if leader == r.Self() {
			_, err = r.Propose(ctx, cmd)
		}
		if err == nil || isRefused(err) {
			return nil
		}
		if !bounded.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func isRefused(err error) bool {
	var e *control.Error
	return errors.As(err, &e) && e.Class == control.ClassRefused
}

// reportFailureAfter is how long a delivery may be failing in its first attempt before the status reports the
// target. It allows for one failed send from this node and one from a relaying node.
const reportFailureAfter = 45 * time.Second

// Conditions returns a condition for each target to which alerts cannot be delivered. It returns nil unless
// this node is the leader.
func (r *Notifier) Conditions() []plan.Condition {
	s := r.State()
	if !r.Leads() || len(s.Config.Alerts) == 0 {
		return nil
	}
	failing := map[string]string{}
	r.mu.Lock()
	for _, m := range s.Alerts.Messages { // The newest outcome takes precedence.
		for _, d := range m.Deliveries {
			delete(failing, d.Target)
			if d.HasFailed() && m.ID > r.testedAfter[d.Target] && s.Config.AlertTarget(d.Target) != nil {
				failing[d.Target] = d.Why
			}
		}
	}
	for k, w := range r.deliveries {
		if w.lastError != "" && w.outcome == nil && (w.attempts > 1 || r.Clock()-w.startedAt >= reportFailureAfter) {
			failing[k.target] = w.lastError
		}
	}
	for target, k := range r.keepalives {
		if k.failures >= reportKeepaliveAfter && s.Config.AlertTarget(target) != nil {
			failing[target] = k.Why
		}
	}
	r.mu.Unlock()
	var out []plan.Condition
	for _, t := range slices.Sorted(maps.Keys(failing)) {
		redacted := state.RedactTargets(t)
		out = append(out, plan.Condition{
			Subject: redacted,
			Reason:  reason.New(reason.AlertsFail, "target", redacted, "node", string(r.Self()), "why", failing[t]),
		})
	}
	return out
}

// pagesOpenOutage reports whether message m pages target t about an outage that has not been resolved.
func pagesOpenOutage(s *state.State, m *state.AlertMessage, t *state.AlertTarget) bool {
	return slices.ContainsFunc(m.Items, func(i state.AlertItem) bool { return compose.IsPage(i) && t.Wants(i) && compose.HasOpenTopic(s, i) })
}

// makeRoomInHistory abandons the oldest of the least important messages if the history is full of pending ones. Otherwise, one
// unreachable target would keep new alerts from all the others.
func (r *Notifier) makeRoomInHistory(ctx context.Context, s *state.State) {
	if !s.Alerts.IsFullOfPending() {
		return
	}
	importance := func(m state.AlertMessage) int {
		switch {
		case m.ID == s.Alerts.LastMessageID(): // It may still be on its way to the targets that work.
			return 4
		case pagesOpenOutage(s, &m, &state.AlertTarget{}):
			return 3
		case slices.ContainsFunc(m.Deliveries, func(d state.AlertDelivery) bool { return len(d.Closes) > 0 }):
			return 2
		}
		return 1
	}
	m := slices.MinFunc(s.Alerts.Messages, func(a, b state.AlertMessage) int { return importance(a) - importance(b) })
	for _, d := range m.Deliveries {
		if d.State != state.DeliveryPending {
			continue
		}
		cmd := state.Alerted{Message: m.ID, Target: d.Target, By: r.Self(), Why: "too many alerts are waiting for this target"}
		if _, err := r.proposeOrReportStuck(ctx, cmd); err != nil {
			return // The next poll tries again.
		}
	}
}
