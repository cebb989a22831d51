package core

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// groupHoldingResource returns the group whose owner may be running a resource, and the configuration that it runs, or nil.
func groupHoldingResource(s *state.State, id ids.Resource) (*state.Group, *state.ResourceConfig) {
	for i := range s.Groups {
		g := &s.Groups[i]
		for _, list := range [][]state.ResourceConfig{g.Dropped, g.Held} {
			if j := slices.IndexFunc(list, func(r state.ResourceConfig) bool { return r.ID == id }); j >= 0 {
				return g, &list[j]
			}
		}
	}
	return nil, nil
}

// wantedReplica returns the configuration of the replica that a node should have. An owner keeps what it holds until it
// has stopped it. The other nodes keep their replicas as long as there is a primary, because its writes wait for them.
func wantedReplica(s *state.State, self ids.Node, id ids.Resource) (state.ResourceConfig, bool) {
	g, held := groupHoldingResource(s, id)
	if g != nil && g.Owner.Node == self {
		return *held, held.Copies != "" && !endsClone(g, held)
	}
	if gc := s.Config.Group(s.GroupOf(id)); gc != nil && gc.Resource(id) != nil {
		c := *gc.Resource(id)
		return c, c.Copies != "" && slices.Contains(gc.NodesFor(&c), self)
	}
	if g != nil && held.Copies == state.Promoted && slices.Contains(s.Replica(id).Complete, self) {
		return *held, true
	}
	return state.ResourceConfig{}, false
}

// endsClone reports whether the group's owner is about to turn a clone that it holds into a plain resource.
func endsClone(g *state.Group, held *state.ResourceConfig) bool {
	plain := func(r state.ResourceConfig) bool { return r.ID == held.ID && r.Copies == "" }
	return held.Copies == state.Cloned && slices.ContainsFunc(g.Held, plain)
}

// neighboringClones returns the clones that start before a resource of a group, and those that start after it.
func neighboringClones(gc *state.GroupConfig, id ids.Resource) (before, after []ids.Resource) {
	if gc == nil || gc.Parallel {
		return nil, nil
	}
	list := &before
	for _, r := range gc.Resources {
		if r.ID == id {
			list = &after
		} else if r.Copies == state.Cloned {
			*list = append(*list, r.ID)
		}
	}
	return before, after
}

// needsClones reports whether node n owns the group clones, or a group that must run beside it.
func needsClones(s *state.State, n ids.Node, clones ids.Group) bool {
	return slices.ContainsFunc(s.Config.Groups, func(gc state.GroupConfig) bool {
		return (gc.Name == clones || slices.Contains(gc.Beside, clones)) && s.Group(gc.Name).Owner.Node == n
	})
}

