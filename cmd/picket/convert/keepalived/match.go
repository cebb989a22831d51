package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// service is what carries the same addresses on all nodes: an instance on each.
type service struct {
	name string
	on   map[*node]*instance
	sync *syncGroup
}

// match finds the instances of the nodes that belong together: by an address, else by the virtual_router_id, else by
// the name.
func (im *importer) match() {
	for _, n := range im.nodes {
		free := func(same func(s *service, o *instance) bool) *service {
			for _, s := range im.services {
				if s.on[n] != nil {
					continue
				}
				for _, o := range s.on {
					if same(s, o) {
						return s
					}
				}
			}
			return nil
		}
		for _, i := range n.instances {
			s := free(func(_ *service, o *instance) bool { return share(i.addrs, o.addrs) })
			if s == nil {
				s = free(func(s *service, o *instance) bool { return i.vrid != 0 && i.vrid == o.vrid && i.nic == o.nic })
			}
			if s == nil {
				s = free(func(s *service, o *instance) bool { return s.name == i.name })
			}
			if s == nil {
				s = &service{name: i.name, on: map[*node]*instance{}}
				im.services = append(im.services, s)
			}
			s.on[n] = i
		}
	}
	im.matchSyncs()
	if len(im.services) > maxGroups {
		im.Fail("", 0, "", "the configuration has %d instances, but picket supports at most %d groups", len(im.services), maxGroups)
	}
	if len(im.services) == 0 {
		im.lost(everywhere, "import the file that defines the instances, together with its included files, or add "+
			"groups to the cluster configuration",
			"there is no vrrp_instance, so the cluster configuration has no groups")
	}
}

// matchSyncs gives one sync group to the services that any node keeps together.
func (im *importer) matchSyncs() {
	for _, n := range im.nodes {
		for _, y := range n.syncs {
			one := y
			joined := map[*syncGroup]bool{}
			var members []*service
			for _, s := range im.services {
				if i := s.on[n]; i != nil && n.syncOf(i) == y {
					members = append(members, s)
					if s.sync != nil {
						one, joined[s.sync] = s.sync, true
					}
				}
			}
			if len(members) == 0 {
				im.dropped(y.at, "", "sync group %s has no instances of its own, so its settings were not imported", show(y.name))
				y.block.discard()
			}
			for _, s := range im.services {
				if joined[s.sync] || slices.Contains(members, s) {
					s.sync = one
				}
			}
			for _, name := range y.members {
				if !slices.ContainsFunc(n.instances, func(i *instance) bool { return i.name == name }) {
					im.unsafe(y.at, "if the name is misspelled, correct it and import again",
						"sync group %s lists %s, but there is no such instance", show(y.name), show(name))
				}
			}
		}
	}
	for _, s := range im.services {
		for _, n := range im.nodes {
			if i := s.on[n]; i != nil && s.sync != nil && n.syncOf(i) == nil {
				im.unsafe(i.at, "", "%s is not in a sync group on %s and could run there alone; it now stays with the "+
					"other members of %s",
					show(i.name), n.name, show(s.sync.name))
			}
		}
	}
}

func share(a, b []address) bool {
	return slices.ContainsFunc(a, func(x address) bool {
		return slices.ContainsFunc(b, func(y address) bool { return x.prefix.Addr() == y.prefix.Addr() })
	})
}

// first is the instance on the first node that has one.
func (s *service) first(nodes []*node) *instance {
	for _, n := range nodes {
		if i := s.on[n]; i != nil {
			return i
		}
	}
	return nil
}

// ranked are the nodes that may have the service, the most preferred first: by priority, then by state, then in the
// given order.
func (s *service) ranked(nodes []*node) []*node {
	var out []*node
	for _, n := range nodes {
		if s.on[n] != nil {
			out = append(out, n)
		}
	}
	slices.SortStableFunc(out, func(a, b *node) int {
		x, y := s.on[a], s.on[b]
		if x.priority != y.priority {
			return cmp.Compare(y.priority, x.priority)
		}
		return cmp.Compare(isMaster(y), isMaster(x))
	})
	return out
}

func isMaster(i *instance) int {
	if i.state == "MASTER" {
		return 1
	}
	return 0
}

