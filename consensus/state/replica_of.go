package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReplicaOf makes a group a read group, which runs on a node that has a healthy replica of another group.
type ReplicaOf struct {
	// Group is the source group, which has the promotable resources.
	Group ids.Group `json:"group"`
	// MaxLag is the number of bytes by which the replica may lag, or 0 if its lag is not considered.
	MaxLag int64 `json:"max_lag,omitempty"`
	// Fallback lets the read group run on the primary while no replica can take it.
	Fallback bool `json:"fallback,omitempty"`
	// Spread distributes the read groups of one source that have it set over the replicas.
	Spread bool `json:"spread,omitempty"`
}

// describe returns a predicate for a summary of changes. The receiver may be nil.
func (r *ReplicaOf) describe() string {
	if r == nil {
		return "no longer follows a replica"
	}
	text := "follows a replica of group " + string(r.Group)
	if r.MaxLag > 0 {
		text += " that lags by at most " + FormatBytes(r.MaxLag)
	}
	if r.Spread {
		text += ", preferably one of its own"
	}
	if r.Fallback {
		return text + ", and falls back to the primary"
	}
	return text + ", and is down if there is none"
}

// MovesBack reports whether the group leaves a working node for a better one without being asked to. Such a group must
// remember where it has failed, or it would keep interrupting its service to try that node again.
func (g *GroupConfig) MovesBack() bool {
	return g.Failback || len(g.PreferApart) > 0 || g.ReplicaOf != nil && (g.ReplicaOf.Fallback || g.ReplicaOf.Spread)
}

// HasPromotable reports whether the group has a resource with a primary.
func (g *GroupConfig) HasPromotable() bool {
	return slices.ContainsFunc(g.Resources, func(r ResourceConfig) bool { return r.Copies == Promoted })
}

// CheckReplicaOf returns what is wrong with g.ReplicaOf and how to fix it, or two empty strings.
func (c *Config) CheckReplicaOf(g *GroupConfig) (problem, fix string) {
	if g.ReplicaOf == nil {
		return "", ""
	}
	name := g.ReplicaOf.Group
	source, follows := c.Group(name), fmt.Sprintf("group %s follows a replica of %s", g.Name, name)
	switch {
	case g.HasPromotable():
		return follows + ", but has a primary of its own", "put 'replica_of' and the virtual IP for reads into a separate group"
	case source == nil || !source.HasPromotable():
		return follows + ", which has no replicated resource", "name a group that has a 'postgresql' resource, or one with 'promote: true'"
	case g.ReplicaOf.MaxLag < 0:
		return follows + ", but its max_lag is negative", "write a size such as 16MB"
	case c.isColocated(g, name):
		return follows + ", but 'with' keeps it on the primary", fmt.Sprintf("remove 'with' from group %s", g.Name)
	case source.listsApart(g.Name), g.listsApart(name):
		return follows + ", so 'apart' cannot be used between the two",
			"remove that constraint; the group avoids the primary unless it has 'fallback: primary'"
	}
	for o := range c.GroupAndDependencies(name) {
		if o.Name == g.Name {
			return follows + ", which depends on it, so neither could start", fmt.Sprintf("remove 'with' or 'after' from group %s", name)
		}
	}
	for _, n := range g.Nodes {
		if !slices.Contains(source.Nodes, n) {
			return fmt.Sprintf("group %s can run on %s, where %s has no replica", g.Name, n, name),
				fmt.Sprintf("add it to the nodes of %s, or remove that node from the nodes of %s", name, g.Name)
		}
	}
	return "", ""
}

// isColocated reports whether g must run with the named group. It returns false if the constraints are invalid, which is
// reported separately.
func (c *Config) isColocated(g *GroupConfig, name ids.Group) bool {
	return len(g.With) > 0 && CheckPolicies(c) == nil && slices.Contains(c.colocatedGroups(g), c.Group(name))
}

// ReadState returns what the latest boot of node n has reported for read group g.
func (s *State) ReadState(g *Group, n ids.Node) ReadState {
	for _, r := range g.ReadReports {
		if node := s.Node(n); r.Node == n && node != nil && r.Boot == node.Up.Boot {
			return r.Is
		}
	}
	return ReadUndecided
}

// ReadObstacle returns the reason why node n does not qualify as a replica for read group gc, or the zero Reason. The code is
// reason.CopyUnheard if the node has yet to decide.
func (s *State) ReadObstacle(gc *GroupConfig, n ids.Node) reason.Reason {
	of, g := gc.ReplicaOf, s.Group(gc.Name)
	if source := s.Group(of.Group); source.Stopped {
		return reason.New(reason.ReadSourceStopped, "group", string(of.Group))
	} else if source.Owner.Node == n {
		return reason.New(reason.ReadIsPrimary, "node", string(n), "source", string(of.Group))
	}
	is := s.ReadState(g, n)
	// The owner rides out a moment in which its replica is not ready, but the group is not sent to such a replica.
	if is == ReadUnready || is == ReadFit && g.Owner.Node != n {
		for _, r := range s.Config.Group(of.Group).Resources {
			if c := s.LatestReplicaReport(r.ID, n); r.Copies == Promoted && c != nil && c.Is != CopyReady {
				return of.unfitReason(n, cmp.Or(c.Why, "its state is "+string(c.Is)))
			}
		}
	}
	return of.stateReason(n, is)
}

// stateReason explains a node's ReadState. It returns the zero Reason for ReadFit.
func (r *ReplicaOf) stateReason(n ids.Node, is ReadState) reason.Reason {
	switch is {
	case ReadFit:
		return reason.Reason{}
	case ReadUndecided:
		return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.Group))
	case ReadLagging:
		return r.unfitReason(n, "its lag has exceeded "+FormatBytes(r.MaxLag)+" (max_lag)")
	case ReadUnmeasured:
		return r.unfitReason(n, "it is not in sync, and the primary does not report its lag")
	}
	return r.unfitReason(n, "it is not working as a replica, or has only just recovered")
}

func (r *ReplicaOf) unfitReason(n ids.Node, why string) reason.Reason {
	return reason.New(reason.ReadUnfit, "node", string(n), "source", string(r.Group), "why", why)
}

// whyReadGroupCannotMove explains why an operator cannot move a read group to a node. It returns "" if the move is possible,
// or if gc is not a read group.
func (s *State) whyReadGroupCannotMove(gc *GroupConfig, cmd Move) string {
	if gc.ReplicaOf == nil {
		return ""
	}
	switch why := s.ReadObstacle(gc, cmd.To); {
	case why.IsZero():
	case why.Code != reason.ReadIsPrimary || !gc.ReplicaOf.Fallback:
		return why.Text()
	case cmd.For == 0:
		return "it is the primary, which the group leaves as soon as a replica qualifies; to keep it there for a time, add: --for 1h"
	}
	return ""
}
