package core

import (
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// These limits keep a renewal small, because nothing may delay a lease. A renewal carries at most maxActivities
// activities. Only the first maxErrorTexts of them have an error text, which is truncated to maxErrorLen bytes.
const (
	maxActivities = 256
	maxErrorTexts = 16
	maxErrorLen   = 300
)

// activities lists the groups whose actual state differs from what the log shows. The list is sent with every
// renewal.
func (o *owner) activities() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, l := range o.sortedGroups() {
		x, ok := l.problem(o.now)
		if !ok || !l.state.holdsGrant() || len(out) == maxActivities {
			continue
		}
		if x.FailedProbes > 0 && !x.Doubted && !o.st.Has(state.RuleReportedProbes) {
			continue
		}
		d := plan.GroupActivity{
			Group:        l.name,
			Epoch:        l.epoch,
			Resource:     x.ID,
			Op:           string(x.Op),
			Failed:       x.Failed,
			Unasked:      x.Unasked,
			FailedProbes: x.FailedProbes,
			For:          o.now - x.Since,
			Left:         x.Left,
			Incomplete:   l.firstStoppedAt != 0,
		}
		if g := o.st.Group(l.name); x.Op == resources.OpMonitor && o.st.ClientCheckRun(l.name) != 0 {
			d.Tolerated = !l.runner.MayBeFailing(func(id ids.Resource) bool { return g.OnFail(id) != state.OnFailIgnore })
		}
		// A group that an earlier process left running keeps serving while it is being adopted.
		isAdopting := l.leftover && !l.isRecoveringByAdoption()
		if isAdopting && l.runner.Phase() == resources.PhaseStopped {
			d.Op = string(resources.OpMonitor) // In an unmanaged group, a failed adoption of an address counts as a failed health check.
		} else if isAdopting && x.Op != resources.OpStop {
			if d.Op, d.Failed = string(resources.OpMonitor), false; d.For < plan.SlowOperationThreshold && !x.Inherited {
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

// truncateError shortens an error text to maxErrorLen bytes plus an ellipsis.
func truncateError(why string) string {
	if len(why) > maxErrorLen {
		return strings.ToValidUTF8(why[:maxErrorLen], "") + "..."
	}
	return why
}
