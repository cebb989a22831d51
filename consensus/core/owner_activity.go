package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources"
)

// These limits keep a renewal small, because nothing may delay a lease. A renewal carries at most maxActivities
// activities. Only the first maxErrorTexts of them have an error text, which is truncated to maxErrorLen bytes.
const (
	maxActivities = 256
	maxErrorTexts = 16
	maxErrorLen   = 300
)

// minReportedSilence allows for the kernel's delay in removing an expired address.
const minReportedSilence = time.Second

// activities lists the groups whose actual state differs from what the log shows. The list is sent with every
// renewal.
func (o *owner) activities() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, l := range o.sortedGroups() {
		x, ok := l.problem(o.now)
		if !l.state.holdsGrant() || len(out) == maxActivities {
			continue
		}
		age := min(max(o.silencedFor(l), o.withheldFor(l)), o.now-l.startedAt) // A start has extended everything.
		isAdopting := l.leftover && !l.isRecoveringByAdoption()                // Such a group keeps serving.
		if isAdopting && l.serving.lifetime > 0 && hasExpiringResource(l) {
			age = max(age, o.now-max(l.grantedAt, l.extendedAt)-l.serving.lifetime)
		}
		if age > minReportedSilence && l.state == localActive && (!ok || (x.Op == resources.OpMonitor || isAdopting) && !x.Failed) {
			out = append(out, plan.GroupActivity{Group: l.name, Epoch: l.epoch, Resource: l.held[0].ID, Op: plan.OpExtend, Failed: true, For: age})
			continue
		}
		if !ok {
			out = append(out, o.unmanagedOutage(l)...)
			continue
		}
		d := plan.GroupActivity{
			Group:        l.name,
			Epoch:        l.epoch,
			Resource:     x.ID,
			Op:           string(x.Op),
			Failed:       x.Failed || l.wasFoundStopped,
			Unasked:      x.Unasked,
			FailedProbes: x.FailedProbes,
			For:          o.now - x.Since,
			Left:         x.Left,
			Incomplete:   l.firstStoppedAt != 0,
		}
		if g := o.st.Group(l.name); x.Op == resources.OpMonitor && o.st.ClientCheckRun(l.name) != 0 {
			d.Tolerated = !l.mayBeFailing(g)
		}
		if isAdopting && l.runner.Phase() == resources.PhaseStopped {
			d.Op = string(resources.OpMonitor) // In an unmanaged group, a failed adoption of an address counts as a failed health check.
		} else if isAdopting && x.Op != resources.OpStop {
			if d.Op, d.Failed = string(resources.OpMonitor), false; d.For < plan.SlowOperationThreshold && !x.Inherited {
				continue
			}
		}
		if len(out) < maxErrorTexts {
			d.Why = display.Truncate(x.Err, maxErrorLen)
		}
		out = append(out, d)
	}
	return out
}

// workingGroups returns Renew.Working. The end of a restart is reported only once the health checks have passed.
func (o *owner) workingGroups() (names []ids.Group) {
	for _, l := range o.sortedGroups() {
		g, phase := o.groupInLog(l), l.runner.Phase()
		awaitsChecks := g != nil && l.hasRestarted(g) && l.mayBeFailing(g) && !l.hasFailedResource(g)
		if phase == resources.PhaseStarting || phase == resources.PhaseStopping || l.runner.Busy() || awaitsChecks {
			names = append(names, l.name)
		}
	}
	return names
}

// hasRestarted reports whether this owner has acted on the restart that the log still shows as pending.
func (l *localGroup) hasRestarted(g *state.Group) bool {
	return g.RestartAt != 0 && g.RestartAt == l.lastRestart
}

// mayBeFailing is like hasFailedResource, and also counts health checks that have yet to reach a verdict.
func (l *localGroup) mayBeFailing(g *state.Group) bool {
	return l.runner.MayBeFailing(func(id ids.Resource) bool { return g.OnFail(id) != state.OnFailIgnore })
}

// unmanagedOutage reports an unmanaged group that the log shows as running, although nothing will start what it lacks. That happens if
// it became unmanaged in the middle of a change, or if this process stopped it before it could read the log.
func (o *owner) unmanagedOutage(l *localGroup) []plan.GroupActivity {
	g := o.groupInLog(l)
	if g == nil || !o.st.IsUnmanaged(g) || g.Phase != state.PhaseStarted || l.state != localActive || l.leftover || len(l.held) == 0 {
		return nil
	}
	x := plan.GroupActivity{Group: l.name, Epoch: l.epoch, Op: string(resources.OpMonitor), Failed: true, For: o.now - max(l.startedAt, l.grantedAt)}
	if r, isMissing := l.missingReplacement(); l.isStopped() {
		x.Resource, x.Why = l.held[0].ID, "it was stopped for lack of a lease"
	} else if isMissing {
		x.Resource, x.Incomplete, x.Why = r.ID, true, "it has replaced another resource, and does not run"
	} else {
		return nil
	}
	return []plan.GroupActivity{x}
}
