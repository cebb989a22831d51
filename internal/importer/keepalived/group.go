package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// The adapter is the script that runs keepalived's notify programs as resources. The administrator
// copies it from adapterSourcePath to adapterPath.
const (
	adapterPath       = "/etc/picket/scripts/keepalived"
	adapterSourcePath = "/usr/share/picket/keepalived.sh"
)

// group is a resource group of the generated configuration.
type group struct {
	name     string
	at       position
	services []*service
	nodes    []*node
	failback bool
	// hasData is true if the group needs fencing rather than address expiry, because it may write data that
	// only one node may write or because it has no virtual IP.
	hasData bool
	with    *group

	resources, checks []convert.Resource
	checkNames        map[string]bool
	lvsChecks         []string // the checks that stem from LVS checkers, as YAML
}

// member is an instance of one of a group's services, together with its node.
type member struct {
	*instance
	node *node
}

// nicOf returns the network interface of the address a, or "" if none is specified.
func (m member) nicOf(a address) string { return cmp.Or(a.nic, m.nic, m.node.nic) }

// members returns the instances of all the group's services on all of its nodes.
func (g *group) members() []member {
	var out []member
	for _, s := range g.services {
		for _, n := range g.nodes {
			if i := s.instances[n]; i != nil {
				out = append(out, member{i, n})
			}
		}
	}
	return out
}

// buildGroups creates the groups: one for each sync group, and one for each service that is not in a sync
// group.
func (im *importer) buildGroups() {
	bySyncGroup := map[*syncGroup]*group{}
	used := map[string]bool{}
	for _, s := range im.services {
		g := bySyncGroup[s.sync]
		if g == nil {
			g = &group{name: s.name, at: s.firstInstance(im.nodes).at, nodes: s.rankedNodes(im.nodes)}
			if s.sync != nil {
				g.name, g.at = s.sync.name, s.sync.at
				bySyncGroup[s.sync] = g
			}
			im.groups = append(im.groups, g)
			g.name = convert.ReserveUniqueName(cmp.Or(convert.SanitizeName(g.name), fmt.Sprintf("group%d", len(im.groups))), used)
		}
		g.services = append(g.services, s)
		for _, n := range s.rankedNodes(im.nodes) {
			if !slices.Contains(g.nodes, n) {
				g.nodes = append(g.nodes, n)
			}
		}
		im.auditDifferences(s)
		im.reportVRRPElectionSettings(s)
	}
	for _, g := range im.groups {
		im.decidePlacement(g)
	}
	for _, n := range im.nodes {
		for _, e := range n.lvsBlocks {
			im.auditLVSNotify(n, e)
		}
	}
	im.chooseLVSDirectorGroup()
	im.runsEverywhere = im.sharedProxies()
	for _, g := range slices.Clone(im.groups) {
		im.addResources(g)
	}
	im.groups = slices.DeleteFunc(im.groups, func(g *group) bool {
		if len(g.resources) == 0 {
			im.noteTodo(g.at, "", "%s has no virtual IP, so it does not become a group", printable(g.services[0].name))
		}
		return len(g.resources) == 0
	})
}

