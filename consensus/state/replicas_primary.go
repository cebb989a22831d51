package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Primary names a replica that reports that it is a primary.
type Primary struct {
	Group    ids.Group
	Resource ids.Resource
	Node     ids.Node
}

// Reason returns a reason with the given code about the primary.
func (p Primary) Reason(code reason.Code) reason.Reason {
	return reason.New(code, "resource", string(p.Resource), "node", string(p.Node), "group", string(p.Group))
}

// IsPrimaryUnmanaged reports whether unmanaged mode or maintenance mode keeps picket from demoting p.
func (s *State) IsPrimaryUnmanaged(p Primary) bool {
	return s.Restrictions(s.Node(p.Node), s.Group(p.Group)).Forbids(ActManage)
}

// UnexpectedPrimaries lists the result of UnexpectedPrimary for every resource and node, including asynchronous nodes.
func (s *State) UnexpectedPrimaries() (out []Primary) {
	for i := range s.Replicas {
		x := &s.Replicas[i]
		for j := range x.Copies {
			if c := &x.Copies[j]; c.Primary {
				if g := s.Group(s.GroupOf(x.Resource)); g != nil && s.isUnexpectedPrimary(g, x, c) {
					out = append(out, Primary{g.Name, x.Resource, c.Node})
				}
			}
		}
	}
	return out
}

// UnexpectedPrimary returns a report from a node other than except which states that its replica of r is a
// primary, although the node does not own g. It returns nil if there is none.
//
// A node marks such a report by setting After to the group's latest epoch. The last report of a former owner
// also has Primary set until it is replaced, but has an older After. A report counts until its boot is
// confirmed down, whether or not the node is reachable. The report of a [FormerOwner] does not count, because that
// primary can acknowledge no write. Nor does that of an asynchronous node, whose loss would block the group for good.
func (s *State) UnexpectedPrimary(g *Group, r ids.Resource, except ids.Node) *Copy {
	x := s.Replica(r)
	for i := 0; x != nil && i < len(x.Copies); i++ {
		if c := &x.Copies[i]; c.Node != except && s.isUnexpectedPrimary(g, x, c) && s.Config.Group(g.Name).AsyncNode(c.Node) == nil {
			return c
		}
	}
	return nil
}

func (s *State) isUnexpectedPrimary(g *Group, x *Replica, c *Copy) bool {
	if x.Version == 0 {
		return false // Before the first grant, PromotionCandidates chooses among the primaries.
	}
	if !c.Primary || c.After != g.LastEpoch || c.Node == g.Owner.Node || s.LatestReplicaReport(x.Resource, c.Node) == nil {
		return false
	}
	if s.IsFormerPrimary(x.Resource, c.Node, c.Boot) {
		return false
	}
	if gc := s.Config.Group(g.Name); gc == nil || !gc.Lists(c.Node) {
		return false // A node that the group no longer lists does not report again.
	}
	return !s.IsMarkedForFencing(c.Node, c.Boot) || s.OpenFence(c.Node, c.Boot) != nil
}

// PrimaryElsewhereReason returns a reason not to grant a group to node n if n would promote its replica while another
// node reports that it is a primary. It returns the zero Reason otherwise.
func (s *State) PrimaryElsewhereReason(gc *GroupConfig, n ids.Node) reason.Reason {
	g := s.Group(gc.Name)
	for i := range gc.Resources {
		r := &gc.Resources[i]
		if r.Copies != Promoted {
			continue
		}
		if own := s.LatestReplicaReport(r.ID, n); own != nil && own.Primary && own.After == g.LastEpoch {
			continue // The node would adopt its own primary, after which the other one is demoted.
		}
		if c := s.UnexpectedPrimary(g, r.ID, n); c != nil {
			return Primary{gc.Name, r.ID, c.Node}.Reason(reason.PrimaryElsewhere)
		}
	}
	return reason.Reason{}
}

// preserveUnexpectedPrimaries keeps the reports of unexpected primaries valid across a grant, which is about to change the
// group's latest epoch.
func (c applyContext) preserveUnexpectedPrimaries(gc *GroupConfig) {
	if !c.has(ruleUnexpectedPrimary) {
		return
	}
	for _, p := range c.s.UnexpectedPrimaries() {
		if p.Group == gc.Name {
			r := c.mutableReplica(p.Resource)
			r.Copies = slices.Clone(r.Copies)
			r.Copies[slices.IndexFunc(r.Copies, func(x Copy) bool { return x.Node == p.Node })].After = ids.Epoch(c.index)
		}
	}
}
