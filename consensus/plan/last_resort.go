package plan

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// lastResorts lists the exclusions that are waived for a group that would otherwise not run, in order of preference. Each
// rule reports whether it accepts the node of a verdict.
var lastResorts = []func(*situation, Verdict) bool{
	(*situation).acceptsSlowOrFullDisk,
	(*situation).acceptsQuarantine,
	(*situation).acceptsRestartLimit,
	(*situation).acceptsStartBlocker,
	(*situation).acceptsPendingPowerOff,
}

// chooseLastResort picks an excluded node for an unowned group that has no eligible node.
func (c *situation) chooseLastResort() {
	if c.group.Epoch != 0 || !c.best.IsZero() {
		return
	}
	for _, accepts := range lastResorts {
		for i, verdict := range c.verdicts {
			if accepts(c, verdict) {
				c.best, c.verdicts[i].Is = c.v.get(verdict.Node).node.Up, VerdictChosen
				return
			}
		}
	}
}

// acceptsSlowOrFullDisk accepts a node that is low on disk space, or one that lags by less than half a lease but is storing
// entries and will therefore learn of the grant in time. A node that lags by more than a lease could not hold one.
func (c *situation) acceptsSlowOrFullDisk(verdict Verdict) bool {
	return verdict.Reason.Code == reason.NoRoom ||
		verdict.Reason.Code == reason.LogBehind && c.v.get(verdict.Node).fact.Lag < timingOf(c.s).Lease/2
}

// acceptsQuarantine accepts a quarantined node, which may fail again, but without which the group would not run at all.
func (c *situation) acceptsQuarantine(verdict Verdict) bool {
	return verdict.Reason.Code == reason.NodeQuarantined
}

// acceptsRestartLimit accepts a node on which the group exceeded its restart limit, once restartLimitRetryDelay has passed,
// because the cause may have gone away.
func (c *situation) acceptsRestartLimit(verdict Verdict) bool {
	if verdict.Reason.Code != reason.FailedOften || c.f.restartLimitRetryDelay(c.group) != 0 {
		return false
	}
	excluded := c.furtherExclusion(verdict.Node)
	return c.excludeAtGroupLimit(verdict.Node).IsZero() && (excluded.IsZero() || excluded.Code == reason.CannotStartThere)
}

// acceptsStartBlocker accepts a node with a start blocker, because only a start can show whether the blocker is real.
func (c *situation) acceptsStartBlocker(verdict Verdict) bool {
	return verdict.Reason.Code == reason.CannotStartThere
}

// acceptsPendingPowerOff accepts, for a group without data, a node that is excluded only because a delayed command may still
// power it off (rule 16).
func (c *situation) acceptsPendingPowerOff(verdict Verdict) bool {
	n := verdict.Node
	if verdict.Reason.Code != reason.LateAttempt || c.s.IsBarredByPowerOff(n, c.conf.Resources) || !isPowerOffWorthRisking(&c.s, c.f, n) {
		return false
	}
	x := c.v.get(n)
	isAvailable := !x.restrictions.Forbids(state.ActLastResort) && !x.markedForFencing && !c.s.IsPoweredOff(x.node)
	return isAvailable && c.excludeAfterFailure(n).IsZero() && c.excludeAtGroupLimit(n).IsZero() && c.furtherExclusion(n).IsZero()
}