// decidePlacement finalizes the order of the group's nodes and decides whether the group fails back.
func (im *importer) decidePlacement(g *group) {
	s := g.services[0]
	top := s.instances[g.nodes[0]]
	for _, o := range g.services[1:] {
		if r := o.rankedNodes(im.nodes); r[0] != g.nodes[0] {
			im.noteUnsafe(o.instances[r[0]].at, "",
				"%s prefers %s and %s prefers %s although they are in one sync group, so elections could repeat "+
					"indefinitely; the group now prefers %s",
				printable(s.name), g.nodes[0].name, printable(o.name), r[0].name, g.nodes[0].name)
		}
	}
	equal := len(g.nodes) > 1 && s.instances[g.nodes[1]] != nil && s.instances[g.nodes[1]].priority == top.priority
	if im.singleFile {
		g.nodes = append(g.nodes, im.nodes[1:]...)
		// With nopreempt, every node has state BACKUP, so only the priority shows which node is preferred.
		if top.state != "MASTER" && top.priority < defaultPriority ||
			top.state == "BACKUP" && top.priority == defaultPriority && !top.nopreempt {
			g.nodes = append(g.nodes[1:], g.nodes[0])
		}
	}
	g.failback = !top.nopreempt && !equal
	if im.singleFile {
		fix := "put the node with the highest priority first in 'nodes'"
		effect := "starts on that node and does not fail back"
		if g.failback {
			fix += ", or remove 'failback' if the priorities are equal"
			effect = "starts on that node and moves back whenever the node returns ('failback: true')"
		}
		im.noteTodo(top.at, fix,
			"the importer assumes that %s prefers %s, based only on state %s and priority %d on %s; the group %s",
			g.name, g.nodes[0].name, cmp.Or(top.state, "(none)"), top.priority, im.nodes[0].name, effect)
	}
	switch {
	case top.nopreempt && top.state == "MASTER":
		im.noteUnsafe(top.preemptAt, "",
			"nopreempt has no effect with 'state MASTER', so the node reclaimed the virtual IPs whenever it started; "+
				"the group now stays on its current node, as intended")
	case top.nopreempt:
		im.noteMapped(top.preemptAt, "nopreempt matches picket's default: a group stays on its current node")
	case g.failback && !im.singleFile:
		im.noteMapped(top.at, "preemption by the node with the highest priority becomes 'failback: true'")
	}
}

// addResources adds the resources of a group in start order. Virtual IPs that do not fit are put in additional,
// colocated groups.
func (im *importer) addResources(g *group) {
	im.auditPrograms(g)
	notifiers, effects := im.convertNotifiers(g)
	servers := im.convertChecks(g, effects)
	capacity := maxGroupResources - 8 - len(servers) - len(notifiers)
	var overflow []convert.Resource
	for _, m := range g.members() {
		for _, a := range m.addrs {
			r, ok := im.convertAddress(g, m, a)
			switch {
			case !ok:
			case len(g.resources) < max(capacity, 1):
				g.resources = append(g.resources, r)
			default:
				overflow = append(overflow, r)
			}
		}
	}
	im.addRoutes(g, capacity+7)
	g.resources = append(g.resources, servers...)
	if g == im.director {
		g.resources = append(g.resources, convert.Resource{Keys: []convert.Pair{
			{Key: "systemd", Value: "keepalived.service", Note: "runs LVS only (--check)"},
			{Key: "may_run_twice", Value: "true", YAML: true},
		}})
	}
	g.resources = append(g.resources, notifiers...)
	isAddress := func(r convert.Resource) bool { return r.Keys[0].Key == "ip" }
	if len(g.resources) > 0 && !slices.ContainsFunc(g.resources, isAddress) {
		g.hasData = true
		im.noteLost(g.at,
			"configure fence devices or watchdogs for the nodes (docs/how-to/fencing.md), or add the address that clients use",
			"group %s has no virtual IP that could expire, so it fails over only after its node is confirmed down, and "+
				"no fence device is configured to confirm that",
			g.name)
	}
	for k := 2; len(overflow) > 0; k++ {
		n := min(len(overflow), maxGroupResources)
		im.groups = append(im.groups, &group{
			name: fmt.Sprintf("%s-part%d", g.name, k), at: g.at, with: g,
			services: g.services, nodes: g.nodes, failback: g.failback, resources: overflow[:n],
		})
		overflow = overflow[n:]
	}
}

// convertAddress converts an address into a virtual IP resource. It returns false if the generated
// configuration already has that address.
func (im *importer) convertAddress(g *group, m member, a address) (convert.Resource, bool) {
	nic := m.nicOf(a)
	keys := append([]convert.Pair{{Key: "ip", Value: a.prefix.String()}}, convert.InterfaceKeys(nic)...)
	if nic == "" {
		const add = "add the network interface (--interface)"
		keys = []convert.Pair{{Key: "ip", Value: a.prefix.String(), Note: add}}
		im.noteLost(m.at, add, "%s does not specify an interface on %s, and the importer does not guess one", printable(m.name), m.node.name)
	}
	if existing, ok := im.vips[a.prefix.Addr()]; ok {
		switch {
		case existing.group != g:
			im.noteUnsafe(a.at, "keep it in only one group",
				"%s is already in group %s, so it was not added to group %s", a.prefix.Addr(), existing.group.name, g.name)
		case existing.nic != nic && existing.nic != "" && nic != "":
			im.noteLost(a.at,
				"give the interfaces a common alternative name ('ip link property add dev "+printable(nic)+
					" altname svc0', or AlternativeName= in systemd.link), and use that name as 'interface'",
				"%s uses %s on one node but %s on %s; a group has one interface name for all nodes, so it cannot run there",
				a.prefix.Addr(), printable(existing.nic), printable(nic), m.node.name)
		case existing.bits != a.prefix.Bits():
			im.noteMapped(a.at, "%s has a different prefix length on %s, and the group uses /%d",
				a.prefix.Addr(), m.node.name, existing.bits)
		}
		return convert.Resource{}, false
	}
	im.vips[a.prefix.Addr()] = vipAssignment{g, nic, a.prefix.Bits()}
	return convert.Resource{Keys: keys}, true
}

