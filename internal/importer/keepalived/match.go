package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// service is a set of corresponding VRRP instances, at most one on each node, that manage the same virtual IPs.
type service struct {
	name      string
	instances map[*node]*instance
	sync      *syncGroup
}

// groupInstancesIntoServices groups the instances of all nodes into services. It matches them by a shared address, or else
// by virtual_router_id and interface, or else by name.
func (im *importer) groupInstancesIntoServices() {
	for _, n := range im.nodes {
		findUnmatched := func(same func(s *service, o *instance) bool) *service {
			for _, s := range im.services {
				if s.instances[n] != nil {
					continue
				}
				for _, o := range s.instances {
					if same(s, o) {
						return s
					}
				}
			}
			return nil
		}
		for _, i := range n.instances {
			s := findUnmatched(func(_ *service, o *instance) bool { return sharesAddress(i.addrs, o.addrs) })
			if s == nil {
				s = findUnmatched(func(s *service, o *instance) bool { return i.vrid != 0 && i.vrid == o.vrid && i.nic == o.nic })
			}
			if s == nil {
				s = findUnmatched(func(s *service, o *instance) bool { return s.name == i.name })
			}
			if s == nil {
				s = &service{name: i.name, instances: map[*node]*instance{}}
				im.services = append(im.services, s)
			}
			s.instances[n] = i
		}
	}
	if len(im.services) > maxGroups {
		at := im.services[maxGroups].firstInstance(im.nodes).at
		im.FailOversized(at.file, at.line, convert.SplitClusterRemedy,
			"the configuration has %d instances, but picket supports at most %d groups", len(im.services), maxGroups)
		return
	}
	im.unifySyncGroups()
	if len(im.services) == 0 {
		im.noteLost(allNodes, "import the file that defines the instances, together with its included files, or add "+
			"groups to the cluster configuration",
			"there is no vrrp_instance, so the cluster configuration has no groups")
	}
}

// unifySyncGroups assigns the same sync group to all services that any node keeps together.
func (im *importer) unifySyncGroups() {
	for _, n := range im.nodes {
		groupOf := map[*instance]*syncGroup{}
		for _, i := range n.instances {
			groupOf[i] = n.syncGroupOf(i)
		}
		for _, y := range n.syncGroups {
			one := y
			joined := map[*syncGroup]bool{}
			var members []*service
			for _, s := range im.services {
				if i := s.instances[n]; i != nil && groupOf[i] == y {
					members = append(members, s)
					if s.sync != nil {
						one, joined[s.sync] = s.sync, true
					}
				}
			}
			if len(members) == 0 {
				im.noteDropped(y.at, "", "sync group %s has no instances of its own, so its settings were not imported", printable(y.name))
				y.block.markReported()
			}
			for _, s := range im.services {
				if joined[s.sync] || slices.Contains(members, s) {
					s.sync = one
				}
			}
			for _, name := range y.members {
				if !slices.ContainsFunc(n.instances, func(i *instance) bool { return i.name == name }) {
					im.noteUnsafe(y.at, "if the name is misspelled, correct it and import again",
						"sync group %s lists %s, but there is no such instance", printable(y.name), printable(name))
				}
			}
		}
	}
	for _, s := range im.services {
		for _, n := range im.nodes {
			if i := s.instances[n]; i != nil && s.sync != nil && n.syncGroupOf(i) == nil {
				im.noteUnsafe(i.at, "", "%s is not in a sync group on %s and could run there alone; it now stays with the "+
					"other members of %s",
					printable(i.name), n.name, printable(s.sync.name))
			}
		}
	}
}

func sharesAddress(a, b []address) bool {
	return slices.ContainsFunc(a, func(x address) bool {
		return slices.ContainsFunc(b, func(y address) bool { return x.prefix.Addr() == y.prefix.Addr() })
	})
}

// firstInstance returns the service's instance on the first of nodes that has one, or nil.
func (s *service) firstInstance(nodes []*node) *instance {
	for _, n := range nodes {
		if i := s.instances[n]; i != nil {
			return i
		}
	}
	return nil
}

// rankedNodes returns the nodes that have an instance of the service, most preferred first. They are ordered by
// priority, then by state, then as in nodes.
func (s *service) rankedNodes(nodes []*node) []*node {
	var out []*node
	for _, n := range nodes {
		if s.instances[n] != nil {
			out = append(out, n)
		}
	}
	slices.SortStableFunc(out, func(a, b *node) int {
		x, y := s.instances[a], s.instances[b]
		if x.priority != y.priority {
			return cmp.Compare(y.priority, x.priority)
		}
		return cmp.Compare(masterRank(y), masterRank(x))
	})
	return out
}

