package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// longDrain is how long a node may hold the drain lock before that becomes a warning. It allows for installing
// updates and for the reboot of a large server.
const longDrain = 30 * time.Minute

// drainOps returns the operation that releases the drain lock of a node that is back, or that suspends a drain that
// keeps a group down.
func drainOps(s state.State, v nodeViews, placements []placement) []Op {
	d := s.Drain
	if d.IsZero() || !s.Has(state.RuleDrain) { // A forecast assumes a drain in any format.
		return nil
	}
	op := func(step state.DrainStep, g ids.Group) []Op {
		return []Op{{fmt.Sprintf("drain/%d/%s", d.Entry, step), state.NodeDrain{Node: d.Node, Step: step, Entry: d.Entry, Group: g}}}
	}
	if d.Returned && describeUnfinishedReturn(&s, v.get(d.Node)) == "" {
		return op(state.DrainReturn, "")
	}
	for _, p := range placements {
		if p.needsDrainedNode {
			return op(state.DrainSuspend, p.group.Name)
		}
	}
	return nil
}

// describeUnfinishedReturn explains why node x, which has returned from a drain, cannot stand in for another node
// yet. It returns "" if it can.
func describeUnfinishedReturn(s *state.State, x *nodeView) string {
	n := x.node.Name
	if !x.isStaying() {
		return "it " + x.describeDeparture()
	}
	if why := x.replicationProblem(timingOf(*s)); !why.IsZero() {
		return why.Text()
	}
	for i := range s.Config.Groups {
		gc := &s.Config.Groups[i]
		g := s.Group(gc.Name)
		if g.Stopped || g.Unmanaged || !slices.Contains(gc.Nodes, n) {
			continue
		}
		for j := range gc.Resources {
			r := &gc.Resources[j]
			switch c := s.LatestReplicaReport(r.ID, n); {
			case r.Copies == "", r.Copies == state.Cloned && x.node.Standby:
			case r.Copies != state.Cloned && g.Epoch == 0: // There is no primary to catch up with.
			case c == nil:
				return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID)).Text()
			case isReplicaBroken(c), r.Copies != state.Followed && c.Is != state.CopyReady:
				return ReplicaReason(r, *c).Text()
			case r.Copies == state.Promoted && !slices.Contains(s.Replica(r.ID).Complete, n):
				return "its replica of " + string(r.ID) + " is not in sync yet"
			}
		}
	}
	return ""
}

// isKeptDownByDrain reports whether the group, which has no eligible node, could run on the drained node.
// otherExclusion is as in chooseNode. A group waits for a replica that is about to become ready, because that
// is normal during a switchover.
func (p *placement) isKeptDownByDrain(s *state.State, f Facts, v nodeViews, otherExclusion func(ids.Node) reason.Reason) bool {
	g, n := p.group, s.Drain.Node
	if g.Epoch != 0 || g.Stopped || g.Unmanaged || g.Halted != "" || slices.Contains(s.Drain.AllowDown, g.Name) || !p.quorumShutdown.IsZero() {
		return false
	}
	drained := false
	for _, x := range p.verdicts {
		if (x.Reason.Code == reason.CopyUnheard || x.Reason.Code == reason.CopyBusy) && !p.reportsOverdue {
			return false
		}
		drained = drained || x.Reason.Code == reason.NodeDrained
	}
	if !drained || !f.failureExclusion(p.conf, g, n).IsZero() || !v.get(n).groupLimitExclusion(g).IsZero() {
		return false
	}
	why := otherExclusion(n)
	if c := s.LatestReplicaReport(ids.Resource(why.Get("resource")), n); why.Code == reason.CopyBusy && c != nil {
		return c.Is == state.CopyStopped // The drain has stopped this clone.
	}
	return why.IsZero() || why.Code == reason.NodeQuarantined || why.Code == reason.NoRoom
}

// drainReleaseReason returns the reason why a drained owner must release the group, or the zero Reason. Unlike a node
// on standby, it keeps a group that has nowhere else to go, unless the operator allows that group to be down.
func (p *placement) drainReleaseReason(s *state.State) reason.Reason {
	owner := p.group.Owner.Node
	canMove := !p.best.IsZero() && p.waitReason.IsZero()
	mayBeDown := slices.Contains(s.Drain.AllowDown, p.group.Name) && p.waitReason.Code != reason.WaitsForLog
	if !s.Drain.Excludes(owner) || !canMove && !mayBeDown {
		return reason.Reason{}
	}
	return reason.New(reason.NodeDrained, "node", string(owner))
}

// drainConditions reports the holder of the drain lock, and warns if it is no longer safe for that node to go down or
// if it has held the lock for long.
func drainConditions(s state.State, f Facts, v nodeViews) (out []Condition) {
	d := s.Drain
	if d.IsZero() {
		return nil
	}
	add := func(r reason.Reason) { out = append(out, Condition{string(d.Node), r}) }
	x, name := v.get(d.Node), string(d.Node)
	if d.SuspendedFor != "" {
		add(reason.New(reason.DrainSuspended, "node", name, "group", string(d.SuspendedFor)))
	}
	if why := quorumStopObstacle(s, f, v, d.Node); !why.IsZero() && x.isStaying() && !d.Returned {
		add(reason.New(reason.DrainUnsafe, "node", name, "why", why.Text()))
	}
	held := d.HeldReason()
	if waits := describeUnfinishedReturn(&s, x); d.Returned && waits != "" {
		add(reason.New(reason.DrainReturning, "node", name, "why", waits))
	}
	if f.pendingExpiryAge(d.Entry) >= longDrain {
		held.Code = reason.DrainHeldLong
	}
	add(held)
	return out
}