// judgeElection reports the settings by which the instances of a service elected their master, and the interfaces that
// carried only their advertisements.
func (im *importer) judgeElection(s *service) {
	var all []string
	for _, n := range s.ranked(im.nodes) {
		i := s.on[n]
		text := fmt.Sprintf("priority %d", i.priority)
		if i.state != "" {
			text += ", state " + i.state
		}
		if i.nopreempt {
			text += ", nopreempt"
		}
		all = append(all, n.name+" ("+text+")")
		if i.nic == "" && n.nicEntry != nil {
			n.nicEntry.take(1)
		}
		nic := cmp.Or(i.nic, n.nic)
		if nic != "" && !slices.ContainsFunc(i.addrs, func(a address) bool { return cmp.Or(a.nic, nic) == nic }) {
			im.dropped(i.at, "add a host on its network to 'connectivity' if losing the link should move the group",
				"%s sends its advertisements on %s, which has none of its addresses; picket does not monitor that interface for the group",
				show(s.name), show(nic))
		}
	}
	im.mapped(s.first(im.nodes).at,
		"%s runs on %s: picket has no priorities, so these settings only determine the order of 'nodes', and the preferred "+
			"node's settings determine 'failback'", show(s.name), convert.JoinAnd(all))
}

// judgeDifferences notes what differs between the nodes of a service, and what follows from that.
func (im *importer) judgeDifferences(s *service) {
	nodes := s.ranked(im.nodes)
	if len(nodes) == 1 && len(im.nodes) > 1 && !im.alone {
		im.unsafe(s.on[nodes[0]].at, "add the other nodes to the group's 'nodes'",
			"%s is defined only on %s, so its virtual IPs could not fail over", show(s.name), nodes[0].name)
	}
	masters := 0
	for k, n := range nodes {
		i := s.on[n]
		masters += isMaster(i)
		if k == 0 {
			continue
		}
		top := s.on[nodes[0]]
		const both = "so both nodes become master and hold the virtual IPs"
		differ := func(what, a, b string) {
			if a, b = show(a), show(b); a != b {
				im.unsafe(i.at, "",
					"%s has %s %s on %s but %s on %s: the nodes ignore each other's advertisements, %s",
					show(s.name), what, a, nodes[0].name, b, n.name, both)
			}
		}
		differ("virtual_router_id", fmt.Sprint(top.vrid), fmt.Sprint(i.vrid))
		differ("auth_type", cmp.Or(top.auth, "none"), cmp.Or(i.auth, "none"))
		if top.auth == i.auth && top.secret != i.secret {
			im.unsafe(i.authAt, "",
				"%s has a different auth_pass on %s than on %s: the nodes ignore each other's advertisements, %s",
				show(s.name), n.name, nodes[0].name, both)
		}
		if max(top.version, i.version) < 3 {
			differ("advert_int", top.advert.String(), i.advert.String())
		}
		if top.priority == i.priority {
			im.unsafe(i.at, "",
				"%s has priority %d on both %s and %s, so the higher IP address won the election; the "+
					"order of 'nodes' now decides",
				show(s.name), i.priority, nodes[0].name, n.name)
		}
		im.missingAddresses(s, nodes[0], n)
		if len(i.peers) > 0 && top.src.IsValid() && !slices.Contains(i.peers, top.src) {
			im.unsafe(i.at, "",
				"unicast_peer on %s does not list %s, the address of %s: that node receives no advertisements, %s",
				n.name, top.src, nodes[0].name, both)
		}
	}
	if masters > 1 {
		im.unsafe(s.on[nodes[1]].stateAt, "",
			"%s has 'state MASTER' on %d nodes, so each of them claimed the virtual IPs at startup "+
				"without waiting for the others",
			show(s.name), masters)
	}
}

// missingAddresses notes the addresses that only one of two nodes has.
func (im *importer) missingAddresses(s *service, a, b *node) {
	lacks := func(has, not *node) {
		var list []string
		for _, x := range s.on[has].addrs {
			if !share([]address{x}, s.on[not].addrs) {
				list = append(list, x.prefix.Addr().String())
			}
		}
		if len(list) > 0 {
			im.unsafe(s.on[not].at, "the group has the addresses of all nodes, so check that you want all of them",
				"%s on %s lacks %s, which %s has, so not all virtual IPs failed over",
				show(s.name), not.name, convert.JoinAnd(list), has.name)
		}
	}
	lacks(a, b)
	lacks(b, a)
}

// isOwn reports whether an address is that of a node, or moves with a group: whoever has it always reaches it.
func (im *importer) isOwn(a netip.Addr) bool {
	for _, n := range im.nodes {
		for _, i := range n.instances {
			if i.src == a || slices.Contains(i.peers, a) ||
				slices.ContainsFunc(i.addrs, func(x address) bool { return x.prefix.Addr() == a }) {
				return true
			}
		}
	}
	return false
}
