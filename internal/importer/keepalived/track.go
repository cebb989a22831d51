package keepalived

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// groupTrack is a track of a group, together with the node and the service that specify it.
type groupTrack struct {
	track
	node    *node
	service *service
}

// tracksOf returns the tracks of an instance, including those of its sync group.
func (n *node) tracksOf(i *instance) []track {
	if y := n.syncGroupOf(i); y != nil {
		return slices.Concat(i.tracks, y.tracks)
	}
	return i.tracks
}

// resolveCheck returns a copy of the tracked check with the weight and reverse settings of this track. It
// returns nil if the check is not defined.
func (t groupTrack) resolveCheck() *check {
	c := check{trackedObject: t.trackedObject, at: t.at, interval: time.Second, command: "grep -qsx 1 " + shellQuote("/sys/class/net/"+t.name+"/carrier")}
	if t.kind != "interface" {
		defined := t.node.findCheck(t.trackedObject)
		if defined == nil {
			return nil
		}
		c = *defined
	}
	if t.hasWeight {
		c.weight = t.weight
	}
	if t.reverse != "" {
		c.reverse = t.reverse == "reverse"
	}
	return &c
}

// tracks returns the tracks of a group, with one entry for each tracked object.
func (g *group) tracks() []groupTrack {
	var out []groupTrack
	seen := map[trackedObject]bool{}
	add := func(n *node, s *service, list []track) {
		for _, t := range list {
			if !seen[t.trackedObject] {
				out, seen[t.trackedObject] = append(out, groupTrack{t, n, s}), true
			}
		}
	}
	for _, s := range g.services {
		for _, n := range g.nodes {
			if i := s.instances[n]; i != nil {
				add(n, s, n.tracksOf(i))
			}
		}
	}
	return out
}

// sharedProxies returns the proxies that must keep running on every node, because more than one group may test
// them or because LVS is in use.
func (im *importer) sharedProxies() map[string]bool {
	groups := map[string]map[*group]bool{} // keyed by proxy unit; "" is for scripts that may test any proxy
	for _, g := range im.groups {
		for _, t := range g.tracks() {
			if c := t.resolveCheck(); c != nil && (c.proxyUnit() != "" || c.mayTestService() && c.unit+c.process == "") {
				if groups[c.proxyUnit()] == nil {
					groups[c.proxyUnit()] = map[*group]bool{}
				}
				groups[c.proxyUnit()][g] = true
			}
		}
	}
	out := map[string]bool{}
	for unit, users := range groups {
		maps.Copy(users, groups[""])
		out[unit] = len(users) > 1 || len(im.lvsBlocks) > 0
	}
	return out
}

