package keepalived

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// usualStop is the default stop_timeout of a group. A check may last half of it.
const usualStop = 10 * time.Second

// toSucceed is how long a service that notify programs have started may take to pass its check.
const toSucceed = 30 * time.Second

// tracked is something that a group depends on, with the node and the service that say so.
type tracked struct {
	track
	node    *node
	service *service
}

// tracks are what an instance of the node depends on, by itself or by its sync group.
func (n *node) tracks(i *instance) []track {
	if y := n.syncOf(i); y != nil {
		return slices.Concat(i.tracks, y.tracks)
	}
	return i.tracks
}

// check is what is tracked, with the weight that it has here; nil if nothing defines it.
func (t tracked) check() *check {
	c := check{subject: t.subject, at: t.at, interval: time.Second, command: "grep -qsx 1 /sys/class/net/" + t.name + "/carrier"}
	if t.kind != "interface" {
		defined := t.node.check(t.subject)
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

// tracks returns what a group depends on, each subject once.
func (g *group) tracks() []tracked {
	var out []tracked
	add := func(n *node, s *service, list []track) {
		for _, t := range list {
			if !slices.ContainsFunc(out, func(o tracked) bool { return o.subject == t.subject }) {
				out = append(out, tracked{t, n, s})
			}
		}
	}
	for _, s := range g.services {
		for _, n := range g.nodes {
			if i := s.on[n]; i != nil {
				add(n, s, n.tracks(i))
			}
		}
	}
	return out
}

// sharedProxies are the proxies that more than one group may ask for. They have to run on all nodes.
func (im *importer) sharedProxies() map[string]bool {
	groups := map[string]map[*group]bool{} // by the proxy; "" for scripts that may ask for any
	for _, g := range im.groups {
		for _, t := range g.tracks() {
			if c := t.check(); c != nil && (c.proxy() != "" || c.asksService() && c.unit+c.process == "") {
				if groups[c.proxy()] == nil {
					groups[c.proxy()] = map[*group]bool{}
				}
				groups[c.proxy()][g] = true
			}
		}
	}
	out := map[string]bool{}
	for unit, asking := range groups {
		maps.Copy(asking, groups[""])
		out[unit] = len(asking) > 1 || len(im.balanced) > 0
	}
	return out
}

// checks makes a resource of each check. It adds those that come before the addresses, which then come up only where the
// checks succeed. The servers that it returns start behind the addresses, and the last checks behind all that they may
// ask for.
func (im *importer) checks(g *group, does effects) (servers, last []convert.Resource) {
	done := map[string]bool{} // commands
	var units []string
	watched := im.lvs(g)
	for _, t := range g.tracks() {
		c := t.check()
		if c == nil {
			im.unsafe(t.at, "see how it is spelled there",
				"track_%s names %s, which nothing defines: keepalived ignored it, and nothing was watched",
				t.kind, show(t.name))
			continue
		}
		if c.kind == "interface" && !c.reverse && g.isOn(c.name) {
			im.mapped(t.at, "track_interface %s: picket follows the carrier of every NIC that an address is on", show(t.name))
			continue
		}
		if c.kind == "interface" && !g.allTrack(t) {
			im.lost(t.at, "add a host that is reached by it to 'connectivity: {ping: [...]}'",
				"not all nodes track a NIC %s, and a group checks the same on each: the addresses stay where it is down", show(t.name))
			continue
		}
		if c.kind == "file" && c.weight != 0 && (c.weight > 0) != c.reverse {
			im.lost(t.at, "say that by 'picket group move' and 'picket node standby'",
				"the number in file %s was added to the priority, and so chose the node: nothing reads it", show(c.name))
			continue
		}
		watched = watched || c.kind != "interface"
		im.judgeWeight(t, c)
		unit := c.proxy()
		switch {
		case len(c.pings) > 0 && !c.reverse:
			im.pingHosts(c)
		case unit != "" && !im.everywhere[unit]:
			if !slices.Contains(units, unit) {
				units = append(units, unit)
				servers = append(servers, im.server(c, unit))
			}
		case done[c.test()] && c.command != "":
			im.dropped(c.at, "", "%s runs what another check runs: once is enough", show(c.name))
		default:
			done[c.test()] = true
			im.everyNode(g, t)
			if r, ok := im.follow(c); ok {
				g.resources = append(g.resources, r)
				continue
			}
			why := im.waitsFor(g, c, does)
			r, ok := im.keepCheck(g, c, why, len(done))
			if ok && why != "" {
				last = append(last, r)
			} else if ok {
				g.resources = append(g.resources, r)
			}
		}
	}
	im.judgeEffects(g, does, units)
	if !watched {
		im.unsafe(g.at, "add what serves there behind the address, such as 'systemd: haproxy.service'",
			"nothing watched the service of %s: the addresses stayed on a node where it was dead", g.name)
	}
	return servers, last
}

// allTrack reports whether every node of the group tracks something.
func (g *group) allTrack(t tracked) bool {
	return !slices.ContainsFunc(g.nodes, func(n *node) bool {
		i := t.service.on[n]
		return i != nil && !slices.ContainsFunc(n.tracks(i), func(o track) bool { return o.subject == t.subject })
	})
}

// isOn reports whether an address of the group is on a NIC.
func (g *group) isOn(nic string) bool {
	return slices.ContainsFunc(g.members(), func(m member) bool {
		return slices.ContainsFunc(m.addrs, func(a address) bool { return m.nicOf(a) == nic })
	})
}

// waitsFor says what of the group itself a check may ask for, "" for nothing. Before that it would never succeed on a
// node that is to take over.
func (im *importer) waitsFor(g *group, c *check, does effects) string {
	if does.needed(c) {
		return "what the notify programs start"
	}
	for _, m := range g.members() {
		for _, a := range m.addrs {
			if !c.reverse && c.names(a.prefix.Addr()) {
				return "the address " + a.prefix.Addr().String()
			}
		}
	}
	for _, t := range g.tracks() {
		if p := t.check(); p != nil && p.proxy() != "" && !im.everywhere[p.proxy()] && c.kind == "script" && c.asksService() {
			return p.proxy() + ", which the group starts"
		}
	}
	return ""
}

// test is the command that succeeds on a node that may have the group.
func (c *check) test() string {
	if c.reverse && c.command != "" && (c.kind != "file" || c.weight == 0) {
		return "! (" + c.command + ")"
	}
	return c.command
}

// everyNode notes a check that was made on some nodes only, or differs between nodes: a group makes it on each.
func (im *importer) everyNode(g *group, t tracked) {
	command := t.check().test()
	for _, n := range g.nodes {
		var all []track
		for _, s := range g.services {
			if i := s.on[n]; i != nil {
				all = append(all, n.tracks(i)...)
			}
		}
		var other *check
		same := slices.ContainsFunc(all, func(o track) bool {
			c := tracked{track: o, node: n}.check()
			if o.subject == t.subject {
				other = c
			}
			return c != nil && c.test() == command
		})
		switch i := t.service.on[n]; {
		case same || i == nil:
		case other != nil:
			im.lost(other.at, "let one script, the same on every node, do what each of them needs ('uname -n')",
				"%s runs another command on %s: the group runs that of %s there, which may never succeed",
				show(t.name), n.name, t.node.name)
		default:
			im.lost(i.at, "let one script, the same on every node, do what each of them needs ('uname -n'), or take it out of the group",
				"%s is checked on %s and not on %s: the group checks it there, too, and has no addresses where it fails",
				show(t.name), t.node.name, n.name)
		}
	}
}

// server makes a resource of a proxy that runs where the addresses are.
func (im *importer) server(c *check, unit string) convert.Resource {
	ended := ""
	if c.stopsKeepalived {
		ended = "; " + show(c.script) + ", which ended keepalived where that failed, is not needed any more"
	}
	im.mapped(c.at,
		"%s %s becomes 'systemd: %s.service' behind the addresses: "+
			"picket starts it there, restarts it, and moves the group where that fails%s",
		c.kind, show(c.name), unit, ended)
	im.todo(c.at,
		"systemctl disable --now "+unit+" on every node, right after keepalived; "+
			"where it serves something else besides, let it run, and write the check instead (docs/moving.md)",
		"%s is started by picket from now on, on the node with the addresses alone", unit)
	return convert.Resource{Keys: []convert.Pair{
		{Key: "systemd", Value: unit + ".service"}, {Key: "monitor", Value: convert.Time(every(c.interval))},
	}}
}

// keepCheck makes a resource that runs a check as it is, the n-th of its group. behind is what it has to wait for.
func (im *importer) keepCheck(g *group, c *check, behind string, n int) (convert.Resource, bool) {
	verb := "check"
	if behind != "" {
		verb = "watch"
	}
	r, ok := runAdapter(verb, convert.Unique(g.name+"-"+convert.Name(c.name), im.adapted), c.test())
	if c.command == "" {
		im.lost(c.at, "say on one line what it checks, a command between one pair of double quotes, and import again",
			"%s %s has nothing to check that can be read: the addresses stay on a node where it fails", c.kind, show(c.name))
		return r, false
	}
	if !ok || n > maxItems/4 {
		im.lost(c.at, "put the commands into one script, and write 'args: [check, NAME, SCRIPT]'",
			"%s %s is more than picket can hand on: the addresses stay on a node where it fails", c.kind, show(c.name))
		return r, false
	}
	switch {
	case c.test() != c.command:
		im.mapped(c.at,
			"%s %s has 'reverse', and becomes a check before the addresses: they come up only where it fails, and leave when it succeeds",
			c.kind, show(c.name))
	case behind == "":
		im.mapped(c.at,
			"%s %s becomes a check before the addresses: they come up only where it succeeds, and leave when it fails",
			c.kind, show(c.name))
	default:
		im.mapped(c.at, "%s %s may ask for %s, and so comes last: it has %s to succeed, and the group moves when it fails",
			c.kind, show(c.name), behind, convert.Time(toSucceed))
	}
	switch {
	case c.stopsKeepalived:
		im.lost(c.at, "take out the commands that end or start anything, and see that it ends with 'exit 1' where the service is down",
			"%s moved the addresses by ending keepalived, which moves nothing here", show(cmp.Or(c.script, c.name)))
	case c.script != "" && !c.wasRead:
		im.todo(c.at, "look into it: where it stops or restarts keepalived, let it end with 'exit 1' instead",
			"%s is not beside the configuration, and was not read", show(c.script))
	}
	last := every(cmp.Or(c.timeout, usualStop/2))
	g.slowest = max(g.slowest, last)
	r.Keys = append(r.Keys, convert.Pair{Key: "monitor", YAML: true, Value: convert.Map(
		convert.Pair{Key: "interval", Value: convert.Time(every(c.interval))},
		convert.Pair{Key: "timeout", Value: convert.Time(last)},
	)})
	if behind != "" {
		r.Keys = append(r.Keys,
			convert.Pair{Key: "start_timeout", Value: convert.Time(toSucceed)}, convert.Pair{Key: "on_fail", Value: "move"})
	}
	return r, true
}

// pingHosts adds the hosts that a check pings to connectivity.
func (im *importer) pingHosts(c *check) {
	for _, a := range c.pings {
		switch {
		case im.isOwn(a):
			im.unsafe(c.at, "ask a machine that is not of this cluster, such as the clients' gateway",
				"%s %s asks %s, which is a node's or moves with the group: it is left out", c.kind, show(c.name), a)
		case !slices.ContainsFunc(im.pings, func(p convert.Ping) bool { return p.Addrs[0] == a }):
			im.pings = append(im.pings, convert.PingHost(a))
			im.mapped(c.at,
				"%s %s becomes 'connectivity': a group moves where another node reaches strictly more of these hosts",
				c.kind, show(c.name))
		}
	}
}

// judgeWeight notes what a weight meant: a failed check only lowered the priority, and often that moved nothing. A
// backup with nopreempt, for one, leaves the addresses to a master of lower priority.
func (im *importer) judgeWeight(t tracked, c *check) {
	w := c.weight
	if w == 0 || c.kind == "file" {
		return
	}
	if y := t.node.syncOf(t.service.on[t.node]); y != nil {
		own := slices.ContainsFunc(t.service.on[t.node].tracks, func(o track) bool { return o.subject == t.subject })
		if own && !y.weighs && c.kind == "script" {
			im.unsafe(t.at, "", "%s has a weight, and its instance is in a sync group: keepalived ignored it; now it counts",
				show(t.name))
		}
		return
	}
	r := t.service.ranked(im.nodes)
	if len(r) > 1 && t.node == r[0] {
		a, b := t.service.on[r[0]], t.service.on[r[1]]
		switch gap := a.priority - b.priority; {
		case gap >= max(w, -w):
			im.unsafe(t.at, "",
				"the weight %d of %s is not more than the distance of the priorities, %d: "+
					"when the check failed on %s, the addresses stayed there; now they leave",
				w, show(t.name), gap, r[0].name)
		case b.nopreempt && b.state != "MASTER":
			im.unsafe(t.at, "",
				"%s only lowered the priority, and %s has nopreempt: "+
					"when the check failed on %s, the addresses stayed there; now they leave",
				show(t.name), r[1].name, r[0].name)
		}
	}
	if c.proxy() != "" && !im.everywhere[c.proxy()] {
		return
	}
	im.todo(t.at, "take the check out of the group where addresses without it are better than none",
		"%s has a weight: where it failed on every node, one had the addresses all the same; now none has",
		show(t.name))
}
