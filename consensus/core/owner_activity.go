package core

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// maxActivities bounds what goes with a renewal, and maxErrorLen the text of one of them, which only the first maxErrorTexts have:
// nothing may hold up a lease.
const (
	maxActivities = 256
	maxErrorTexts = 16
	maxErrorLen   = 300
)

// activities lists the groups that are not as the log has them, as they go with every renewal.
func (o *owner) activities() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, l := range o.sortedGroups() {
		x, ok := l.runner.Problem(o.now)
		if !ok || !l.state.holdsGrant() || len(out) == maxActivities {
			continue
		}
		d := plan.GroupActivity{
			Group:      l.name,
			Epoch:      l.epoch,
			Resource:   x.ID,
			Op:         string(x.Op),
			Failed:     x.Failed,
			Unasked:    x.Unasked,
			For:        o.now - x.Since,
			Incomplete: l.firstStoppedAt != 0,
		}
		if l.leftover && x.Op != resources.OpStop { // what an earlier process left running is taken over, and serves meanwhile
			if d.Op, d.Failed = string(resources.OpMonitor), false; d.For < plan.SlowOperationThreshold {
				continue
			}
		}
		if len(out) < maxErrorTexts {
			d.Why = truncateError(x.Err)
		}
		out = append(out, d)
	}
	return out
}

// truncateError shortens an error text to maxErrorLen.
func truncateError(why string) string {
	if len(why) > maxErrorLen {
		return strings.ToValidUTF8(why[:maxErrorLen], "") + "..."
	}
	return why
}

// activityReport is what an owner said with its newest renewal.
type activityReport struct {
	list []plan.GroupActivity
	at   time.Duration
	inc  ids.Incarnation
	// replacedAt is when that process first spoke in the place of another.
	replacedAt time.Duration
}

// inheritedCheckWindow is for how long a check that had no answer counts against a group after its owner's daemon was replaced: the
// next one has not asked yet.
const inheritedCheckWindow = plan.SlowOperationThreshold / 2

// withRenewal is what holds once an owner has renewed.
func (prev activityReport) withRenewal(r Renew, now time.Duration) activityReport {
	next := activityReport{list: r.Doings, at: now, inc: r.Inc, replacedAt: prev.replacedAt}
	if prev.inc != r.Inc {
		next.replacedAt = now
	}
	for _, x := range prev.list {
		sameGroup := func(y plan.GroupActivity) bool { return y.Group == x.Group }
		if now-next.replacedAt < inheritedCheckWindow && (prev.inc != r.Inc || x.Inherited) && x.Op == "monitor" && !slices.ContainsFunc(r.Doings, sameGroup) {
			x.For, x.Inherited = x.For+now-prev.at, true
			next.list = append(slices.Clip(next.list), x)
		}
	}
	return next
}

// currentActivities is what all owners say, as of now. Of a restart after a failure the log tells where they do not: a new leader
// has had no renewal yet, and a reloaded owner does not know yet what it has taken over.
func (d *leader) currentActivities() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, n := range slices.Sorted(maps.Keys(d.activity)) {
		for _, x := range d.activity[n].list {
			x.For += d.now - d.activity[n].at
			out = append(out, x)
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		sameGrant := func(x plan.GroupActivity) bool { return x.Group == g.Name && x.Epoch == g.Epoch }
		if d.isRecovering(g) && g.Phase == state.PhaseStarted && !d.st.IsUnmanaged(g) && !slices.ContainsFunc(out, sameGrant) {
			out = append(out, plan.GroupActivity{Group: g.Name, Epoch: g.Epoch, Resource: g.Restart, Op: string(resources.OpStart), Failed: true})
		}
	}
	return out
}

// isRecovering reports whether, by the log, a group is being restarted in place since it failed.
func (d *leader) isRecovering(g *state.Group) bool {
	return g.RestartAt != 0 && d.st.FormatEnabled(8) && slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index == g.RestartAt })
}