// convertChecks converts the checks that a group tracks into health checks and resources. It adds them to the group,
// except for the proxies, which it returns because they start after the virtual IPs.
func (im *importer) convertChecks(g *group, effects notifyEffects) (servers []convert.Resource) {
	done := map[string]bool{} // commands that were already imported
	var units []string
	watched := im.hasVirtualServer(g)
	im.reportWeights(g)
	proxy, tracked := im.firstStartedProxy(g), g.trackedChecks()
	for _, t := range g.tracks() {
		c := t.resolveCheck()
		if c == nil {
			im.noteUnsafe(t.at, "check the spelling of the name",
				"track_%s refers to %s, which is not defined, so keepalived ignored it",
				t.kind, printable(t.name))
			continue
		}
		if c.kind == "interface" && !c.reverse && g.usesNIC(c.name) {
			im.noteMapped(t.at, "track_interface %s is not needed, because picket monitors the link state of every "+
				"interface that has a virtual IP", printable(t.name))
			continue
		}
		if c.kind == "interface" && !g.allNodesTrack(t) {
			im.noteLost(t.at, "add a host that is reached through that interface to the ping targets, as in 'connectivity: {ping: [192.0.2.1]}'",
				"track_interface %s was not imported, because not all nodes track it and a group has the same checks "+
					"on every node; the virtual IPs stay on a node where the interface is down", printable(t.name))
			continue
		}
		if c.kind == "file" && c.weight != 0 && (c.weight > 0) != c.reverse {
			im.noteLost(t.at, "use 'picket group move' and 'picket node standby' instead",
				"the number in track_file %s adjusted the priority and so selected the node, but picket does not read it",
				printable(c.name))
			continue
		}
		watched = watched || c.kind != "interface"
		im.auditWeight(t, c)
		unit := c.proxyUnit()
		switch {
		case len(c.pings) > 0 && !c.reverse:
			im.addPingHosts(c)
			im.reportReplacedCheckDifferences(g, t, func(o *check) bool { return !o.reverse && slices.Equal(o.pings, c.pings) })
		case unit != "" && !im.runsEverywhere[unit]:
			im.reportReplacedCheckDifferences(g, t, func(o *check) bool { return o.proxyUnit() == unit })
			if !slices.Contains(units, unit) {
				g.markCheckTimingUsed(c, "interval", normalizeInterval(c.interval))
				units = append(units, unit)
				servers = append(servers, im.convertProxy(c, unit))
			}
		case done[c.effectiveCommand()] && c.command != "":
			im.noteDropped(c.at, "", "%s runs the same command as another check, so it is imported only once", printable(c.name))
		default:
			done[c.effectiveCommand()] = true
			im.reportKeptCheckDifferences(g, t, tracked)
			if r, ok := im.convertPatroniCheck(c); ok {
				g.resources = append(g.resources, r)
				continue
			}
			im.auditTotalFailure(t, c, im.convertCheck(g, t.node, c, im.describeCheckDependency(g, c, effects, proxy)))
		}
	}
	im.auditNotifyEffects(g, effects, units)
	if !watched {
		im.noteUnsafe(g.at, "add the service after the virtual IP, for example 'systemd: haproxy.service'",
			"keepalived did not monitor the service behind %s, so the virtual IPs stayed on a node "+
				"where the service had failed", g.name)
	}
	return servers
}

// allNodesTrack reports whether every instance of t's service in the group tracks the same object as t.
func (g *group) allNodesTrack(t groupTrack) bool {
	return !slices.ContainsFunc(g.nodes, func(n *node) bool {
		i := t.service.instances[n]
		return i != nil && !slices.ContainsFunc(n.tracksOf(i), func(o track) bool { return o.trackedObject == t.trackedObject })
	})
}

// usesNIC reports whether the group has a virtual IP on the given network interface.
func (g *group) usesNIC(nic string) bool {
	return slices.ContainsFunc(g.members(), func(m member) bool {
		return slices.ContainsFunc(m.addrs, func(a address) bool { return m.nicOf(a) == nic })
	})
}

// describeCheckDependency describes the part of the group that the check may depend on, or returns "" if there is none.
// If such a check ran before its dependency started, it could never succeed on the node that takes over.
func (im *importer) describeCheckDependency(g *group, c *check, effects notifyEffects, proxy string) string {
	if effects.mayBeRequiredBy(c) {
		return "a service that the notify programs start"
	}
	for _, m := range g.members() {
		for _, a := range m.addrs {
			if !c.reverse && c.probesAddressUnguarded(a.prefix.Addr()) {
				return "the address " + a.prefix.Addr().String()
			}
		}
	}
	if proxy != "" && c.kind == "script" && c.mayTestService() {
		return proxy + ", which the group starts"
	}
	return ""
}

// firstStartedProxy returns the unit of the first proxy that the group starts, or "".
func (im *importer) firstStartedProxy(g *group) string {
	for _, t := range g.tracks() {
		if p := t.resolveCheck(); p != nil && p.proxyUnit() != "" && !im.runsEverywhere[p.proxyUnit()] {
			return p.proxyUnit()
		}
	}
	return ""
}

// effectiveCommand returns the command that succeeds on a node that may run the group. It is negated for a
// check with 'reverse'.
func (c *check) effectiveCommand() string {
	if c.reverse && c.command != "" && (c.kind != "file" || c.weight == 0) {
		return "! (" + c.command + ")"
	}
	return c.command
}

// nodeChecks holds the checks that the instances of a group track on one node, and their effective commands.
type nodeChecks struct {
	byObject map[trackedObject]*check
	commands map[string]bool
}

