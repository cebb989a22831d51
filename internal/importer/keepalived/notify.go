package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// notifier is a sync group or an instance that has notify programs.
type notifier struct {
	notifyPrograms
	name string
	args string // the first arguments of a 'notify' program, such as "INSTANCE VI_1"
	node *node  // the node whose programs are used
	// priority is the priority argument that keepalived passes to the programs: the instance's priority on that
	// node, or 0 for a sync group.
	priority int
}

// notifyEffects describes what the notify programs of a group do, as far as their text shows.
type notifyEffects struct {
	starts, stops []string // service names
	// units lists the services that are controlled through a service manager, which may also start them at boot.
	units           []string
	hasUnreadScript bool
}

// notifiers returns the notifiers of a group, and reports differences between nodes. keepalived calls the
// programs of each instance and those of the sync group.
func (im *importer) notifiers(g *group) []notifier {
	var out []notifier
	add := func(kind, name string, on map[*node]notifyPrograms, instances map[*node]*instance) {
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
			case n.parsed == nil: // the node's file was not given
			case len(p.commands) == 0:
				im.noteTodo(f.at, "check that they are installed on that node and are correct for it",
					"%s has notify programs on %s but not on %s, and the group runs them on every node",
					printable(name), f.node.name, n.name)
			case !maps.Equal(p.commands, f.commands):
				im.noteLost(p.at, "use the same script on every node, and let it choose what to do by 'uname -n'",
					"%s has different notify programs on %s, but the group runs the programs of %s on every node",
					printable(name), n.name, f.node.name)
			}
		}
	}
	syncs := map[*node]notifyPrograms{}
	for _, s := range g.services {
		on := map[*node]notifyPrograms{}
		for n, i := range s.instances {
			on[n] = i.notify
			if y := n.syncGroupOf(i); y != nil {
				syncs[n] = y.notify
			}
		}
		add("INSTANCE", s.name, on, s.instances)
	}
	if y := g.services[0].sync; y != nil {
		add("GROUP", y.name, syncs, nil)
	}
	return out
}

// convertNotifiers returns the resources that run the notify programs of a group, and what those programs do.
func (im *importer) convertNotifiers(g *group) (out []convert.Resource, effects notifyEffects) {
	for _, f := range im.notifiers(g) {
		start, stop := im.notifyCommands(f)
		if start+stop == "" {
			continue
		}
		name := g.name
		if len(out) > 0 {
			name += "-" + cmp.Or(convert.SanitizeName(f.name), "more")
		}
		r, ok := im.adapterResource(f, convert.ReserveUniqueName(name, im.adapterNames), cmp.Or(start, ":"), cmp.Or(stop, ":"))
		if !ok || len(out) >= maxGroupResources/4 {
			im.noteLost(f.at, "put the commands into one script, and use that script instead",
				"the notify programs of %s were not imported, because there are too many of them or their commands "+
					"cannot be passed as arguments", printable(f.name))
			continue
		}
		effects.add(f.node.source, start+"; "+stop)
		r.Keys = append(r.Keys, convert.Pair{Key: "monitor", Value: "1h"}, convert.Pair{Key: "on_fail", Value: "ignore"})
		im.noteMapped(f.at,
			"the notify programs become a resource of group %s, which runs the MASTER program when the group starts "+
				"and the BACKUP program when it stops. Nodes that never ran the group run neither. You do not need "+
				"programs that only send notifications: %s", g.name, reasonEvents)
		out = append(out, r)
	}
	return out, effects
}

