package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// LivenessProbe is the entry with which a leader tests that the other nodes are alive and store the log. It changes
// nothing, and each node sends a heartbeat as soon as it has applied it.
var LivenessProbe state.Command = state.LeaseTick{}

// DecideDrain returns the next step of a request to drain a node. v must be a leader's view. probe is the log
// index of a LivenessProbe that was proposed after the request arrived, or 0. Only a node that has applied it counts as
// alive, because a node that failed a moment ago still has recent heartbeats (rule 26).
func (v View) DecideDrain(q plan.DrainRequest, probe uint64) plan.DrainDecision {
	q.Unconfirmed = nil
	for _, n := range v.State.Nodes {
		hasApplied := func(p heartbeat.PeerView) bool { return p.Peer == n.Name && p.Beat.Applied >= probe }
		if !slices.ContainsFunc(v.Peers, hasApplied) && probe != 0 {
			q.Unconfirmed = append(q.Unconfirmed, n.Name)
		}
	}
	return plan.DecideDrain(v.State, v.Facts, q)
}

// stepDownIfDrained gives up the leadership of a drained node, so that the node's reboot needs no election, and
// reports whether it has asked for that. It waits until the groups have moved, because a transfer would delay them.
//
// A successor that is less fit than this node is accepted only while a requester is waiting for the drain. Such a
// successor might hand the leadership back. One that is cut off from another voter is never accepted.
func (d *leader) stepDownIfDrained() bool {
	if !d.st.Drain.Excludes(d.opt.Self) || d.st.Drain.Returned || d.stage != lifeUp || len(d.st.OwningBoots(d.opt.Self)) > 0 ||
		slices.ContainsFunc(d.plan.Groups, d.delaysDrain) {
		return false
	}
	var fit, usable []ids.Node
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if d.isFitSuccessor(n) {
			fit = append(fit, n.Name)
		}
		if n.Name != d.opt.Self && d.isVoter(n.Name) && d.peers.isReplicating(n.Name) && !d.peers.isLeaving(n.Name) && !d.isBridgeFor(n.Name) {
			usable = append(usable, n.Name)
		}
	}
	switch {
	case len(fit) > 0:
		d.stepDown(RankSuccessors(d.st, fit)[0])
	case len(usable) > 0 && !d.st.Drain.IsCompleted():
		d.stepDown(RankSuccessors(d.st, usable)[0])
	default:
		return false
	}
	return true
}

// delaysDrain reports whether g is a starting or stopping group for which the drain of this node has to wait. Any other
// group may stay in that state indefinitely, for example because its replica cannot catch up without the drained node.
func (d *leader) delaysDrain(g plan.GroupView) bool {
	if !g.Is(state.GroupStarting, state.GroupStopping) {
		return false
	}
	gc := d.st.Config.Group(g.Name)
	return gc != nil && slices.Contains(gc.Nodes, d.opt.Self) && !slices.Contains(d.st.Drain.AllowDown, g.Name)
}
