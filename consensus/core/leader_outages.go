package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// outage describes a group that no node is serving according to the log. It records when the outage began and
// whether a failure caused it, as opposed to a request.
type outage struct {
	since           time.Duration
	failed          bool
	predatesProcess bool // it was found in the replayed log or in a snapshot
	// unownedAt is when the group lost its owner, or zero while it has one.
	unownedAt time.Duration
}

// updateOutages updates the outages after cmd has been applied. Every node tracks them, so that a new leader
// can report how long a service has been down.
func (d *leader) updateOutages(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	if c, ok := cmd.(state.Started); ok { // The owner's earlier activity report for the group is obsolete.
		for n, x := range d.activity {
			x.list = slices.DeleteFunc(x.list, func(y plan.GroupActivity) bool { return y.Group == c.Group })
			d.activity[n] = x
		}
	}
	startFailed, _ := cmd.(state.StartFailed)
	if affected := cmp.Or(state.AffectedGroup(cmd), state.MovedGroup(cmd)); affected != "" {
		if g := d.st.Group(affected); g != nil {
			d.updateOutage(g, startFailed.Group == g.Name)
		}
		return
	}
	for i := range d.st.Groups {
		d.updateOutage(&d.st.Groups[i], startFailed.Group == d.st.Groups[i].Name)
	}
}

func (d *leader) updateOutage(g *state.Group, startFailed bool) {
	if g.Phase == state.PhaseRevoked {
		d.trackOrder(g, 0) // The pacing of stops cannot wait for the next complete plan.
	}
	fenced := g.Epoch != 0 && d.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) || g.LapseAt != 0 && g.Why.Code.Has(reason.OpensFence)
	restarts := g.RestartAt != 0
	if g.Phase == state.PhaseStarted && !fenced && !restarts || g.Stopped && g.Epoch == 0 {
		delete(d.times.outage, g.Name)
		return
	}
	x, known := d.times.outage[g.Name]
	if !known {
		x.since, x.predatesProcess = d.now, d.inc.Gen == 0
		if fenced {
			x.since -= d.sinceSignOfLife(g.Owner)
		} else {
			x.since -= d.unansweredCheckAge(g)
		}
	}
	x.failed = x.failed || fenced || startFailed || g.Phase == state.PhaseStopFailed ||
		g.Why.Code.Has(reason.ServiceFailure) || g.Why.Code == reason.LeaseLost || d.isRecovering(g)
	d.times.outage[g.Name] = x.withOwnership(g, d.now)
}

// heardLater returns NodeFact.HeardLater. It is more than a moment only if this node was cut off from n before n failed.
func (d *leader) heardLater(n ids.Node) (later time.Duration) {
	own := d.peers.view(n)
	if !own.Silent || !own.Ever {
		return 0
	}
	for _, voter := range d.voters() {
		other := d.peers.view(voter)
		for _, l := range other.Beat.Links {
			if gap := own.Age - other.Age - l.Age; l.Peer == n && l.Age >= 0 && gap > d.timing.Dead {
				later = max(later, gap)
			}
		}
	}
	return later
}

// sinceSignOfLife returns the time since an owner's latest heartbeat, or since its latest renewal if that is more recent. An
// owner that only sends heartbeats has stopped its groups at the end of its lease.
func (d *leader) sinceSignOfLife(owner ids.Incarnation) time.Duration {
	age := d.peers.view(owner.Node).Quiet - d.heardLater(owner.Node)
	if renewed, ok := d.leaseStamps.LeaseAge(d.now, owner.Node, owner.Boot); ok {
		age = max(min(age, renewed), renewed-d.timing.Lease+d.timing.StopBudget)
	}
	return max(0, age)
}

// withOwnership returns the outage with unownedAt updated for the group's current ownership.
func (x outage) withOwnership(g *state.Group, now time.Duration) outage {
	if g.Epoch != 0 {
		x.unownedAt = 0
	} else if x.unownedAt == 0 {
		x.unownedAt = now
	}
	return x
}

// unansweredCheckAge returns how long a health check of the group has been unanswered or the group has been cut off, or 0. That time is part
// of the outage, which does not start over when the group is ordered to stop.
func (d *leader) unansweredCheckAge(g *state.Group) time.Duration {
	report := d.activity[g.Owner.Node]
	for _, x := range report.list {
		if x.Group == g.Name && x.Epoch == g.Epoch && (x.Op == "monitor" && !x.Unasked || x.Op == plan.OpExtend) {
			return x.For + d.now - report.at
		}
	}
	return 0
}

// outageFacts returns the outages as planner facts. An outage that arrived in a snapshot counts from when this
// process first noticed it.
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
			// Nodes can report only to a leader, so earlier time does not count.
			u.Unowned = d.now - max(x.unownedAt, d.settledAt)
		}
		out = append(out, u)
	}
	return out
}