func (g *group) trackedChecks() map[*node]nodeChecks {
	out := map[*node]nodeChecks{}
	for _, n := range g.nodes {
		out[n] = nodeChecks{map[trackedObject]*check{}, map[string]bool{}}
		for _, s := range g.services {
			if s.instances[n] == nil {
				continue
			}
			for _, t := range n.tracksOf(s.instances[n]) {
				if c := (groupTrack{track: t, node: n}).resolveCheck(); c != nil {
					out[n].byObject[t.trackedObject], out[n].commands[c.effectiveCommand()] = c, true
				}
			}
		}
	}
	return out
}

// reportKeptCheckDifferences reports the nodes on which a check that is imported as a command was missing or different. A
// group runs the same check on every node.
func (im *importer) reportKeptCheckDifferences(g *group, t groupTrack, tracked map[*node]nodeChecks) {
	command := t.resolveCheck().effectiveCommand()
	for _, n := range g.nodes {
		same, other := tracked[n].commands[command], tracked[n].byObject[t.trackedObject]
		switch i := t.service.instances[n]; {
		case same || i == nil:
		case other != nil:
			im.noteLost(other.at, "use the same script on every node, and let it choose what to do by 'uname -n'",
				"%s runs a different command on %s, but the group runs the command of %s on every node, so the check "+
					"may never succeed there",
				printable(t.name), n.name, t.node.name)
		default:
			im.noteLost(i.at, "use the same script on every node and let it choose what to do by 'uname -n', or remove the "+
				"check from the group",
				"%s is checked on %s but not on %s; the group checks it on every node, and cannot "+
					"run on a node where it fails",
				printable(t.name), t.node.name, n.name)
		}
	}
}

// reportReplacedCheckDifferences reports the nodes on which a check that picket replaces with a feature of its own was missing or
// different. same reports whether another node's check would be replaced in the same way.
func (im *importer) reportReplacedCheckDifferences(g *group, t groupTrack, same func(*check) bool) {
	for _, n := range g.nodes {
		i := t.service.instances[n]
		if i == nil || n == t.node {
			continue
		}
		if !slices.ContainsFunc(n.tracksOf(i), func(o track) bool {
			c := (groupTrack{track: o, node: n}).resolveCheck()
			return c != nil && same(c)
		}) {
			im.noteTodo(i.at, "check that this is correct for "+n.name,
				"%s of %s has no equivalent on %s, but picket applies it on every node", printable(t.name), t.node.name, n.name)
		}
	}
}

// markCheckTimingUsed records that the given interval or timeout of a check was imported. On a node that specifies a
// different value, the setting stays unused and is therefore reported.
func (g *group) markCheckTimingUsed(c *check, keyword string, value time.Duration) {
	for _, n := range g.nodes {
		if own := n.findCheck(c.trackedObject); own != nil {
			for _, e := range own.block.children(keyword) {
				if d, err := time.ParseDuration(e.arg(1) + "s"); err == nil && d == value {
					e.take(1)
				}
			}
		}
	}
}

// reportWeights reports the weight of everything that any node of a group tracks.
func (im *importer) reportWeights(g *group) {
	for _, m := range g.members() {
		for _, t := range m.node.tracksOf(m.instance) {
			c := groupTrack{track: t, node: m.node}.resolveCheck()
			if c == nil {
				continue
			}
			if c.block != nil && !t.hasWeight {
				for _, e := range c.block.children("weight") {
					if w, err := strconv.Atoi(e.arg(1)); err == nil && w == c.weight {
						e.take(1)
					}
					if e.arg(2) == "reverse" && c.reverse {
						e.take(2)
					}
				}
			}
			weight := strconv.Itoa(c.weight)
			if c.reverse {
				weight += " reverse"
			}
			if weight != "0" {
				im.noteMapped(t.at, "weight %s of %s %s: picket has no priorities to adjust, so the size of the weight has no effect",
					weight, c.kind, printable(c.name))
			}
		}
	}
}

