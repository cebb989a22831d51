package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/headline"
)

const (
	// turnDelay is how long a node waits for each reachable node that sorts before it, up to maxTurns of them.
	turnDelay, maxTurns = 10 * time.Second, 3
	// callPaged is the RPC method that asks a node which targets have received its current leaderless alert.
	callPaged = "alerts-paged"
)

// leaderlessAlert is the state of the alert that a node sends when no leader can report. The alert bypasses the Raft log.
type leaderlessAlert struct {
	raisedAt time.Time // when the alert was raised or last became worse; zero if it has not been raised
	items    []state.AlertItem
	down     []ids.Group // the groups whose outage it has reported
	worsened bool
	targets  map[string]*leaderlessDelivery
	// resolving is set once the node starts sending the resolution, at resolvingSince. It is false in a new process,
	// which does not know what its predecessor sent.
	resolving      bool
	resolvingSince time.Duration
	resolvedAt     time.Time
}

// leaderlessDelivery is the state of a leaderlessAlert for one target.
type leaderlessDelivery struct {
	delivered       bool // the target has received the alert, from this node or another
	needsResolution bool // it may have received the alert, but not its resolution
	sending         bool
	attempts        int
	nextAttempt     time.Duration
	lastError       string
}

func (o *leaderlessAlert) delivery(target string) *leaderlessDelivery {
	if o.targets == nil {
		o.targets = map[string]*leaderlessDelivery{}
	}
	if o.targets[target] == nil {
		o.targets[target] = &leaderlessDelivery{}
	}
	return o.targets[target]
}

// restartDeliveries makes a new notification due for every target.
func (o *leaderlessAlert) restartDeliveries() {
	for _, d := range o.targets {
		*d = leaderlessDelivery{needsResolution: d.needsResolution, sending: d.sending}
	}
}

// updateLeaderlessAlert sends an alert when no leader can report, and its resolution when a leader is steady again.
func (r *Notifier) updateLeaderlessAlert(ctx context.Context, s *state.State) {
	leader, term := r.Leader(), uint64(0)
	if r.RaftTerm != nil {
		term = r.RaftTerm()
	}
	r.mu.Lock()
	r.leadership.observe(leader, term, r.Clock())
	seen := r.leadership
	if o := &r.leaderless; o.resolving && seen.mutedFor() >= noLeaderAlertDelay {
		*o = leaderlessAlert{targets: o.targets} // From now on, some node may have opened the incident again.
	}
	r.mu.Unlock()
	if seen.isSteady() {
		r.resolveLeaderlessAlert(ctx, s)
	} else if seen.mutedFor() >= noLeaderAlertDelay {
		r.raiseLeaderlessAlert(ctx, s, seen)
	}
}

// raiseLeaderlessAlert sends the alert to the targets that have not received it from any node. The nodes take turns, because
// any of them may be the only one that can reach a target.
func (r *Notifier) raiseLeaderlessAlert(ctx context.Context, s *state.State, seen leadership) {
	v, err := r.Observer.View(ctx)
	v.State = *s
	if err != nil || v.Leader != seen.leader && !seen.isStuck() || seen.mutedFor() < noLeaderAlertDelay+time.Duration(turnOf(v))*turnDelay {
		return
	}
	if v.Leader == "" || seen.leader == r.Self() {
		if len(r.callOthers(ctx, s, callSteady)) > 0 {
			return // Only this node is left out, which that leader reports.
		}
	}
	items, down := r.unloggedItems(ctx, v, seen.isStuck())
	if len(items) == 0 || !r.updateLeaderlessItems(s, items, down) {
		return
	}
	responses := r.callOthers(ctx, s, callPaged)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.dueLeaderlessTargets(s) {
		d := r.leaderless.delivery(t.ID)
		if !d.delivered && wasPaged(responses, t.ID, down) {
			d.delivered, d.lastError, d.nextAttempt = true, "", r.Clock()+reminderInterval
		} else {
			r.startLeaderlessSend(ctx, t, r.leaderlessNotification(s))
		}
	}
}

// updateLeaderlessItems raises the alert unless it already covers the groups that are down. It reports whether a target is due.
func (r *Notifier) updateLeaderlessItems(s *state.State, items []state.AlertItem, down []ids.Group) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.leaderless
	if o.raisedAt.IsZero() || !containsAll(o.down, down) {
		o.worsened = !o.raisedAt.IsZero()
		o.raisedAt, o.items, o.down = time.Now(), items, append(o.down, down...)
		o.restartDeliveries()
	}
	return len(r.dueLeaderlessTargets(s)) > 0
}

