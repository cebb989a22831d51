package alerts

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

const (
	// noLeaderAlertDelay is how long the cluster is without a leader before a node sends an alert by itself, and leaderRestoredDelay
	// how long there is one again before the end of that is told.
	noLeaderAlertDelay  = time.Minute
	leaderRestoredDelay = 30 * time.Second
)

// leaderlessAlert is an alert that a node sends without the log, which takes no entries while there is no leader.
type leaderlessAlert struct {
	lostSince, restoredSince time.Duration // since when nobody leads, or somebody does again; 0: it is not so
	raisedAt                 time.Time     // when it was told first; zero: it was not
	items                    []state.AlertItem
	delivered                map[string]bool // the targets that have it
	needsResolution          map[string]bool // those that may have it, and not its end
	// resolving says that the end is being told, and ended that nothing is left to tell. A process that has just started
	// does not know what the one before it told.
	resolving, resolved bool
	nextAttempt         time.Duration
	attempts            int
	busy                bool
}

// updateLeaderlessAlert sends an alert when there is no leader, and another when there is one again. Of the nodes that hear each
// other only the first by name sends.
func (r *Notifier) updateLeaderlessAlert(ctx context.Context, s *state.State) {
	now := r.Clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.leaderless
	if o.busy {
		return
	}
	if o.needsResolution == nil {
		o.needsResolution = map[string]bool{}
	}
	if r.Leader() != "" {
		if o.lostSince = 0; o.restoredSince == 0 {
			o.restoredSince, o.nextAttempt, o.attempts = now, now+leaderRestoredDelay, 0
		}
		if !o.resolved && now >= o.nextAttempt {
			r.resolveLeaderlessAlert(ctx, s, now)
		}
		return
	}
	if o.restoredSince = 0; o.lostSince == 0 {
		o.lostSince, o.nextAttempt, o.attempts = now, now+noLeaderAlertDelay, 0
	}
	if now < o.nextAttempt {
		return
	}
	if o.resolving || o.resolved {
		o.resolving, o.resolved, o.raisedAt = false, false, time.Time{}
	}
	v, err := r.Look(ctx)
	if err != nil || v.Leader != "" || !isFirstByName(v) {
		return
	}
	if o.raisedAt.IsZero() {
		items := leaderlessItems(r.Render(v))
		if len(items) == 0 {
			return
		}
		o.raisedAt, o.items, o.delivered = time.Now(), items, map[string]bool{}
	}
	l := r.leaderlessNotification(s, false)
	r.broadcast(ctx, s, l, func(t *state.AlertTarget) bool {
		return (!o.delivered[t.ID] || t.UsesHookFormat(state.HookAlertmanager)) && slices.ContainsFunc(l.Items, t.Wants)
	}, func(target string, err error) {
		o.delivered[target] = o.delivered[target] || err == nil
		o.needsResolution[target] = o.needsResolution[target] || err == nil || asFailure(err).Maybe
	})
}

// resolveLeaderlessAlert tells the end until all have it. Where incidents are kept every node tells it that was without a leader
// or has just started: the one that opened it may be gone, and closing what is not open does nothing.
func (r *Notifier) resolveLeaderlessAlert(ctx context.Context, s *state.State, now time.Duration) {
	o := &r.leaderless
	if !o.resolving {
		o.resolving = true
		for i := range s.Config.Alerts {
			if t := &s.Config.Alerts[i]; t.KeepsIncidents() {
				o.needsResolution[t.ID] = true
			}
		}
	}
	if now-o.restoredSince >= giveUpAfter || !slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool { return o.needsResolution[t.ID] }) {
		*o = leaderlessAlert{resolved: true}
		return
	}
	r.broadcast(ctx, s, r.leaderlessNotification(s, true), func(t *state.AlertTarget) bool { return o.needsResolution[t.ID] },
		func(target string, err error) { o.needsResolution[target] = err != nil })
}

// isFirstByName reports whether no node that this one hears comes before it by name.
func isFirstByName(v core.View) bool {
	return !slices.ContainsFunc(v.State.Nodes, func(x state.Node) bool {
		return x.Name < v.Inc.Node &&
			slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == x.Name && p.Ever && !p.Silent })
	})
}

