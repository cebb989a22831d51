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
	// noLeaderAlertDelay is how long the cluster must be without a leader before a node sends an alert on its
	// own. leaderRestoredDelay is how long a leader must be back before the node resolves that alert.
	noLeaderAlertDelay  = time.Minute
	leaderRestoredDelay = 30 * time.Second
)

// leaderlessAlert is the state of the alert that a node sends when there is no leader. The alert bypasses the
// Raft log, which accepts no entries at that time.
type leaderlessAlert struct {
	lostSince, restoredSince time.Duration // when the leader was lost or restored; 0 in the opposite state
	raisedAt                 time.Time     // when the alert was raised; zero if it has not been
	items                    []state.AlertItem
	delivered                map[string]bool // the targets that have received the alert
	needsResolution          map[string]bool // the targets that may have received the alert, but not its resolution
	// resolving is set once the node starts sending the resolution, and resolved when nothing is left to send.
	// Both are false in a new process, which does not know what its predecessor sent.
	resolving, resolved bool
	nextAttempt         time.Duration
	attempts            int
	// a broadcast is in progress
	busy bool
}

// updateLeaderlessAlert sends an alert when there is no leader, and its resolution when there is a leader
// again. Among nodes that can reach each other, only the first by name sends the alert.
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
	if err != nil || v.Leader != "" || !isFirstAmongReachable(v) {
		return
	}
	if o.raisedAt.IsZero() {
		// Render calls Conditions, which takes r.mu if this node has become the leader in the meantime. Nothing
		// else changes o while no broadcast is in progress.
		r.mu.Unlock()
		items := leaderlessItems(r.Render(v))
		r.mu.Lock()
		if len(items) == 0 {
			return
		}
		o.raisedAt, o.items, o.delivered = time.Now(), items, map[string]bool{}
	}
	l := r.leaderlessNotification(s, false)
	r.sendToTargetsAsync(ctx, s, l, func(t *state.AlertTarget) bool {
		return (!o.delivered[t.ID] || t.UsesHookFormat(state.HookAlertmanager)) && slices.ContainsFunc(l.Items, t.Wants)
	}, func(target string, err error) {
		o.delivered[target] = o.delivered[target] || err == nil
		o.needsResolution[target] = o.needsResolution[target] || err == nil || asFailure(err).Maybe
	})
}

// resolveLeaderlessAlert sends the resolution until every target that needs it has received it, or giveUpAfter
// has passed. Every node that was without a leader or has just started sends it to the targets that keep
// incidents: the node that opened the incident may be gone, and closing an incident that is not open is
// harmless. The caller must hold r.mu.
func (r *Notifier) resolveLeaderlessAlert(ctx context.Context, s *state.State, now time.Duration) {
	o := &r.leaderless
	if !o.resolving {
		o.resolving = true
		for i := range s.Config.Alerts {
			if t := &s.Config.Alerts[i]; t.TracksOpenIncidents() {
				o.needsResolution[t.ID] = true
			}
		}
	}
	if now-o.restoredSince >= giveUpAfter || !slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool { return o.needsResolution[t.ID] }) {
		*o = leaderlessAlert{resolved: true}
		return
	}
	r.sendToTargetsAsync(ctx, s, r.leaderlessNotification(s, true), func(t *state.AlertTarget) bool { return o.needsResolution[t.ID] },
		func(target string, err error) { o.needsResolution[target] = err != nil })
}

// isFirstAmongReachable reports whether this node sorts before all the peers whose heartbeats it receives.
func isFirstAmongReachable(v core.View) bool {
	return !slices.ContainsFunc(v.State.Nodes, func(x state.Node) bool {
		return x.Name < v.Inc.Node &&
			slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == x.Name && p.Ever && !p.Silent })
	})
}

// leaderlessItems returns the alert item for a status without a leader, based on its first condition. It
// returns nil if there is no condition, or if this node was removed from the cluster.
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
		i.Text = headline.ForTrouble(&st, st.Troubles[0]).Sentence() // The first trouble is the most severe.
	}
	return []state.AlertItem{i}
}

// leaderlessNotification returns the notification that there is no leader or, if resolved is set, that there is
// one again.
func (r *Notifier) leaderlessNotification(s *state.State, resolved bool) compose.Notification {
	o := &r.leaderless
	m := state.AlertMessage{ID: s.Index, At: o.raisedAt.UnixMilli(), Thread: s.Index, Items: slices.Clone(o.items)}
	if resolved {
		if m.At = time.Now().UnixMilli(); len(m.Items) == 0 { // Another process may have sent the alert.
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

// sendToTargetsAsync sends a notification concurrently to the targets for which shouldSend is true, and does not wait
// for the results. The caller must hold r.mu, which is also held during the calls to shouldSend and done.
func (r *Notifier) sendToTargetsAsync(ctx context.Context, s *state.State, l compose.Notification, shouldSend func(*state.AlertTarget) bool,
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

// maxLeaderlessSent is how many messages sent without a leader the daemon remembers.
const maxLeaderlessSent = 8

// recordLeaderlessDelivery remembers that a message that is not in the Raft log has reached a target. The
// caller must hold r.mu.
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