// dueLeaderlessTargets returns the targets to which the alert or its resolution should be sent now. The caller must hold r.mu.
func (r *Notifier) dueLeaderlessTargets(s *state.State) (due []*state.AlertTarget) {
	o := &r.leaderless
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		d := o.delivery(t.ID)
		isNeeded := d.needsResolution
		if !o.resolving {
			isNeeded = (!d.delivered || t.UsesHookFormat(state.HookAlertmanager)) && slices.ContainsFunc(o.items, t.Wants)
		}
		if isNeeded && !d.sending && r.Clock() >= max(d.nextAttempt, r.retryAfter[t.ID]) {
			due = append(due, t)
		}
	}
	return due
}

// resolveLeaderlessAlert sends the resolution until every target that needs it has received it, or giveUpAfter
// has passed. Every node that was without a leader or has just started sends it to the targets that keep
// incidents: the node that opened the incident may be gone, and closing an incident that is not open is harmless.
func (r *Notifier) resolveLeaderlessAlert(ctx context.Context, s *state.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.leaderless
	if !o.resolving {
		o.resolving, o.resolvingSince, o.resolvedAt = true, r.Clock(), time.Now()
		o.restartDeliveries()
		for i := range s.Config.Alerts {
			if t := &s.Config.Alerts[i]; t.TracksOpenIncidents() {
				o.delivery(t.ID).needsResolution = true
			}
		}
	}
	if r.Clock()-o.resolvingSince >= giveUpAfter {
		return
	}
	for _, t := range r.dueLeaderlessTargets(s) {
		r.startLeaderlessSend(ctx, t, r.leaderlessNotification(s))
	}
}

// turnOf returns the number of turns for which this node waits.
func turnOf(v core.View) (turn int) {
	for _, p := range v.Peers {
		if p.Peer < v.Inc.Node && p.Ever && !p.Silent {
			turn++
		}
	}
	return min(turn, maxTurns)
}

// ownPages returns the response to callPaged: the groups whose outage has been reported, by target.
func (r *Notifier) ownPages() map[string][]ids.Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	pages := map[string][]ids.Group{}
	for target, d := range r.leaderless.targets {
		if d.delivered {
			pages[target] = r.leaderless.down
		}
	}
	return pages
}

// wasPaged reports whether one of the responses to callPaged says that the target knows of the groups that are down.
func wasPaged(responses [][]byte, target string, down []ids.Group) bool {
	return slices.ContainsFunc(responses, func(b []byte) bool {
		var pages map[string][]ids.Group
		err := json.Unmarshal(b, &pages)
		groups, ok := pages[target]
		return err == nil && ok && containsAll(groups, down)
	})
}

func containsAll(list, groups []ids.Group) bool {
	return !slices.ContainsFunc(groups, func(g ids.Group) bool { return !slices.Contains(list, g) })
}

// leaderlessNotification returns the alert, or its resolution once that has begun. The caller must hold r.mu.
func (r *Notifier) leaderlessNotification(s *state.State) compose.Notification {
	o := &r.leaderless
	m := state.AlertMessage{ID: s.Index, At: o.raisedAt.UnixMilli(), Thread: s.Index, Items: o.items}
	if o.resolving {
		m.At, m.Items = o.resolvedAt.UnixMilli(), []state.AlertItem{leaderRestoredItem(r.Self(), o.items)}
	}
	l := compose.NewNotification(s, &m, &state.AlertTarget{}, r.Self(), r.ID)
	l.ID, l.Alone = fmt.Sprintf("picket-%s-alone-%d", r.ID, o.raisedAt.Unix()), compose.NoLeader
	l.Worsened = o.worsened && !o.resolving
	if o.resolving {
		l.ID, l.Thread = l.ID+"-over", l.ID
	}
	return l
}