// leaderlessItems are the first condition of a status without a leader; nothing where this node was removed from the
// cluster.
func leaderlessItems(st control.Status) []state.AlertItem {
	if len(st.Conditions) == 0 ||
		slices.Contains([]string{string(reason.NodeRemoved), string(reason.NodeReplaced)}, st.Conditions[0].Code) {
		return nil
	}
	c := st.Conditions[0]
	i := state.AlertItem{
		Kind:     state.AlertDown,
		Code:     reason.Code(c.Code),
		Severity: reason.Critical,
		Text:     c.Text,
		Action:   c.Action,
	}
	for _, t := range st.Troubles {
		i.Groups = append(i.Groups, groupIDs(t.Groups...)...)
	}
	if len(st.Troubles) > 0 {
		i.Text = headline.ForTrouble(&st, st.Troubles[0]).Sentence() // the worst
	}
	return []state.AlertItem{i}
}

// leaderlessNotification is the message that there is no leader, or one again.
func (r *Notifier) leaderlessNotification(s *state.State, resolved bool) compose.Notification {
	o := &r.leaderless
	m := state.AlertMessage{ID: s.Index, At: o.raisedAt.UnixMilli(), Thread: s.Index, Items: slices.Clone(o.items)}
	if resolved {
		if m.At = time.Now().UnixMilli(); len(m.Items) == 0 { // another process may have told it
			m.Items = []state.AlertItem{{Code: reason.NoQuorum, Severity: reason.Critical, Text: "the cluster had no leader"}}
		}
		for i := range m.Items {
			m.Items[i].Kind, m.Items[i].Action = state.AlertResolved, ""
			m.Items[i].Text = fmt.Sprintf("%s has quorum and a leader again; earlier, %s", r.Self(), compose.ToPastTense(m.Items[i].Text))
		}
	}
	l := compose.NewNotification(s, &m, &state.AlertTarget{}, r.Self(), r.ID)
	name := fmt.Sprintf("picket-%s-alone-%d", r.ID, o.raisedAt.Unix())
	if l.ID, l.Alone = name, compose.NoLeader; resolved {
		l.ID, l.Thread = name+"-over", name
	}
	return l
}

// broadcast sends a letter to some targets, all at once, and does not wait for them. It is called with r.mu held, and
// so are to and done.
func (r *Notifier) broadcast(ctx context.Context, s *state.State, l compose.Notification, shouldSend func(*state.AlertTarget) bool,
	done func(target string, err error)) {
	o := &r.leaderless
	o.busy = true
	var wg sync.WaitGroup
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		if !shouldSend(t) || r.Clock() < r.retryAfter[t.ID] {
			continue
		}
		wg.Go(func() {
			err := r.sendOnce(ctx, t, l)
			if err != nil {
				r.Log.Warn("failed to send an alert; will retry",
					"code", reason.AlertsFail, "target", state.RedactTargets(t.ID), "err", err)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if done(t.ID, err); err == nil && !o.raisedAt.IsZero() {
				r.recordLeaderlessDelivery(t.ID, l)
			}
		})
	}
	go func() {
		wg.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		o.attempts++
		o.busy, o.nextAttempt = false, r.Clock()+retryDelay(o.attempts)
	}()
}

// maxLeaderlessSent is how many messages without a leader a daemon remembers.
const maxLeaderlessSent = 8

// recordLeaderlessDelivery remembers that a message which is not in the log has reached a target. r.mu is held.
func (r *Notifier) recordLeaderlessDelivery(target string, l compose.Notification) {
	at := slices.IndexFunc(r.leaderlessSent, func(m state.AlertMessage) bool { return m.At == l.At.UnixMilli() })
	if at < 0 {
		r.leaderlessSent = append(r.leaderlessSent[max(0, len(r.leaderlessSent)+1-maxLeaderlessSent):], state.AlertMessage{ID: l.Number, Thread: l.Number, At: l.At.UnixMilli(), Items: l.Items})
		at = len(r.leaderlessSent) - 1
	}
	if m := &r.leaderlessSent[at]; m.Delivery(target) == nil {
		m.Deliveries = append(slices.Clip(m.Deliveries), state.AlertDelivery{Target: target, State: state.DeliverySent, At: time.Now().UnixMilli(), By: r.Self()})
		if r.Event != nil {
			r.Event(control.Event{Time: time.Now(), Kind: "alert", Text: fmt.Sprintf("%s sent an alert to %s without a leader: %s", r.Self(), target, l.Title())})
		}
	}
}
