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
	if d.IsZero() {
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
			case r.Copies == "", r.Copies == state.Cloned && x.restrictions.WithoutDrain().Forbids(state.ActRunClones):
			case r.Copies != state.Cloned && g.Epoch == 0: // There is no primary to catch up with.
			case c == nil:
				return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID)).Text()
			case isReplicaBroken(c), r.Copies != state.Followed && c.Is != state.CopyReady:
				return ReplicaReason(r, *c).Text()
			case r.Copies == state.Promoted && !slices.Contains(s.WorkingReplicas(r.ID), n):
				return "its replica of " + string(r.ID) + " is not in sync yet"
			}
		}
	}
	return ""
}

// isKeptDownByDrain reports whether the group, which has no eligible node, could run on the drained node.
// A group waits for a replica that is about to become ready, because that is normal during a switchover.
func (c *situation) isKeptDownByDrain() bool {
	g, n := c.group, c.s.Drain.Node
	awaitsGrant := g.Epoch == 0 && !g.Stopped && g.Halted == "" && !g.Restrictions(n).Forbids(state.ActManage)
	if !awaitsGrant || slices.Contains(c.s.Drain.AllowDown, g.Name) || !c.quorumShutdown.IsZero() {
		return false
	}
	drained := false
	for _, x := range c.verdicts {
		if (x.Reason.Code == reason.CopyUnheard || x.Reason.Code == reason.CopyBusy) && !c.reportsOverdue {
			return false
		}
		drained = drained || x.Reason.Code == reason.NodeDrained
	}
	if !drained || !c.excludeAfterFailure(n).IsZero() || !c.excludeAtGroupLimit(n).IsZero() {
		return false
	}
	why := c.furtherExclusion(n)
	if report := c.s.LatestReplicaReport(ids.Resource(why.Get("resource")), n); why.Code == reason.CopyBusy && report != nil {
		return report.Is == state.CopyStopped // The drain has stopped this clone.
	}
	return why.IsZero() || why.Code == reason.NodeQuarantined || why.Code == reason.NoRoom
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