// startLeaderlessSend sends the alert or its resolution to one target, and does not wait. The caller must hold r.mu.
func (r *Notifier) startLeaderlessSend(ctx context.Context, t *state.AlertTarget, l compose.Notification) {
	o := &r.leaderless
	d, raisedAt, isResolution := o.delivery(t.ID), o.raisedAt, o.resolving
	d.sending = true
	go func() {
		err := r.sendOnce(ctx, t, l)
		if err != nil {
			r.Log.Warn("failed to send an alert; will retry", "code", reason.AlertsFail, "target", state.RedactTargets(t.ID), "err", err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		d.sending = false
		if isResolution {
			d.needsResolution = err != nil
		} else if err == nil || asFailure(err).Maybe {
			d.needsResolution = true
		}
		if err == nil && !raisedAt.IsZero() {
			r.recordLeaderlessDelivery(t.ID, l)
		}
		switch {
		case isResolution != o.resolving || !raisedAt.Equal(o.raisedAt): // A newer notification is due.
		case err == nil:
			d.delivered, d.lastError, d.nextAttempt = !isResolution, "", r.Clock()+reminderInterval
		case isResolution:
			d.attempts++
			d.nextAttempt = r.Clock() + retryDelay(d.attempts)
		default:
			d.attempts++
			d.lastError, d.nextAttempt = err.Error(), r.Clock()+pageRetryDelay(t, d.attempts, err)
		}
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

// unloggedItems returns what a node reports when no leader can, and the groups that are not known to be served. The caller
// must not hold r.mu, because rendering a status calls Conditions.
func (r *Notifier) unloggedItems(ctx context.Context, v core.View, isStuck bool) (items []state.AlertItem, down []ids.Group) {
	if why, ok := r.Defects.Recent(taskCompose, steadyAfter); ok {
		return []state.AlertItem{defectItem(why)}, nil
	}
	st := r.Render(v)
	if v.Leader == "" {
		return leaderlessItems(&v.State, &st)
	}
	if !v.Leading && r.LeaderStatus != nil {
		if fromLeader, err := r.LeaderStatus(ctx); err == nil {
			st = fromLeader
		}
	}
	items, down = mutedLeaderItems(&v.State, &st)
	if !isStuck {
		return items, down
	}
	// The status depends on the log. It cannot show that a database waits for a standby that nobody can remove.
	if len(items) > 0 {
		items[0].Groups = withWantedGroups(items[0].Groups, &v.State)
	} else if items, down = leaderlessItems(&v.State, &st); len(items) > 0 {
		items[0].Parts.Why = append(items[0].Parts.Why, "the leader cannot write to the Raft log, so nothing can fail over")
	} else if len(st.Conditions) == 0 {
		items = []state.AlertItem{defectItem(reason.New(reason.LeaderCommitStalled))}
	}
	return items, down
}

// defectItem reports that this node cannot tell whether there is an outage. It uses nothing of the status, which may be what fails.
func defectItem(why reason.Reason) state.AlertItem {
	h := control.Headline{Text: why.Text(), Remedy: why.Problem("").Remedy, Act: control.ActNow}
	return state.AlertItem{
		Kind: state.AlertProblem, Code: why.Code, Severity: reason.Critical, Text: h.Text, Action: why.Advice(), Parts: headlineParts(h, ""),
	}
}

// mutedLeaderItems returns the critical outages in the status of a leader that cannot report them.
func mutedLeaderItems(s *state.State, st *control.Status) (items []state.AlertItem, down []ids.Group) {
	for _, t := range headline.MergeSimilarTroubles(st.Troubles) {
		delay, _ := pageDelay(s, t)
		if !t.IsOutage() || t.ForMS < delay.Milliseconds() {
			continue
		}
		i := outageItem(st, t)
		i.Parts.Why = append(i.Parts.Why, "the leader keeps changing or cannot write to the Raft log")
		items, down = append(items, i), append(down, i.Groups...)
	}
	return items, down
}

// leaderlessItems returns the item for a status without a leader, which concerns every group that should be running. It
// returns nil if there is no condition, or if this node was removed from the cluster.
func leaderlessItems(s *state.State, st *control.Status) (items []state.AlertItem, down []ids.Group) {
	if len(st.Conditions) == 0 || slices.Contains([]string{string(reason.NodeRemoved), string(reason.NodeReplaced)}, st.Conditions[0].Code) {
		return nil, nil
	}
	i := conditionItem(s, st, st.Conditions[0])
	if len(st.Troubles) > 0 {
		i = outageItem(st, st.Troubles[0]) // The first trouble is the most severe.
	}
	i.Kind, i.Severity, i.Subject, i.Parts.Act = state.AlertDown, reason.Critical, "", control.ActNow
	if s.IsReplicaOnly(ids.Node(st.Node)) {
		i.Parts.Why = slices.Insert(i.Parts.Why, 0, st.Node+" has lost contact with the main site, which may still be serving, "+
			"so check that before you promote a replica")
	}
	i.Groups = withWantedGroups(i.Groups, s)
	for n := range s.Groups {
		g := &s.Groups[n]
		if t := st.TroubleOf(string(g.Name)); t != nil && t.IsOutage() {
			down = append(down, g.Name)
		}
	}
	return []state.AlertItem{i}, down
}

// withWantedGroups returns groups followed by the other groups that should be running.
func withWantedGroups(groups []ids.Group, s *state.State) []ids.Group {
	for n := range s.Groups {
		if g := &s.Groups[n]; !g.Stopped && !slices.Contains(groups, g.Name) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// leaderRestoredItem returns the resolution of the given items, of which there are none if another process sent the alert.
// It omits the groups, because the leader reports those that are still down.
func leaderRestoredItem(self ids.Node, reported []state.AlertItem) state.AlertItem {
	i := state.AlertItem{Code: reason.NoQuorum, Severity: reason.Critical, Parts: &state.AlertParts{}}
	if len(reported) > 0 {
		i = reported[0]
	}
	if i.Code == reason.ReportingFailed {
		return compose.ResolvedAs(i, "the leader can send alerts again")
	}
	return compose.ResolvedAs(i, string(self)+" has quorum and a leader again")
}
