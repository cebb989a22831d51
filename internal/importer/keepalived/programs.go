package keepalived

import (
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file judges the programs that keepalived ran for a group. Each node has its own copy of a script, and the one on
// a backup is the most likely to promote a database, so the copies of all nodes are read.

// program is a check or a notify program as one node defines it.
type program struct {
	at      position
	node    *node
	command string
	isCheck bool
}

// programs returns all checks and notify programs of the group, whether or not picket will run them.
func (g *group) programs() (out []program) {
	for _, m := range g.members() {
		lists := []notifyPrograms{m.notify}
		if y := m.node.syncGroupOf(m.instance); y != nil {
			lists = append(lists, y.notify)
		}
		for _, list := range lists {
			for _, key := range slices.Sorted(maps.Keys(list.commands)) {
				out = append(out, program{list.at, m.node, list.commands[key], false})
			}
		}
		for _, t := range m.node.tracksOf(m.instance) {
			if c := m.node.findCheck(t.trackedObject); c != nil && c.kind == "script" {
				out = append(out, program{c.at, m.node, c.command, true})
			}
		}
	}
	return out
}

// auditPrograms reports the programs that differ between nodes, and those that make a failover without fencing unsafe.
// It sets g.hasData if a program appears to switch over stored data.
func (im *importer) auditPrograms(g *group) {
	type script struct {
		node     *node
		commands []shellCommand
	}
	firstCopy, seen := map[string]script{}, map[program]bool{}
	var unreadAt []program // with the script's path as the command
	for _, p := range g.programs() {
		if seen[p] {
			continue
		}
		seen[p] = true
		all, unread := p.node.source.expandScripts(p.command)
		if store := switchedStore(all, p.isCheck); store != "" && !g.hasData {
			g.hasData = true
			im.noteLost(p.at, "configure fence devices or watchdogs for the nodes (docs/how-to/fencing.md), or add 'proof: expiry' to the "+
				"group if no data is at risk",
				"%s to switch over a service that stores data (%s), so group %s fails over only after its node is confirmed down, and no "+
					"fence device is configured to confirm that",
				map[bool]string{true: "a check appears", false: "the notify programs appear"}[p.isCheck], printable(store), g.name)
		}
		for _, path := range unread {
			isListed := slices.ContainsFunc(unreadAt, func(o program) bool { return o.command == path })
			if !isListed && !isDataStoreClient(path) {
				unreadAt = append(unreadAt, program{at: p.at, command: path})
			}
		}
		switch first, ok := firstCopy[p.command]; {
		case len(unread) > 0:
		case !ok:
			firstCopy[p.command] = script{p.node, all}
		case !slices.EqualFunc(first.commands, all, slices.Equal):
			im.noteLost(p.at, "use the same script on every node, and let it choose what to do by 'uname -n'",
				"%s runs different commands on %s than on %s, but the group treats all its nodes alike",
				printable(programName(p.command)), p.node.name, first.node.name)
		}
	}
	note := im.noteLost
	if g.hasData {
		note = im.noteTodo
	}
	for _, p := range unreadAt {
		note(p.at, "if it is a script, copy it next to "+confName+" and import again; otherwise make sure that it does none of that",
			"the importer could not read %s, which may start or stop a service, or switch over data that only one node may write",
			printable(p.command))
	}
}

// clientPathPattern matches the path of a compiled program that was installed by hand.
var clientPathPattern = lazyregexp.New(`/bin/[^/.]+$`)

// isDataStoreClient reports whether path appears to be the client of a database, which is judged by its arguments.
func isDataStoreClient(path string) bool {
	return clientPathPattern.MatchString(path) && shellCommand{path}.dataStore() != ""
}

var (
	// roleStatementPattern matches the statements that change the role of a database, which a script may pipe into a client.
	roleStatementPattern = lazyregexp.New(`(?i)\b(pg_promote|(slave|replica)of|(stop|start|reset) (slave|replica|master)|` +
		`change (master|replication)|set\b.*(global|persist)\W+(super_)?read_only|alter system|rs\.(stepDown|reconfig))\b`)
	// roleCommandPattern matches the arguments with which the tools of a data store change its role.
	roleCommandPattern = lazyregexp.New(`(?i)\b(promote|demote|failover|switchover|takeover|pg_rewind|pg_basebackup)\b|` +
		`drbd(adm|setup)\b.* (primary|secondary)\b|^(\S*/)?(u?mount|exportfs) .*/|^(\S*/)?(u?mount|exportfs) -\w*[aru]`)
	// triggerFilePattern matches the creation of the file that promotes an older PostgreSQL standby.
	triggerFilePattern = lazyregexp.New(`(?i)^(\S*/)?touch .*(trigger|promote)`)
)

// switchedStore returns the name of the data store that the commands appear to switch over, or "". A notify program has no
// other reason to use one. A check normally only queries it, or restarts it regardless of who has the virtual IP.
func switchedStore(all []shellCommand, isCheck bool) string {
	text := func(c shellCommand) string { return strings.Join(c, " ") }
	changesRole := slices.ContainsFunc(all, func(c shellCommand) bool { return roleStatementPattern.MatchString(text(c)) })
	readsAddresses := slices.ContainsFunc(all, func(c shellCommand) bool { return c.runsProgram("ip", "ifconfig", "hostname") })
	for _, c := range all {
		store := c.dataStore()
		switch {
		case triggerFilePattern.MatchString(text(c)):
			return "a trigger file"
		case store == "":
		case !isCheck, changesRole, roleCommandPattern.MatchString(text(c)), readsAddresses && len(c.startedServices())+len(c.stoppedServices()) > 0:
			return store
		}
	}
	return ""
}

// stoppedBy returns the services that a command and its scripts stop.
func (s Source) stoppedBy(command string) (services []string) {
	all, _ := s.expandScripts(command)
	for _, c := range all {
		services = append(services, c.stoppedServices()...)
	}
	return services
}
