package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// notifier is a sync group or an instance that has notify programs.
type notifier struct {
	programs
	name  string
	about string // the words by which keepalived names it to them
	node  *node  // whose programs these are
	// priority is what keepalived tells them: that of the instance on the node, 0 for a sync group.
	priority int
}

// effects are what the notify programs of a group do, as far as their texts tell.
type effects struct {
	starts, stops []string // services
	unread        bool
}

// notifiers are those of a group: keepalived calls the programs of each instance, and those of their sync group.
func (im *importer) notifiers(g *group) []notifier {
	var out []notifier
	add := func(kind, name string, on map[*node]programs, instances map[*node]*instance) {
		first := slices.IndexFunc(g.nodes, func(n *node) bool { return len(on[n].commands) > 0 })
		if first < 0 {
			return
		}
		f := notifier{on[g.nodes[first]], name, kind + " " + name, g.nodes[first], 0}
		if i := instances[f.node]; i != nil {
			f.priority = i.priority
		}
		out = append(out, f)
		for _, n := range g.nodes {
			switch p := on[n]; {
			case n.reader == nil: // its file was not given
			case len(p.commands) == 0:
				im.todo(f.at, "check that they are installed on that node and are correct for it",
					"%s has notify programs on %s but not on %s, and the group runs them on every node",
					show(name), f.node.name, n.name)
			case !maps.Equal(p.commands, f.commands):
				im.lost(p.at, "use the same script on every node, and let it choose what to do by 'uname -n'",
					"%s has different notify programs on %s, but the group runs the programs of %s on every node",
					show(name), n.name, f.node.name)
			}
		}
	}
	syncs := map[*node]programs{}
	for _, s := range g.services {
		on := map[*node]programs{}
		for n, i := range s.on {
			on[n] = i.calls
			if y := n.syncOf(i); y != nil {
				syncs[n] = y.calls
			}
		}
		add("INSTANCE", s.name, on, s.on)
	}
	if y := g.services[0].sync; y != nil {
		add("GROUP", y.name, syncs, nil)
	}
	return out
}

// notify makes the resources that run the notify programs of a group.
func (im *importer) notify(g *group) (out []convert.Resource, does effects) {
	for _, f := range im.notifiers(g) {
		start, stop := im.commands(f)
		if start+stop == "" {
			continue
		}
		name := g.name
		if len(out) > 0 {
			name += "-" + cmp.Or(convert.SanitizeName(f.name), "more")
		}
		r, ok := runAdapter("notify", convert.UniqueName(name, im.adapted), cmp.Or(start, ":"), cmp.Or(stop, ":"))
		if !ok || len(out) >= maxItems/4 {
			im.lost(f.at, "put the commands into one script, and use that script instead",
				"the notify programs of %s were not imported, because there are too many of them or their commands "+
					"cannot be passed as arguments", show(f.name))
			continue
		}
		im.inspect(g, f, start+"; "+stop, &does)
		r.Keys = append(r.Keys, convert.Pair{Key: "monitor", Value: "1h"}, convert.Pair{Key: "on_fail", Value: "ignore"})
		im.mapped(f.at,
			"the notify programs become a resource of group %s, which runs the MASTER program when the group starts "+
				"and the BACKUP program when it stops. Nodes that never ran the group run neither. You do not need "+
				"programs that only send notifications: %s", g.name, told)
		out = append(out, r)
	}
	return out, does
}