// convertProxy returns a systemd resource that runs a proxy on the node that has the virtual IPs.
func (im *importer) convertProxy(c *check, unit string) convert.Resource {
	im.startedUnits = append(im.startedUnits, unit)
	ended := ""
	if c.stopsKeepalived {
		ended = "; " + printable(c.script) + ", which stopped keepalived on failure, is no longer needed"
	}
	im.noteMapped(c.at,
		"%s %s is replaced by 'systemd: %s.service', which picket starts after the virtual IPs and restarts if it "+
			"fails, moving the group if restarts do not help%s",
		c.kind, printable(c.name), unit, ended)
	im.noteTodo(c.at,
		"disable it as described in the migration steps; if it must also run on the other nodes, keep it enabled and "+
			"replace the resource with a health check (docs/how-to/health-checks.md)",
		"picket will start %s, and only on the node that has the virtual IPs", unit)
	return convert.Resource{Keys: []convert.Pair{
		{Key: "systemd", Value: unit + ".service"}, {Key: "monitor", Value: display.Duration(normalizeInterval(c.interval))},
	}}
}

// addPingHosts adds the hosts that a check pings to 'connectivity'.
func (im *importer) addPingHosts(c *check) {
	for _, a := range c.pings {
		switch {
		case im.isClusterAddress(a):
			im.noteUnsafe(c.at, "ping a host outside the cluster, such as the clients' gateway",
				"%s %s pings %s, which was not imported because it is a node's address or a virtual IP", c.kind, printable(c.name), a)
		case !slices.ContainsFunc(im.pings, func(p convert.Ping) bool { return p.Addrs[0] == a }):
			im.pings = append(im.pings, convert.SingleHostPing(a))
			im.noteMapped(c.at,
				"%s %s is replaced by 'connectivity', which has its own ping options: a group moves if another node "+
					"can reach more of the hosts",
				c.kind, printable(c.name))
		}
	}
}

// auditWeight reports how a weighted check behaves differently under picket. In keepalived, a failure only
// lowered the priority, which often moved nothing. For example, a backup with nopreempt leaves the virtual IPs
// with a master that has a lower priority.
func (im *importer) auditWeight(t groupTrack, c *check) {
	w := c.weight
	if w == 0 || c.kind == "file" {
		return
	}
	if y := t.node.syncGroupOf(t.service.instances[t.node]); y != nil {
		own := slices.ContainsFunc(t.service.instances[t.node].tracks, func(o track) bool { return o.trackedObject == t.trackedObject })
		if own && !y.usesWeights && c.kind == "script" {
			im.noteUnsafe(t.at, "", "keepalived ignored %s, because it has a weight and its instance is in a sync group; "+
				"the check now takes effect",
				printable(t.name))
		}
		return
	}
	r := t.service.rankedNodes(im.nodes)
	if len(r) > 1 && t.node == r[0] {
		a, b := t.service.instances[r[0]], t.service.instances[r[1]]
		switch gap := a.priority - b.priority; {
		case gap >= max(w, -w):
			im.noteUnsafe(t.at, "",
				"the weight %d of %s does not exceed the priority difference of %d, so the virtual IPs stayed on %s "+
					"when the check failed there; they now move",
				w, printable(t.name), gap, r[0].name)
		case b.nopreempt && b.state != "MASTER":
			im.noteUnsafe(t.at, "",
				"%s only lowered the priority and %s has nopreempt, so the virtual IPs stayed on %s when the check "+
					"failed there; they now move",
				printable(t.name), r[1].name, r[0].name)
		}
	}
}

// auditTotalFailure reports what happens when a weighted check fails on every node. cloned is set if the check
// runs on every node.
func (im *importer) auditTotalFailure(t groupTrack, c *check, cloned bool) {
	const before = "%s has a weight, so one node had the virtual IPs even if the check failed on every node; "
	switch {
	case c.weight == 0 || c.command == "":
	case cloned:
		im.noteMapped(t.at, before+"now they stay on their node in that case, but cannot start on another", printable(t.name))
	default:
		im.noteTodo(t.at, "remove the check from the group if the virtual IPs should stay up in that case",
			before+"now no node has them in that case", printable(t.name))
	}
}