// vipAssignment records the group, interface and prefix length with which a virtual IP was imported.
type vipAssignment struct {
	group *group
	nic   string
	bits  int
}

// addRoutes adds a resource of the Route agent for each route, as long as the group has fewer than limit
// resources.
func (im *importer) addRoutes(g *group, limit int) {
	type taken struct {
		params string
		node   *node
	}
	seen := map[string]taken{} // keyed by the attributes that identify a route in the kernel
	for _, m := range g.members() {
		for _, r := range m.routes {
			var keys []convert.Pair
			for _, k := range []string{"destination", "gateway", "device", "source", "table"} {
				if r.params[k] != "" {
					keys = append(keys, convert.Pair{Key: k, Value: r.params[k]})
				}
			}
			params, to := convert.YAMLFlowMap(keys...), r.params["destination"]
			key := fmt.Sprint(to, " ", r.params["table"], " ", strings.Contains(r.params["gateway"], ":"))
			const script = "write a script with start, stop and status actions that sets the routes for each node, and " +
				"add it to the group"
			switch existing, ok := seen[key]; {
			case existing.params == params:
			case ok:
				im.noteLost(r.at, script, "the route to %s on %s was not imported, because the group already has a "+
					"different route to that destination from %s",
					printable(to), m.node.name, existing.node.name)
			case len(g.resources) >= limit:
				im.noteLost(r.at, script, "the route to %s was not imported, because a group can have at most %d resources",
					printable(to), maxGroupResources)
			default:
				seen[key] = taken{params, m.node}
				g.resources = append(g.resources, convert.Resource{Keys: []convert.Pair{
					{Key: "ocf", Value: "heartbeat:Route", YAML: true},
					{Key: "name", Value: fmt.Sprintf("%s-route%d", g.name, len(seen))},
					{Key: "params", Value: params, YAML: true},
				}})
			}
		}
	}
}

// adapterResource returns a resource that runs the notify commands start and stop through the adapter script. It returns false if
// one of them is not valid as a script argument.
func (im *importer) adapterResource(f notifier, name, start, stop string) (convert.Resource, bool) {
	args := []string{"notify", convert.YAMLScalar(name)}
	for i, command := range []string{start, stop} {
		switch state := []string{"MASTER", "BACKUP"}[i]; {
		case convert.ContainsSecret(command):
			what := "the " + state + " command of " + printable(f.name)
			if f.commands["notify"] != "" {
				what += fmt.Sprintf(" (its notify programs, separated by '; ', with '%s %s %d' after each 'notify')", printable(f.args), state, f.priority)
			}
			args = append(args, convert.FileReference(im.moveToFile(f.at, name+"-"+state, what, command)))
		case len(command) > 256 || strings.Contains(command, "::") || strings.ContainsFunc(command, func(r rune) bool { return r < ' ' || r > '~' }):
			return convert.Resource{}, false
		default:
			args = append(args, convert.YAMLScalar(command))
		}
	}
	return convert.Resource{Keys: []convert.Pair{
		{Key: "script", Value: adapterPath}, {Key: "style", Value: "heartbeat"},
		{Key: "args", Value: "[" + strings.Join(args, ", ") + "]", YAML: true},
	}}, true
}

// normalizeInterval returns d as an interval that a cluster configuration accepts: at least 200 ms, rounded to
// milliseconds.
func normalizeInterval(d time.Duration) time.Duration {
	return max(d, 200*time.Millisecond).Round(time.Millisecond)
}
