package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// failLostReplicas simulates the effect of the node failures on replicated resources. Surviving owners remove
// the failed nodes from their in-sync sets, and a failed external leader is replaced.
func (w *world) failLostReplicas() {
	for _, gc := range w.s.Config.Groups {
		for _, r := range gc.Resources {
			for _, n := range w.assume.Lost {
				switch c := w.s.LatestReplicaReport(r.ID, n); {
				case r.Copies == state.Promoted:
					w.removeFromInSyncSet(w.s.Group(gc.Name), r.ID, n)
				case r.Copies == state.Followed && c != nil && c.Is == state.CopyReady:
					w.electExternalLeader(gc, r.ID)
				}
			}
		}
		if why := describeBlockedWrites(&w.s, &gc, w.assume.Lost...); why != "" && len(w.assume.Lost) > 0 && !w.s.Group(gc.Name).Stopped {
			w.addStep(Step{Kind: StepChange, Group: gc.Name, Text: why})
		}
	}
}

// removeFromInSyncSet has the group's owner, if it survives, remove failed node n from the in-sync set of
// resource r.
func (w *world) removeFromInSyncSet(g *state.Group, r ids.Resource, n ids.Node) {
	if g.Epoch == 0 || !w.isAlive(g.Owner.Node) || !slices.Contains(w.s.Replica(r).Complete, n) ||
		!w.tryApply(state.ReplicaSet{Resource: r, Inc: g.Owner, Epoch: g.Epoch, Node: n, Why: "the node failed"}) {
		return
	}
	w.addStep(Step{
		Kind:  StepChange,
		Node:  g.Owner.Node,
		Group: g.Name,
		Text:  fmt.Sprintf("%s continues without the replica on %s: the in-sync replicas of %s are on %s", g.Owner.Node, n, r, state.JoinNodes(w.s.Replica(r).Complete)),
	})
}

// electExternalLeader makes the first surviving node whose replica is not broken the external leader that the
// group follows. The target of an operator's move is tried first. It reports whether a leader was elected.
func (w *world) electExternalLeader(gc state.GroupConfig, r ids.Resource) bool {
	for _, n := range moveToFront(slices.Clone(gc.Nodes), w.s.Group(gc.Name).MoveTo) {
		if c := w.s.LatestReplicaReport(r, n); w.isAlive(n) && c != nil && !isReplicaBroken(c) {
			return w.applyAndRecord(state.ReplicaReport{Resource: r, Copy: state.Copy{Node: n, Boot: c.Boot, Is: state.CopyReady}}, Step{
				Kind:  StepUnsure,
				Node:  n,
				Group: gc.Name,
				Text:  fmt.Sprintf("group %s waits until %s reports a leader, assumed here to be %s", gc.Name, r, n),
			})
		}
	}
	return false
}

// reportReplicas has the surviving nodes report the state of their replicas. It returns true if anything
// changed.
func (w *world) reportReplicas() (progressed bool) {
	for _, gc := range w.s.Config.Groups {
		for _, r := range gc.Resources {
			if r.Copies == "" {
				continue
			}
			fresh := len(w.s.Replica(r.ID).Copies) == 0
			for _, n := range gc.NodesFor(&r) {
				if w.isAlive(n) && w.s.Node(n) != nil {
					progressed = w.reportReplica(gc, r, n) || progressed
				}
			}
			if fresh && r.Copies == state.Followed {
				progressed = w.electExternalLeader(gc, r.ID) || progressed
			}
		}
	}
	return progressed
}

// reportReplica has node n report the state of its replica of r, and returns true if that changed the state. An
// existing replica keeps its state, except that a stopped one starts if its group is not stopped. A replica
// that a new configuration adds is assumed to be healthy, and the data is assumed to be on the node that runs
// the group, or otherwise on its first node.
func (w *world) reportReplica(gc state.GroupConfig, r state.ResourceConfig, n ids.Node) bool {
	g, previous := w.s.Group(gc.Name), w.s.LatestReplicaReport(r.ID, n)
	c := *cmp.Or(previous, &state.Copy{Node: n, Boot: w.s.Node(n).Up.Boot, Is: state.CopyReady})
	switch {
	case previous == nil && r.Copies == state.Followed:
		c.Is = state.CopyBusy
	case previous == nil && n == cmp.Or(w.initialOwners[g.Name], g.MoveTo, gc.Nodes[0]):
		c.Origin = assumedOrigin
	case c.Is == state.CopyStopped && !g.Stopped:
		c.Is, c.Why = state.CopyReady, ""
		if w.s.Replica(r.ID).Version == 0 && n == cmp.Or(g.MoveTo, gc.Nodes[0]) {
			c.Origin = assumedOrigin
		}
	}
	if c.Origin == assumedOrigin && r.Copies == state.Promoted && len(gc.Nodes) > 1 && g.LastEpoch == 0 && g.MoveTo == "" && w.s.Replica(r.ID).Version == 0 {
		w.undecided[g.Name] = r.ID
	}
	if g.LapseAt != 0 && r.Copies == state.Promoted && n != g.Owner.Node && canDetach(&w.s, r.ID, n) {
		c.Detached = g.Epoch
	}
	if g.Epoch == 0 && c.After != g.LastEpoch {
		c.After, c.Score, c.Primary = g.LastEpoch, 0, false // The previous owner has demoted its replica.
	}
	return (previous == nil || c != *previous) && w.tryApply(state.ReplicaReport{Resource: r.ID, Copy: c})
}

// assumedOrigin marks the replica that a forecast assumes to have the data.
const assumedOrigin = "assumed"

// markIfAssumed rewords the grant or the start of a group whose node depends on data that picket has not seen yet.
func (w *world) markIfAssumed(s Step) Step {
	if len(w.undecided) == 0 || s.Kind != StepGrant && s.Kind != StepStart {
		return s
	}
	r := w.undecidedResource(s.Group)
	if r == "" {
		return s
	}
	text := fmt.Sprintf("group %s is granted to the node with the newest data of %s, or waits for an operator if picket cannot tell which that is", s.Group, r)
	if s.Kind == StepStart {
		text = fmt.Sprintf("that node starts group %s: %s", s.Group, state.JoinResources(w.running[s.Group]))
	}
	return Step{Kind: s.Kind, Node: s.Node, Group: s.Group, Assumed: true, Text: text}
}

// undecidedResource returns the resource whose unknown data decides where group g runs, or "".
func (w *world) undecidedResource(g ids.Group) ids.Resource {
	r := w.undecided[g]
	for _, anchor := range cmp.Or(w.s.Config.Group(g), &state.GroupConfig{}).With {
		r = cmp.Or(r, w.undecidedResource(anchor))
	}
	return r
}
