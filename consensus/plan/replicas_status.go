package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// externalElectionTimeout is how long a group may wait for the external leader that it follows before it is
// reported as down. Other programs use election timeouts of about half a minute.
const externalElectionTimeout = time.Minute

// replicaConditions reports unexpected primaries, and replicas that could not take over or may soon be unable
// to. A running group with such a replica has less redundancy than it appears to have.
func replicaConditions(s *state.State, v nodeViews) (out []Condition) {
	for _, p := range s.UnexpectedPrimaries() {
		code := reason.PrimaryElsewhere
		if s.IsPrimaryUnmanaged(p) {
			code = reason.PrimaryByHand
		}
		out = append(out, Condition{string(p.Group), p.Reason(code)})
	}
	for i := range s.Config.Groups {
		g := &s.Config.Groups[i]
		for j := range g.Resources {
			for _, n := range g.NodesFor(&g.Resources[j]) {
				if r, x := &g.Resources[j], v.get(n); r.Copies != "" && x != nil {
					if why := replicaCondition(s, g.Name, r, n, x.present); !why.IsZero() {
						out = append(out, Condition{string(g.Name), why})
					}
				}
			}
		}
	}
	return out
}

// replicaCondition returns the problem of node n's replica of resource r, or the zero Reason if it has none.
func replicaCondition(s *state.State, g ids.Group, r *state.ResourceConfig, n ids.Node, present bool) reason.Reason {
	x, c := s.Replica(r.ID), s.LatestReplicaReport(r.ID, n)
	switch b := x.OutOfSyncRecord(n); {
	case present && isReplicaBroken(c) && (c.Is == state.CopyFailed || x.Version != 0):
		return ReplicaReason(r, *c)
	case x.Version == 0 || slices.Contains(x.Complete, n) || s.Config.Group(g).AsyncNode(n) != nil:
		if present && isReplicaDegraded(c) {
			return ReplicaReason(r, *c)
		}
		return reason.Reason{}
	case !present:
		why := b.Reason(g, r.ID)
		why.Args = append(why.Args, reason.Arg{Key: "do", Value: "bring " + string(n) + " back; its replica then catches up automatically"})
		return why
	case b.At == 0 && b.Since == x.Since && !s.Group(g).Stopped:
		return reason.New(reason.CopyFirst, "node", string(n), "group", string(g), "resource", string(r.ID))
	default:
		return b.Reason(g, r.ID)
	}
}

// concernSameReplica reports whether two reasons refer to the same node and resource.
func concernSameReplica(a, b reason.Reason) bool {
	return a.Get("node") == b.Get("node") && a.Get("resource") == b.Get("resource")
}

// primaryFailureReason returns the reason for a failed replica on the group's owner, which keeps the other replicas
// from catching up. It returns the zero Reason if the plan has no such condition.
func primaryFailureReason(p Plan, g *state.Group) reason.Reason {
	for _, c := range p.Conditions {
		if c.Subject == string(g.Name) && c.Reason.Code == reason.CopyFailed && c.Reason.Get("node") == string(g.Owner.Node) {
			return c.Reason
		}
	}
	return reason.Reason{}
}

// isOnlyInSyncNode reports whether the group has nodes other than owner and all of them may lack writes.
func isOnlyInSyncNode(s *state.State, g ids.Group, owner ids.Node) bool {
	conf := cmp.Or(s.Config.Group(g), &state.GroupConfig{})
	return len(conf.Nodes) > 1 && !slices.ContainsFunc(conf.Nodes, func(n ids.Node) bool {
		_, lacks := s.OutOfSyncResource(conf, n)
		return n != owner && lacks == nil
	})
}

// NodesRunningClones returns the online nodes on which all of the group's clones are ready. It returns nil
// unless the group consists only of clones.
func NodesRunningClones(s *state.State, g ids.Group, nodes []NodeView) (out []ids.Node) {
	conf := s.Config.Group(g)
	if conf == nil || len(conf.Resources) == 0 {
		return nil
	}
	for _, n := range nodes {
		if n.Is(state.NodeOnline) && slices.Contains(conf.Nodes, n.Name) && !slices.ContainsFunc(conf.Resources, func(r state.ResourceConfig) bool {
			c := s.LatestReplicaReport(r.ID, n.Name)
			return r.Copies != state.Cloned || c == nil || c.Is != state.CopyReady
		}) {
			out = append(out, n.Name)
		}
	}
	return out
}
