package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// DrainRequest is an operator's request to drain a node. The requester repeats it until the node is drained, and the
// leader remembers nothing in between, so a request that is no longer repeated is never granted.
type DrainRequest struct {
	StopQuery
	Operator string
	Keep     bool
	// Entry is the state.Drain.Entry of the drain for which the requester is waiting, or 0 if it has none yet.
	Entry uint64
}

// DrainDecision is the leader's response to one DrainRequest. If it is the zero value, the node is drained and may go
// down.
type DrainDecision struct {
	// Cmd is the entry to propose, or nil.
	Cmd *state.NodeDrain
	// Refused is why the node cannot be drained now. Waiting is what a drain that has begun is waiting for.
	Refused, Waiting reason.Reason
}

// ReliesOnSurvivors reports whether the decision lets the drain proceed. The caller must then write an entry to
// test that the other nodes are alive, and decide again with StopQuery.Unconfirmed.
func (d DrainDecision) ReliesOnSurvivors() bool { return d.Refused.IsZero() && d.Waiting.IsZero() }

// DecideDrain returns the next step for a request.
func DecideDrain(s state.State, f Facts, q DrainRequest) DrainDecision {
	d, name := s.Drain, string(q.Node)
	switch {
	case q.Entry != 0 && (q.Entry != d.Entry || q.Node != d.Node):
		return DrainDecision{Refused: reason.New(reason.DrainEnded, "node", name)}
	case q.Entry != 0 && d.SuspendedFor != "": // Every further attempt would cause another outage.
		return DrainDecision{Refused: reason.New(reason.DrainSuspended, "node", name, "group", string(d.SuspendedFor))}
	}
	for _, g := range q.AllowDown {
		if s.Group(g) == nil {
			return DrainDecision{Refused: reason.New(reason.RefusedUnknown, "what", "group", "name", string(g))}
		}
	}
	f = sortedFacts(f)
	v, why := assessNodes(s, f), StopObstacle(s, f, q.StopQuery)
	if why.IsZero() && !q.Keep && !d.Keep {
		why = imminentReturnReason(v.get(q.Node))
	}
	cmd := &state.NodeDrain{Node: q.Node, Entry: d.Entry, Operator: q.Operator, Revision: s.Revision}
	for i := range v {
		if x := &v[i]; x.node.Name != q.Node && x.isStaying() && x.node.Role != state.ReplicaOnly {
			cmd.Survivors = append(cmd.Survivors, x.node.Up)
		}
	}
	acquires := !d.Excludes(q.Node) || d.Returned || q.Keep && !d.Keep ||
		slices.ContainsFunc(q.AllowDown, func(g ids.Group) bool { return !slices.Contains(d.AllowDown, g) })
	switch {
	case !why.IsZero() && (acquires || q.Entry == 0 && d.IsCompleted()):
		return DrainDecision{Refused: why}
	case acquires:
		cmd.Step, cmd.Keep, cmd.AllowDown = state.DrainAcquire, q.Keep, q.AllowDown
		return DrainDecision{Cmd: cmd}
	case why.IsZero():
		why = remainingDrainWork(&s, v.get(q.Node))
	}
	switch {
	case d.IsCompleted():
		return DrainDecision{Waiting: why}
	case why.IsZero():
		cmd.Step = state.DrainComplete
		return DrainDecision{Cmd: cmd}
	case f.pendingExpiryAge(d.Pending.Entry) >= d.Pending.For/4:
		return DrainDecision{Cmd: &state.NodeDrain{Node: q.Node, Step: state.DrainRenew, Entry: d.Entry}, Waiting: why}
	}
	return DrainDecision{Waiting: why}
}

// imminentReturnReason returns the reason why node x cannot be drained while it is down or on its way down, or the zero
// Reason. Its return would release the lock, and the requester might take it down only after that.
func imminentReturnReason(x *nodeView) reason.Reason {
	if x.present && !x.isMarkedForFencing() && !x.node.Leaving && !x.fact.Leaving {
		return reason.Reason{}
	}
	name := string(x.node.Name)
	return reason.New(reason.UnsafeUnconfirmed, "node", name, "why", "it "+x.describeDeparture()+", and its return would release the drain lock",
		"do", "wait until the node is back; to drain it while it is down, run: picket node drain "+name+" --keep")
}

// remainingDrainWork returns what node x has yet to give up before it is drained, or the zero Reason.
func remainingDrainWork(s *state.State, x *nodeView) reason.Reason {
	n := x.node.Name
	still := func(what string) reason.Reason {
		return reason.New(reason.NodeDraining, "node", string(n), "why", "it still has "+what)
	}
	for i := range s.Groups {
		g, gc := &s.Groups[i], s.Config.Group(s.Groups[i].Name)
		if g.Owner.Node == n {
			return still("group " + string(g.Name))
		}
		if gc == nil || g.Unmanaged || g.LastEpoch == 0 || !x.present || !slices.Contains(gc.Nodes, n) {
			continue
		}
		for _, r := range gc.Resources {
			if c := s.LatestReplicaReport(r.ID, n); r.Copies == state.Cloned && c != nil && (c.Is == state.CopyReady || c.Is == state.CopyBusy) {
				return still("a clone of " + string(r.ID))
			}
		}
	}
	if x.self && s.CountPossibleVoters() > 1 && !s.Drain.IsCompleted() {
		return still("the Raft leadership")
	}
	return reason.Reason{}
}
