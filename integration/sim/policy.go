package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// These are the values of Options.Policies.
const (
	noPolicies        = iota
	colocatedPolicies // The second group runs with and after the first, and the third runs apart from the first.
	chainedPolicies   // Each group starts after the previous one, and a node owns at most two groups.
	numPolicyKinds
)

// addPolicies adds the world's placement constraints and failure limits to c. The groups must still be in the
// order in which they were created.
func (w *World) addPolicies(c *state.Config) {
	for i := range c.Groups {
		g := &c.Groups[i]
		switch first, before := groupName(0), groupName(max(i-1, 0)); {
		case w.opt.Policies == colocatedPolicies && i == 1:
			g.With, g.After = []ids.Group{first}, []ids.Group{first}
		case w.opt.Policies == colocatedPolicies && i == 2:
			g.Apart = []ids.Group{first}
		case w.opt.Policies == chainedPolicies && i > 0:
			g.After = []ids.Group{before}
		}
	}
	if w.opt.Unaided {
		c.Quarantine = &state.Limit{Count: 2, Window: time.Minute}
		for i := range c.Groups {
			c.Groups[i].Restarts = &state.Limit{Count: 1, Window: 30 * time.Second}
		}
	} else if !w.opt.Orders {
		c.Quarantine = &state.Limit{}
	}
	for i := range c.Nodes {
		if w.opt.Policies == chainedPolicies {
			c.Nodes[i].MaxGroups = 2 + w.opt.Many
		}
	}
}

// removeGroup removes the i-th group from c, along with all constraints that refer to it.
func removeGroup(c *state.Config, i int) {
	name := c.Groups[i].Name
	c.Groups = slices.Delete(c.Groups, i, i+1)
	drop := func(list []ids.Group) []ids.Group {
		return slices.DeleteFunc(list, func(n ids.Group) bool { return n == name })
	}
	for k := range c.Groups {
		g := &c.Groups[k]
		g.With, g.Apart, g.After = drop(g.With), drop(g.Apart), drop(g.After)
	}
}

// checkGrantPolicies checks a grant against the placement constraints, in the state to which it was applied.
func (w *World) checkGrantPolicies(old state.State, index uint64, cmd state.Grant) {
	gc := old.Config.Group(cmd.Group)
	owns := 0
	for _, o := range old.Groups {
		there := o.Epoch != 0 && o.Owner.Node == cmd.To.Node
		if there {
			owns++
		}
		oc := old.Config.Group(o.Name)
		switch {
		case slices.Contains(gc.With, o.Name) && !there:
			w.violationf("[%d] %s is granted to %s without %s", index, cmd.Group, cmd.To.Node, o.Name)
		case slices.Contains(gc.After, o.Name) && o.Phase != state.PhaseStarted:
			w.violationf("[%d] %s is granted before %s runs", index, cmd.Group, o.Name)
		case there && (slices.Contains(gc.Apart, o.Name) || oc != nil && slices.Contains(oc.Apart, cmd.Group)):
			w.violationf("[%d] %s is granted to %s beside %s", index, cmd.Group, cmd.To.Node, o.Name)
		}
	}
	if most := old.Config.Node(cmd.To.Node).MaxGroups; most > 0 && owns >= most {
		w.violationf("[%d] %s is granted to %s, which owns %d groups", index, cmd.Group, cmd.To.Node, owns)
	}
}

// checkRevokeOrder checks that a group is revoked only after the groups that are ordered after it have stopped.
// It applies only to gentle worlds, in which no node fails.
func (w *World) checkRevokeOrder(old state.State, index uint64, name ids.Group) {
	if !w.gentle {
		return
	}
	for _, g := range old.Groups {
		gc := old.Config.Group(g.Name)
		if m := w.machine(g.Owner.Node); gc == nil || !slices.Contains(gc.After, name) || m == nil || m.boot != g.Owner.Boot {
			continue
		} else if slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return m.running[r.ID] != nil }) {
			w.violationf("[%d] %s has to stop while %s, which comes after it, runs on %s", index, name, g.Name, m.name)
		}
	}
}

// checkOptionalMove counts the moves that stop a working group for a better node, and checks that a separation is neither early nor futile.
func (w *World) checkOptionalMove(old state.State, index uint64, cmd state.Revoke) {
	if cmd.Why.Code == reason.Failback || cmd.Why.Code == reason.MovesApart {
		w.optionalMoves++
	}
	if cmd.Why.Code != reason.MovesApart {
		return
	}
	g, other, to := old.Group(cmd.Group), old.Group(ids.Group(cmd.Why.Get("other"))), ids.Node(cmd.Why.Get("node"))
	if other != nil && (other.Owner.Node != g.Owner.Node || other.Phase == state.PhaseGranted) {
		w.violationf("[%d] %s leaves %s before %s has started there", index, g.Name, g.Owner.Node, other.Name)
	}
	if slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Node == to && f.Start }) {
		w.violationf("[%d] %s is stopped for %s, where it has failed to start", index, g.Name, to)
	}
}

// checkStopOrder checks, when a resource stops, that no group that is ordered after its group is still running.
// It applies only if World.onlyPlannedStops is set.
func (w *World) checkStopOrder(m *machine, name ids.Group) {
	if !w.onlyPlannedStops {
		return
	}
	for _, gc := range w.baseConfig().Groups {
		for _, o := range w.machines {
			for _, r := range o.runningResources() {
				if slices.Contains(gc.After, name) && o.running[r].group == gc.Name {
					w.violationf("%s stops on %s while %s, which comes after it, runs on %s", name, m.name, gc.Name, o.name)
				}
			}
		}
	}
}

// runTimedOverride runs a random operator command that expires automatically, such as a temporary standby or
// ban.
func (w *World) runTimedOverride(n ids.Node, g ids.Group) {
	d := w.randomDuration(2*time.Second, 30*time.Second)
	w.submitOperatorCommand([]state.Command{
		state.NodeMode{Node: n, Standby: true, For: d, Operator: "root"},
		state.NodeMaintenance{Node: n, For: d, Operator: "root"},
		state.Move{Group: g, To: n, For: d, Operator: "root"},
		state.GroupBan{Group: g, Node: n, For: d, Operator: "root"},
		state.GroupManage{Group: g, Unmanaged: true, For: d, Operator: "root"},
	}[w.rng.IntN(5)])
}

// exceedsFenceLimit reports whether a node has been fenced often enough to be quarantined.
func (w *World) exceedsFenceLimit(n ids.Node) bool {
	_, _, is := w.ledger.head.ExceedsFenceLimit(n)
	return is
}
