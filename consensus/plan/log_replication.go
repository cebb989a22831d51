package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// IsReplicating reports whether, as far as the leader can tell, the node receives and stores the Raft log. A
// node that does not store entries cannot contribute to a quorum or be granted a group.
func (f NodeFact) IsReplicating(t state.Timing) bool { return f.Mute < t.Dead && !f.isLogStalled(t) }

// isLogStalled reports whether the node has lacked entries, and has stored none, for at least the Dead timeout.
func (f NodeFact) isLogStalled(t state.Timing) bool { return f.Lag >= t.Dead && f.Still >= t.Dead }

// AtSteadyState returns a copy of the facts as they will be once replication has settled. A node that stores
// the Raft log has caught up, and a node that is stalled or does not answer stays that way.
func (f Facts) AtSteadyState(s state.State) Facts {
	t := timingOf(s)
	f.Nodes = slices.Clone(f.Nodes)
	for i := range f.Nodes {
		x := &f.Nodes[i]
		unreachable, stalled := x.Mute >= t.Dead, x.isLogStalled(t)
		x.Lag, x.Still, x.Mute, x.NeverAnswered = 0, 0, 0, false
		if x.Ever && !x.Silent {
			x.Age = 0
		}
		if stalled {
			x.Lag, x.Still = maxAge, maxAge
		}
		if unreachable {
			x.Mute = maxAge
		}
	}
	return f
}

// replicationProblem returns the reason why the node's Raft log replication prevents a grant to it, or the zero Reason.
// A lag shorter than t.Dead is not a problem.
func (x *nodeView) replicationProblem(t state.Timing) reason.Reason {
	n := string(x.node.Name)
	switch f := x.fact; {
	case x.self:
		return reason.Reason{}
	case f.Mute >= t.Dead:
		return reason.New(reason.LogUnreached, "node", n)
	case f.isLogStalled(t):
		return reason.New(reason.LogStands, "node", n, "age", formatDuration(f.Lag))
	case f.Lag >= t.Dead:
		return reason.New(reason.LogBehind, "node", n, "age", formatDuration(f.Lag))
	}
	return reason.Reason{}
}

// logReplicationExclusion returns the reason why Raft log replication excludes node n from owning group g, or the zero
// Reason. It never excludes the current owner: an owner that cannot renew its lease becomes lost under rule 20,
// and any other owner is healthy.
func (v nodeViews) logReplicationExclusion(s state.State, g *state.Group, n ids.Node) reason.Reason {
	if g.Epoch != 0 && g.Owner.Node == n {
		return reason.Reason{}
	}
	return v.get(n).replicationProblem(timingOf(s))
}

// livenessWaitReason returns a reason to wait if the best node has yet to show that it is alive and stores
// the Raft log, and otherwise the zero Reason.
//
// A node that has missed two heartbeats may have just failed, as is typical of the previous leader. No group is
// granted to it or released for it until it sends a heartbeat or is declared lost. In addition, if nothing has
// been written for a whole lease, a hung disk looks the same as an idle one, so the leader writes an entry to
// find out. The wait normally lasts one heartbeat.
//
// A new leader needs t.Dead to notice that a node does not answer Raft messages, so it also waits for the node's
// first answer. The nodes that have completed its election have given that answer already.
func (p *placement) livenessWaitReason(s state.State, v nodeViews) reason.Reason {
	x, t := v.get(p.best.Node), timingOf(s)
	switch {
	case x.self || (p.group.Epoch != 0 && p.group.Owner == p.best):
		return reason.Reason{}
	case x.fact.Age > 2*t.Interval, x.fact.NeverAnswered:
	case p.group.Epoch != 0 || x.fact.Lag >= t.Dead || x.fact.Still < t.Lease:
		return reason.Reason{}
	}
	return reason.New(reason.WaitsForLog, "node", string(p.best.Node))
}

// logWarningFactor is the multiple of the Dead timeout for which a node's Raft log must be stalled before a
// condition reports it. The node is excluded after one timeout, but a machine that is briefly busy needs no
// warning.
const logWarningFactor = 3

// logReplicationConditions reports the online nodes that do not receive or store the Raft log.
func logReplicationConditions(s state.State, v nodeViews) []Condition {
	var out []Condition
	t := timingOf(s)
	t.Dead *= logWarningFactor
	for i := range v {
		x := &v[i]
		if r := x.replicationProblem(t); x.state() == state.NodeOnline && (r.Code == reason.LogUnreached || r.Code == reason.LogStands) {
			out = append(out, Condition{string(x.node.Name), r})
		}
	}
	return out
}
