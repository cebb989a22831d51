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
	since  time.Duration
	failed bool
	older  bool // than this process: it was read from the log, or from a snapshot
	// freed is when the group lost its owner, or zero while it has one.
	freed time.Duration
}

// outages notes which groups are served once an entry is applied. Every node keeps it: who comes to lead tells for how
// long a service has been down.
func (d *leader) outages(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	if c, ok := cmd.(state.Started); ok { // what its owner said before is over
		for n, x := range d.doings {
			x.list = slices.DeleteFunc(slices.Clone(x.list), func(y plan.GroupActivity) bool { return y.Group == c.Group })
			d.doings[n] = x
		}
	}
	unstarted, _ := cmd.(state.StartFailed)
	only := state.AffectedGroup(cmd)
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if only != "" && g.Name != only {
			continue
		}
		dead := g.Epoch != 0 && d.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
		restarts := d.st.FormatEnabled(8) && g.RestartAt != 0
		if g.Phase == state.PhaseStarted && !dead && !restarts || g.Stopped && g.Epoch == 0 {
			delete(d.marks.outage, g.Name)
			continue
		}
		x, known := d.marks.outage[g.Name]
		if !known {
			x.since, x.older = d.now, d.inc.Gen == 0
			if dead {
				x.since -= max(0, d.peers.of(g.Owner.Node).Quiet)
			} else {
				x.since -= d.unanswered(g)
			}
		}
		x.failed = x.failed || dead || unstarted.Group == g.Name || g.Phase == state.PhaseStopFailed ||
			g.Why.Code == reason.MonitorFailed || g.Why.Code == reason.LeaseLost || d.recovers(g)
		d.marks.outage[g.Name] = x.ownedBy(g, d.now)
	}
}

// ownedBy returns the outage with freed brought up to date.
func (x outage) ownedBy(g *state.Group, now time.Duration) outage {
	if g.Epoch != 0 {
		x.freed = 0
	} else if x.freed == 0 {
		x.freed = now
	}
	return x
}

// unanswered is for how long a check of a group has had no answer: an order to stop it does not begin its outage anew.
func (d *leader) unanswered(g *state.Group) time.Duration {
	said := d.doings[g.Owner.Node]
	for _, x := range said.list {
		if x.Group == g.Name && x.Epoch == g.Epoch && x.Op == "monitor" && !x.Unasked {
			return x.For + d.now - said.at
		}
	}
	return 0
}

// unserved is that as facts. What a snapshot brought is as old as this process knows it.
func (d *leader) unserved() (out []plan.Outage) {
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		x, known := d.marks.outage[g.Name]
		if !known && g.Phase != state.PhaseStarted && !g.Stopped {
			x = outage{since: d.now, failed: plan.IsDisplacedByFailure(g), older: true}
		} else if !known {
			continue
		}
		x = x.ownedBy(g, d.now)
		d.marks.outage[g.Name] = x
		u := plan.Outage{Group: g.Name, Age: d.now - x.since, Failed: x.failed, Older: x.older}
		if g.Epoch == 0 {
			u.Unowned = d.now - max(x.freed, d.settled) // Reports need a leader.
		}
		out = append(out, u)
	}
	return out
}