// commands are what is run as the group starts and as it stops. picket knows one way to stop, and keepalived three.
func (im *importer) commands(f notifier) (start, stop string) {
	c := f.commands
	start, stop = c["notify_master"], cmp.Or(c["notify_backup"], c["notify_stop"], c["notify_fault"])
	if start+c["notify_backup"]+c["notify"] == "" && !f.node.source.controls(c["notify_stop"]+"; "+c["notify_fault"]) {
		for _, key := range slices.Sorted(maps.Keys(c)) {
			im.dropped(f.at, "", "%s %s of %s is not run: %s", key, show(program(c[key])), show(f.name), told)
		}
		return "", ""
	}
	used := "notify_stop"
	if c["notify_backup"] != "" {
		used = "notify_backup"
	}
	for _, key := range []string{"notify_fault", "notify_stop"} {
		if c[key] != "" && c[key] != stop {
			im.dropped(f.at, "check that "+used+" does everything that is needed",
				"%s %s of %s is not run, because picket runs %s whenever the group stops", key, show(program(c[key])), show(f.name), used)
		}
	}
	if all := c["notify"]; all != "" {
		for one := range strings.SplitSeq(all, "\n") {
			start = strings.TrimPrefix(fmt.Sprintf("%s; %s %s MASTER %d", start, one, f.about, f.priority), "; ")
			stop = strings.TrimPrefix(fmt.Sprintf("%s; %s %s BACKUP %d", stop, one, f.about, f.priority), "; ")
		}
		if f.priority > 0 {
			im.mapped(f.at, "the notify program of %s receives the priority of %s (%d) on every node",
				show(f.name), f.node.name, f.priority)
		}
	}
	return start, stop
}

// program is the first word of a command: its arguments may hold a password.
func program(command string) string {
	name, _, _ := strings.Cut(command, " ")
	return name
}

// controls reports whether a command starts or stops a service, or may do so.
func (s Source) controls(command string) bool {
	all, unread := s.expand(command)
	return len(unread) > 0 || slices.ContainsFunc(all, func(c call) bool { return len(c.starts())+len(c.stops()) > 0 })
}

// inspect finds out what notify programs do.
func (im *importer) inspect(g *group, f notifier, command string, does *effects) {
	all, unread := f.node.source.expand(command)
	for _, script := range unread {
		does.unread = true
		if path.Base(path.Dir(script)) == "bin" && path.Ext(script) == "" && (call{script}).store() != "" {
			continue // the client of a database, which is told below
		}
		im.todo(f.at, "if it is a script, copy it next to "+confName+" and import again",
			"the importer could not read %s, which may start a service that a check depends on, or switch over data "+
				"that only one node may write", show(script))
	}
	for _, c := range all {
		does.starts, does.stops = append(does.starts, c.starts()...), append(does.stops, c.stops()...)
		if store := c.store(); store != "" && !g.hasData {
			g.hasData = true
			im.lost(f.at,
				"configure fence devices or watchdogs for the nodes (docs/how-to/fencing.md), or add 'proof: expiry' to the "+
					"group if no data is at risk",
				"the notify programs appear to switch over a service that stores data (%s), so group %s fails over "+
					"only after its node is confirmed down, and no fence device is configured to confirm that", show(store), g.name)
		}
	}
}

// judgeEffects tells of the services that notify programs start and stop. units are those that picket runs.
func (im *importer) judgeEffects(g *group, does effects, units []string) {
	for _, s := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(does.starts, does.stops)))) {
		switch {
		case slices.Contains(units, s):
			im.todo(g.at, "remove those commands from the programs",
				"the notify programs of %s start or stop %s, which picket now manages",
				g.name, show(s))
		case s == "keepalived":
			im.todo(g.at, "remove those commands from the programs", "the notify programs of %s start or stop keepalived", g.name)
		case slices.Contains(does.stops, s) && slices.Contains(does.starts, s):
			im.todo(g.at, "disable the service at boot on every node",
				"keepalived stopped %s on a node that started as a backup, but picket runs no notify program on such a node",
				show(s))
		}
	}
}

// needed reports whether a check may succeed only after the notify programs have run. keepalived lets a node whose check
// fails become master if the check has a weight; without one it has succeeded there before, until they stopped something.
func (does effects) needed(c *check) bool {
	if !c.asksService() {
		return false
	}
	if asked := cmp.Or(c.unit, c.process); asked != "" && c.weight == 0 {
		return slices.ContainsFunc(does.stops, func(s string) bool { return strings.HasPrefix(asked, s) || strings.HasPrefix(s, asked) })
	}
	return len(does.stops) > 0 || c.weight != 0 && (len(does.starts) > 0 || does.unread)
}
