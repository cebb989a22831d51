package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// outage is since when nobody serves a group, by the log, and whether something failed: else it was ordered.
type outage struct {
	since           time.Duration
	failed          bool
	predatesProcess bool // than this process: it was read from the log, or from a snapshot
	// unownedAt is when the group lost its owner, or zero while it has one.
	unownedAt time.Duration
}

// updateOutages notes which groups are served once an entry is applied. Every node keeps it: who comes to lead tells for how
// long a service has been down.
func (d *leader) updateOutages(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	if c, ok := cmd.(state.Started); ok { // what its owner said before is over
		for n, x := range d.activity {
			x.list = slices.DeleteFunc(slices.Clone(x.list), func(y plan.GroupActivity) bool { return y.Group == c.Group })
			d.activity[n] = x
		}
	}
	startFailed, _ := cmd.(state.StartFailed)
	affected := state.AffectedGroup(cmd)
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if affected != "" && g.Name != affected {
			continue
		}
		fenced := g.Epoch != 0 && d.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
		restarts := d.st.FormatEnabled(8) && g.RestartAt != 0
		if g.Phase == state.PhaseStarted && !fenced && !restarts || g.Stopped && g.Epoch == 0 {
			delete(d.times.outage, g.Name)
			continue
		}
		x, known := d.times.outage[g.Name]
		if !known {
			x.since, x.predatesProcess = d.now, d.inc.Gen == 0
			if fenced {
				x.since -= max(0, d.peers.view(g.Owner.Node).Quiet)
			} else {
				x.since -= d.unansweredCheckAge(g)
			}
		}
		x.failed = x.failed || fenced || startFailed.Group == g.Name || g.Phase == state.PhaseStopFailed ||
			g.Why.Code == reason.MonitorFailed || g.Why.Code == reason.LeaseLost || d.isRecovering(g)
		d.times.outage[g.Name] = x.withOwnership(g, d.now)
	}
}

// withOwnership returns the outage with freed brought up to date.
func (x outage) withOwnership(g *state.Group, now time.Duration) outage {
	if g.Epoch != 0 {
		x.unownedAt = 0
	} else if x.unownedAt == 0 {
		x.unownedAt = now
	}
	return x
}

// unansweredCheckAge is for how long a check of a group has had no answer: an order to stop it does not begin its outage anew.
func (d *leader) unansweredCheckAge(g *state.Group) time.Duration {
	report := d.activity[g.Owner.Node]
	for _, x := range report.list {
		if x.Group == g.Name && x.Epoch == g.Epoch && x.Op == "monitor" && !x.Unasked {
			return x.For + d.now - report.at
		}
	}
	return 0
}

// outageFacts is that as facts. What a snapshot brought is as old as this process knows it.
func (d *leader) outageFacts() (out []plan.Outage) {
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		x, known := d.times.outage[g.Name]
		if !known && g.Phase != state.PhaseStarted && !g.Stopped {
			x = outage{since: d.now, failed: plan.IsDisplacedByFailure(g), predatesProcess: true}
		} else if !known {
			continue
		}
		x = x.withOwnership(g, d.now)
		d.times.outage[g.Name] = x
		u := plan.Outage{Group: g.Name, Age: d.now - x.since, Failed: x.failed, Older: x.predatesProcess}
		if g.Epoch == 0 {
			u.Unowned = d.now - max(x.unownedAt, d.settledAt) // Reports need a leader.
		}
		out = append(out, u)
	}
	return out
}
