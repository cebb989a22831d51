package core

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// activityReport holds the activities that an owner sent with its newest renewal.
type activityReport struct {
	list    []plan.GroupActivity
	at      time.Duration
	inc     ids.Incarnation
	renewal uint64 // the sequence number of that renewal
	// replacedAt is when the first renewal of the incarnation inc arrived.
	replacedAt time.Duration
}

// inheritedCheckWindow is how long an unanswered health check keeps counting against a group after the owner's
// daemon has been replaced. The new process may not have run the check yet.
const inheritedCheckWindow = plan.SlowOperationThreshold / 2

// withRenewal returns the report that replaces prev when renewal r arrives. It keeps the unanswered health
// checks of a previous process for inheritedCheckWindow, unless r reports on the same group.
func (prev activityReport) withRenewal(r Renew, now time.Duration) activityReport {
	if prev.inc == r.Inc && prev.renewal > r.Renewal.K {
		return prev // Renewals can overtake each other.
	}
	next := activityReport{list: slices.Clone(r.Doings), at: now, inc: r.Inc, renewal: r.Renewal.K, replacedAt: prev.replacedAt}
	if prev.inc != r.Inc {
		next.replacedAt = now
	}
	for _, x := range prev.list {
		sameGroup := func(y plan.GroupActivity) bool { return y.Group == x.Group }
		if now-next.replacedAt < inheritedCheckWindow && (prev.inc != r.Inc || x.Inherited) && x.Op == "monitor" && !slices.ContainsFunc(r.Doings, sameGroup) {
			x.For, x.Inherited = x.For+now-prev.at, true
			next.list = append(next.list, x)
		}
	}
	return next
}

// currentActivities returns the activities of all owners with their current ages. If the log shows a restart
// after a failure and the owner has not reported it, the restart is added. A new leader may not have received a
// renewal yet, and an owner that has been reloaded does not yet know the state of the groups that it adopts.
func (d *leader) currentActivities() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, n := range slices.Sorted(maps.Keys(d.activity)) {
		for _, x := range d.activity[n].list {
			age := d.now - d.activity[n].at
			x.For, x.Left = x.For+age, max(0, x.Left-age)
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

// isRecovering reports whether the log shows that a group is being restarted in place because of a failure.
func (d *leader) isRecovering(g *state.Group) bool {
	return g.RestartAt != 0 && slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index == g.RestartAt })
}