// replicaView returns the view of a replicated resource that state s implies for the node self.
func replicaView(s *state.State, self ids.Node, id ids.Resource, silent []ids.Node) resources.View {
	v := resources.View{Self: self, Group: s.GroupOf(id), Format: s.Format}
	x, me := s.Replica(id), s.Node(self)
	if x == nil || me == nil {
		return v
	}
	g := s.Group(v.Group)
	if h, _ := groupHoldingResource(s, id); h != nil {
		v.Owner, v.Epoch = h.Owner.Node, h.Epoch
		v.Leaving = h.Phase != state.PhaseGranted && h.Phase != state.PhaseStarted
		v.Deposed = h.LapseAt != 0
	}
	for i := range s.FormerOwners {
		if f := &s.FormerOwners[i]; slices.Contains(f.StillRunning, id) {
			v.FormerPrimary = f.Owner.Node
		}
	}
	if x.Version == 0 {
		v.OtherResources = otherPromotableResources(&s.Config, id)
	}
	v.LastEpoch = g.LastEpoch
	v.Founded, v.Version, v.Accepted = x.Version != 0, x.Version, x.Accepted
	v.Stop, v.Revision = x.Stop, s.Revision
	v.VirtualIPs = VirtualIPsOf(&s.Config, v.Group).All
	// A group that was added in the stopped state may still be run by another cluster manager.
	v.Passive = s.Restrictions(me, g).Forbids(state.ActManage) || g.Stopped && g.LastEpoch == 0
	v.Standby = s.Restrictions(me, g).Forbids(state.ActRunClones)
	v.Config, _ = wantedReplica(s, self, id)
	v.Config.MinStandbys = s.RequiredStandbys(&v.Config)
	start, stop := time.Minute, time.Minute
	var names []ids.Node
	gc := s.Config.Group(v.Group)
	if gc != nil {
		names, start, stop = slices.Clone(gc.NodesFor(&v.Config)), gc.StartTimeout, gc.StopTimeout
		before, _ := neighboringClones(gc, id)
		for r := range s.Config.RequiredReplicas(&state.GroupConfig{Beside: gc.Beside}) {
			before = append(before, r.ID)
		}
		for _, r := range slices.Backward(before) {
			if c := s.LatestReplicaReport(r, self); c == nil || c.Is != state.CopyReady {
				v.Awaits = r
			}
		}
	}
	v.Config.StartTimeout, v.Config.StopTimeout = cmp.Or(v.Config.StartTimeout, start), cmp.Or(v.Config.StopTimeout, stop)
	for _, n := range append(slices.Clone(x.Complete), v.Owner) { // Writes wait for these nodes, whatever the configuration says.
		if !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	for _, name := range names {
		if n := s.Node(name); n != nil {
			v.Nodes = append(v.Nodes, replicaPeer(s, x, n, gc.AsyncNode(name), silent))
		}
	}
	for _, a := range s.Attributes {
		if s.IsAttributeValid(a) {
			v.Attributes = append(v.Attributes, a)
		}
	}
	return v
}

func otherPromotableResources(c *state.Config, id ids.Resource) (out []ids.Resource) {
	for i := range c.Groups {
		for _, r := range c.Groups[i].Resources {
			if r.Copies == state.Promoted && r.ID != id {
				out = append(out, r.ID)
			}
		}
	}
	return out
}

func replicaPeer(s *state.State, x *state.Replica, n *state.Node, async *state.AsyncNode, silent []ids.Node) resources.Peer {
	p := resources.Peer{
		Name:     n.Name,
		Up:       !n.Up.IsZero() && !n.Left && !s.IsMarkedForFencing(n.Name, n.Up.Boot) && !slices.Contains(silent, n.Name),
		Silent:   slices.Contains(silent, n.Name) && !n.Left && !n.Leaving,
		Complete: slices.Contains(x.Complete, n.Name),
		Stalled:  s.IsStalled(x.Resource, n.Name),
		Async:    async != nil,
	}
	if p.Async && !p.Complete {
		p.Delay = async.Delay
	}
	if !p.Complete {
		p.Behind = x.OutOfSyncRecord(n.Name)
	}
	if c := s.LatestReplicaReport(x.Resource, n.Name); c != nil {
		p.Copy = *c
	}
	for _, l := range n.Links {
		if a, err := netip.ParseAddr(l.Addr); err == nil {
			p.Addrs = append(p.Addrs, a)
		}
	}
	return p
}

// VirtualIPs holds the addresses through which clients reach a replicated service.
type VirtualIPs struct {
	// Own belong to the service's group and to its read groups.
	Own []netip.Prefix
	// All adds those of the colocated groups, but only if the service's group has no virtual IP.
	All []netip.Prefix
	// Primary is the part of All that follows the primary.
	Primary []netip.Prefix
}

// VirtualIPsOf returns the addresses of a replicated service in group g.
func VirtualIPsOf(c *state.Config, g ids.Group) VirtualIPs {
	without := func(omit func(*state.GroupConfig) bool) []netip.Prefix {
		var part state.Config
		for i := range c.Groups {
			if !omit(&c.Groups[i]) {
				part.Groups = append(part.Groups, c.Groups[i])
			}
		}
		return part.VirtualIPsOf(g)
	}
	reads := func(o *state.GroupConfig) bool { return o.ReplicaOf != nil && o.ReplicaOf.Group == g }
	own := without(func(o *state.GroupConfig) bool { return o.Name != g && !reads(o) })
	if primary := without(func(o *state.GroupConfig) bool { return o.Name != g }); len(primary) > 0 {
		return VirtualIPs{Own: own, All: own, Primary: primary}
	}
	return VirtualIPs{Own: own, All: c.VirtualIPsOf(g), Primary: without(reads)}
}
