package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/alerts/send"
	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// deliver starts what has to be sent now, one message at a time for each target. It does not wait for them.
// others are the nodes that may send what this one cannot.
func (r *Notifier) deliver(ctx context.Context, others []ids.Node) {
	s, now := r.State(), r.Clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	waits := map[delivery]bool{}
	ahead := map[string]*deliveryState{} // by target: the message that the others wait for
	for i := range s.Alerts.Messages {
		m := &s.Alerts.Messages[i]
		for _, d := range m.Deliveries {
			k, t := delivery{m.ID, d.Target}, s.Config.Alert(d.Target)
			if d.State != state.DeliveryPending || t == nil {
				continue
			}
			waits[k] = true
			w := r.deliveries[k]
			if w == nil {
				w = &deliveryState{began: now, next: now}
				if mine := r.madeInTerm[m.ID] == r.term; !mine { // another leader may be at it, or have done it
					w.maybeArrived, w.next = true, max(now, r.ledSince+handoverPause)
				}
				r.deliveries[k] = w
				if first := ahead[d.Target]; first != nil { // news does not sit out the pause of an older message
					first.next = min(first.next, w.next)
				}
			}
			if ahead[d.Target] != nil {
				continue
			}
			if inOrder(t) && !w.refused && w.outcome == nil {
				ahead[d.Target] = w
			}
			if r.busy[d.Target] || now < max(w.next, r.quietUntil[d.Target]) {
				continue
			}
			l := compose.NewLetter(&s, m, t, r.Self(), r.ID)
			l.Again = w.maybeArrived
			if age := time.Since(l.At); w.tries > 0 || age >= lateAfter {
				l.Late = max(age, time.Second)
				r.composer.Correct(&s, &l)
			}
			if t.KeepsIncidents() && w.outcome == nil && l.Undecided() {
				continue
			}
			r.busy[d.Target], r.remindAt[d.Target] = true, now+remindEvery
			go r.try(ctx, k, *t, l, w, others)
		}
	}
	maps.DeleteFunc(r.deliveries, func(k delivery, _ *deliveryState) bool { return !waits[k] })
	r.remind(ctx, &s, now)
}

// inOrder reports whether a target gets its messages in their order, as far as it takes them: an end that comes after
// the next beginning would close that one. Incidents have keys of their own each time.
func inOrder(t *state.AlertTarget) bool { return t.Webhook != nil && !t.KeepsIncidents() }

// remindEvery is how often Alertmanager is told what is open: it forgets all when it is restarted.
const remindEvery = time.Minute

// remind tells that again to each one that no message waits for. It writes nothing to the log. r.mu is held.
func (r *Notifier) remind(ctx context.Context, s *state.State, now time.Duration) {
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		if !t.UsesHookFormat(state.HookAlertmanager) || r.busy[t.ID] || now < max(r.remindAt[t.ID], r.quietUntil[t.ID]) ||
			slices.ContainsFunc(slices.Collect(maps.Keys(r.deliveries)), func(k delivery) bool { return k.target == t.ID }) {
			continue
		}
		r.busy[t.ID], r.remindAt[t.ID] = true, now+remindEvery
		go func() {
			for _, l := range compose.Reminders(s, t, r.Self(), r.ID, time.Now()) {
				if err := r.send(ctx, t, l); err != nil {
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

// send sends a letter once, and notes for how long the target wants nothing more.
func (r *Notifier) send(ctx context.Context, t *state.AlertTarget, l compose.Letter) error {
	err := r.Sender.Send(ctx, t, l)
	if f := failure(err); f.Wait > 0 {
		until := r.Clock() + f.Wait
		r.mu.Lock()
		defer r.mu.Unlock()
		r.quietUntil[t.ID] = until
	}
	return err
}

// failure is what a sender says of an error. Where it says nothing, the alert may have arrived.
func failure(err error) *send.Failure {
	f := &send.Failure{Maybe: true}
	errors.As(err, &f)
	return f
}

// try sends a message once and writes the result into the log. Nobody else changes w while the target is busy.
func (r *Notifier) try(ctx context.Context, k delivery, t state.AlertTarget, l compose.Letter, w *deliveryState, others []ids.Node) {
	r.mu.Lock()
	done := w.outcome
	r.mu.Unlock()
	var err error
	if done == nil {
		var by ids.Node
		if by, err = r.sendByAny(ctx, &t, l, w, others); err == nil {
			done = &state.Alerted{Message: k.message, Target: k.target, By: by}
		}
	}
	now := r.Clock()
	r.mu.Lock()
	w.tries++
	if err != nil {
		f := failure(err)
		w.lastError, w.maybeArrived, w.refused = err.Error(), w.maybeArrived || f.Maybe, f.Refused
		if now-w.began >= giveUp {
			done = &state.Alerted{Message: k.message, Target: k.target, By: r.Self(), Why: w.lastError}
		}
	}
	w.outcome, w.next = done, now+pause(w.tries)
	r.mu.Unlock()
	if err != nil {
		r.Log.Warn("failed to send an alert; will retry",
			"code", reason.AlertsFail, "target", state.RedactTargets(k.target), "alert", k.message, "err", err)
	}
	if done != nil {
		if err := r.record(ctx, *done); err != nil {
			r.Log.Info("failed to record the delivery of an alert in the Raft log; will retry", "target", state.RedactTargets(k.target), "alert", k.message, "err", err)
		}
	}
	r.mu.Lock()
	delete(r.busy, k.target)
	r.mu.Unlock()
	cluster.Wake(r.wake)
}

// pause is how long a delivery waits after so many tries.
func pause(tries int) time.Duration {
	d := firstRetry
	for range tries - 1 {
		d = min(2*d, lastRetry)
	}
	return d
}

// record writes the result of a delivery into the log, through the new leader where this node leads no more: otherwise
// that one would send the message again. A refusal means that the log has it already.
func (r *Notifier) record(ctx context.Context, cmd state.Alerted) error {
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
		select {
		case <-ctx.Done():
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func isRefused(err error) bool {
	var e *control.Error
	return errors.As(err, &e) && e.Class == control.ClassRefused
}

// failingAfter is how long a target may take for one try that fails, and that of one other node, before status tells.
const failingAfter = 45 * time.Second

// Conditions lists the targets that cannot be reached. Only the leader knows.
func (r *Notifier) Conditions() []plan.Condition {
	s := r.State()
	if !r.Leads() || len(s.Config.Alerts) == 0 {
		return nil
	}
	failing := map[string]string{}
	for _, m := range s.Alerts.Messages { // the newest outcome counts
		for _, d := range m.Deliveries {
			if delete(failing, d.Target); d.State == state.DeliveryGivenUp && s.Config.Alert(d.Target) != nil {
				failing[d.Target] = d.Why
			}
		}
	}
	r.mu.Lock()
	for k, w := range r.deliveries {
		if w.lastError != "" && w.outcome == nil && (w.tries > 1 || r.Clock()-w.began >= failingAfter) {
			failing[k.target] = w.lastError
		}
	}
	r.mu.Unlock()
	var out []plan.Condition
	for _, t := range slices.Sorted(maps.Keys(failing)) {
		shown := state.RedactTargets(t)
		out = append(out, plan.Condition{
			Subject: shown,
			Reason:  reason.New(reason.AlertsFail, "target", shown, "node", string(r.Self()), "why", failing[t]),
		})
	}
	return out
}