// masterRank returns 1 if the instance has 'state MASTER', and 0 otherwise.
func masterRank(i *instance) int {
	if i.state == "MASTER" {
		return 1
	}
	return 0
}

// reportVRRPElectionSettings reports the settings by which the instances of a service elected their master, and the
// interfaces that carried only their advertisements.
func (im *importer) reportVRRPElectionSettings(s *service) {
	var all []string
	for _, n := range s.rankedNodes(im.nodes) {
		i := s.instances[n]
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
			im.noteDropped(i.at, "add a host on its network to 'connectivity' if losing the link should move the group",
				"%s sends its advertisements on %s, which has none of its addresses; picket does not monitor that interface for the group",
				printable(s.name), printable(nic))
		}
	}
	im.noteMapped(s.firstInstance(im.nodes).at,
		"%s runs on %s: picket has no priorities, so these settings only determine the order of 'nodes', and the preferred "+
			"node's settings determine 'failback'", printable(s.name), display.And(all))
}

// auditDifferences reports the differences between the instances of a service, and their consequences.
func (im *importer) auditDifferences(s *service) {
	nodes := s.rankedNodes(im.nodes)
	if len(nodes) == 1 && len(im.nodes) > 1 && !im.singleFile {
		im.noteUnsafe(s.instances[nodes[0]].at, "add the other nodes to the group's 'nodes'",
			"%s is defined only on %s, so its virtual IPs could not fail over", printable(s.name), nodes[0].name)
	}
	masters := 0
	for k, n := range nodes {
		i := s.instances[n]
		masters += masterRank(i)
		if k == 0 {
			continue
		}
		top := s.instances[nodes[0]]
		const both = "so both nodes become master and hold the virtual IPs"
		differ := func(what, a, b string) {
			if a, b = printable(a), printable(b); a != b {
				im.noteUnsafe(i.at, "",
					"%s has %s %s on %s but %s on %s: the nodes ignore each other's advertisements, %s",
					printable(s.name), what, a, nodes[0].name, b, n.name, both)
			}
		}
		differ("virtual_router_id", fmt.Sprint(top.vrid), fmt.Sprint(i.vrid))
		differ("auth_type", cmp.Or(top.auth, "none"), cmp.Or(i.auth, "none"))
		if top.auth == i.auth && top.secret != i.secret {
			im.noteUnsafe(i.authAt, "",
				"%s has a different auth_pass on %s than on %s: the nodes ignore each other's advertisements, %s",
				printable(s.name), n.name, nodes[0].name, both)
		}
		if max(top.version, i.version) < 3 {
			differ("advert_int", top.advert.String(), i.advert.String())
		}
		if top.priority == i.priority {
			im.noteUnsafe(i.at, "",
				"%s has priority %d on both %s and %s, so the higher IP address won the election; the "+
					"order of 'nodes' now decides",
				printable(s.name), i.priority, nodes[0].name, n.name)
		}
		im.auditMissingAddresses(s, nodes[0], n)
		if len(i.peers) > 0 && top.src.IsValid() && !slices.Contains(i.peers, top.src) {
			im.noteUnsafe(i.at, "",
				"unicast_peer on %s does not list %s, the address of %s: that node receives no advertisements, %s",
				n.name, top.src, nodes[0].name, both)
		}
	}
	if masters > 1 {
		im.noteUnsafe(s.instances[nodes[1]].stateAt, "",
			"%s has 'state MASTER' on %d nodes, so each of them claimed the virtual IPs at startup "+
				"without waiting for the others",
			printable(s.name), masters)
	}
}

// auditMissingAddresses reports the addresses of a service that only one of the nodes a and b has.
func (im *importer) auditMissingAddresses(s *service, a, b *node) {
	lacks := func(has, not *node) {
		var list []string
		for _, x := range s.instances[has].addrs {
			if !sharesAddress([]address{x}, s.instances[not].addrs) {
				list = append(list, x.prefix.Addr().String())
			}
		}
		if len(list) > 0 {
			im.noteUnsafe(s.instances[not].at, "the group has the addresses of all nodes, so check that you want all of them",
				"%s on %s lacks %s, which %s has, so not all virtual IPs failed over",
				printable(s.name), not.name, display.And(list), has.name)
		}
	}
	lacks(a, b)
	lacks(b, a)
}

// isClusterAddress reports whether a is a node's address or a virtual IP. Such an address is useless as a ping
// target, because the node that has it can always reach it.
func (im *importer) isClusterAddress(a netip.Addr) bool {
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
