package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file keeps a group away from a node that has yet to stop it, and reports where a group that has failed over
// without fencing may still be running (rule 31).

// unfinishedStopExclusion returns the reason why node x cannot start the group until it has stopped what it ran under an
// earlier grant, or the zero Reason.
func (x *nodeView) unfinishedStopExclusion(s *state.State, conf *state.GroupConfig) reason.Reason {
	if len(s.FormerOwners) == 0 {
		return reason.Reason{}
	}
	if x.unfinishedStops == nil {
		x.unfinishedStops = state.IndexUnfinishedStops(s.FormerOwners, x.node.Name)
	}
	former := x.unfinishedStops.Blocking(conf.Name, conf.Resources)
	if former == nil {
		return reason.Reason{}
	}
	return stoppingReason(former)
}

func stoppingReason(former *state.FormerOwner) reason.Reason {
	return withStopAdvice(reason.New(reason.FormerOwnerStopping, "node", string(former.Owner.Node), "group", string(former.Group)), former)
}

// withStopAdvice replaces the advice to finish a stop manually where that would acknowledge suspended writes.
func withStopAdvice(why reason.Reason, former *state.FormerOwner) reason.Reason {
	if !former.HasSuspendedDisk() {
		return why
	}
	return why.WithRemedy(reason.Do("do not resume DRBD's writes; reset " + string(former.Owner.Node) + " if it does not reset itself " +
		"(see 'Recover the former primary' in docs/how-to/drbd.md)"))
}

func (c *situation) excludeUnfinishedStop(n ids.Node) reason.Reason {
	if c.group.Owner.Node == n {
		return reason.Reason{}
	}
	if c.conf.Failback && c.group.Phase == state.PhaseStarted { // A group that failed back would keep the node from resetting itself.
		for i := range c.s.FormerOwners {
			if former := &c.s.FormerOwners[i]; former.Owner.Node == n && former.HasSuspendedDisk() {
				return stoppingReason(former)
			}
		}
	}
	return c.v.get(n).unfinishedStopExclusion(&c.s, c.conf)
}

// formerOwnerConditions reports each former owner whose stop has failed, or that may be running more than expired addresses.
func formerOwnerConditions(s *state.State, f Facts) (out []Condition) {
	for i := range s.FormerOwners {
		former := &s.FormerOwners[i]
		node, group := string(former.Owner.Node), string(former.Group)
		failed := slices.IndexFunc(f.Doings, func(d GroupActivity) bool { return d.Epoch == former.Epoch && d.Op == "stop" && d.Failed })
		switch {
		case failed >= 0:
			d := &f.Doings[failed]
			why := reason.New(reason.FormerOwnerStuck, "group", group, "node", node, "resource", string(d.Resource), "why", d.Why)
			out = append(out, Condition{group, withStopAdvice(why, former)})
		case len(former.Lasting) > 0:
			out = append(out, Condition{group,
				reason.New(reason.FormerOwner, "group", group, "node", node, "resources", joinResources(former.Lasting))})
		}
	}
	return out
}

func joinResources(list []ids.Resource) string {
	out := string(list[0])
	for _, r := range list[1:] {
		out += ", " + string(r)
	}
	return out
}