// notifyCommands returns the shell commands to run when the group starts and when it stops. keepalived
// distinguishes three ways to stop (backup, fault and stop), but picket has only one.
func (im *importer) notifyCommands(f notifier) (start, stop string) {
	c := f.commands
	start, stop = c["notify_master"], cmp.Or(c["notify_backup"], c["notify_stop"], c["notify_fault"])
	if start+c["notify_backup"]+c["notify"] == "" && !f.node.source.mayControlService(c["notify_stop"]+"; "+c["notify_fault"]) {
		for _, key := range slices.Sorted(maps.Keys(c)) {
			im.noteDropped(f.at, "", "%s %s of %s is not run: %s", key, printable(programName(c[key])), printable(f.name), reasonEvents)
		}
		return "", ""
	}
	used := "notify_stop"
	if c["notify_backup"] != "" {
		used = "notify_backup"
	}
	for _, key := range []string{"notify_fault", "notify_stop"} {
		if c[key] != "" && c[key] != stop {
			note, stopped := im.noteDropped, f.node.source.stoppedBy(stop+"; "+c["notify"])
			if slices.ContainsFunc(f.node.source.stoppedBy(c[key]), func(s string) bool { return !slices.Contains(stopped, s) }) {
				note = im.noteLost // The service would keep running on a node that has lost the group.
			}
			note(f.at, "check that "+used+" does everything that is needed",
				"%s %s of %s is not run, because picket runs %s whenever the group stops", key, printable(programName(c[key])), printable(f.name), used)
		}
	}
	if all := c["notify"]; all != "" {
		for one := range strings.SplitSeq(all, "\n") {
			start = strings.TrimPrefix(fmt.Sprintf("%s; %s %s MASTER %d", start, one, f.args, f.priority), "; ")
			stop = strings.TrimPrefix(fmt.Sprintf("%s; %s %s BACKUP %d", stop, one, f.args, f.priority), "; ")
		}
		if f.priority > 0 {
			im.noteMapped(f.at, "the notify program of %s receives the priority of %s (%d) on every node",
				printable(f.name), f.node.name, f.priority)
		}
	}
	return start, stop
}

// programName returns the first word of a command. Findings omit the arguments, which may contain a password.
func programName(command string) string {
	for word := range strings.FieldsSeq(command) {
		if !strings.Contains(word, "=") { // A variable that precedes the program may hold one too.
			return word
		}
	}
	return "..."
}

// mayControlService reports whether a command starts or stops a service, or calls a script that could not be
// read.
func (s Source) mayControlService(command string) bool {
	all, unread := s.expandScripts(command)
	return len(unread) > 0 || slices.ContainsFunc(all, func(c shellCommand) bool { return len(c.startedServices())+len(c.stoppedServices()) > 0 })
}

// add records the services that a command starts and stops.
func (effects *notifyEffects) add(s Source, command string) {
	all, unread := s.expandScripts(command)
	effects.hasUnreadScript = effects.hasUnreadScript || len(unread) > 0
	for _, c := range all {
		_, names := c.serviceAction()
		effects.units = append(effects.units, names...)
		effects.starts, effects.stops = append(effects.starts, c.startedServices()...), append(effects.stops, c.stoppedServices()...)
	}
}

// auditNotifyEffects reports problems with the services that the notify programs start and stop. units lists
// the units that picket now manages.
func (im *importer) auditNotifyEffects(g *group, effects notifyEffects, units []string) {
	for _, s := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(effects.starts, effects.stops)))) {
		switch {
		case slices.Contains(units, s):
			im.noteTodo(g.at, "remove those commands from the programs",
				"the notify programs of %s start or stop %s, which picket now manages",
				g.name, printable(s))
		case s == "keepalived":
			im.noteTodo(g.at, "remove those commands from the programs", "the notify programs of %s start or stop keepalived", g.name)
		case slices.Contains(effects.stops, s) && slices.Contains(effects.starts, s):
			note := im.noteTodo
			if slices.Contains(effects.units, s) {
				note = im.noteLost
			}
			note(g.at, "disable the service at boot on every node",
				"keepalived stopped %s on a node that started as a backup, but picket runs no notify program on such a node, so "+
					"the service may run twice",
				printable(s))
		}
	}
}

// mayBeRequiredBy reports whether the check c may succeed only after the notify programs have run.
//
// If the check has a weight, keepalived lets a node become master even while the check fails, so the check may
// depend on anything that the programs start. A check without a weight must have succeeded before the node
// became master, so it depends on the programs only if they stop something.
func (effects notifyEffects) mayBeRequiredBy(c *check) bool {
	if !c.mayTestService() {
		return false
	}
	if target := cmp.Or(c.unit, c.process); target != "" && c.weight == 0 {
		return slices.ContainsFunc(effects.stops, func(s string) bool { return strings.HasPrefix(target, s) || strings.HasPrefix(s, target) })
	}
	return len(effects.stops) > 0 || c.weight != 0 && (len(effects.starts) > 0 || effects.hasUnreadScript)
}
