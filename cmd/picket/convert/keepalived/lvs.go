package keepalived

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// hasVirtualServer reports whether g has the address of an LVS virtual server.
func (im *importer) hasVirtualServer(g *group) bool {
	return slices.ContainsFunc(im.lvsBlocks, func(e *entry) bool { return g.hasAddress(e.arg(1)) })
}

// hasAddress reports whether word is one of the group's virtual IPs.
func (g *group) hasAddress(word string) bool {
	addr, _ := netip.ParseAddr(word)
	return slices.ContainsFunc(g.members(), func(m member) bool {
		return slices.ContainsFunc(m.addrs, func(a address) bool { return a.prefix.Addr() == addr })
	})
}

// chooseLVSDirectorGroup sets im.director if one group has the addresses of all virtual servers. That group runs
// keepalived as a resource, for LVS only.
func (im *importer) chooseLVSDirectorGroup() {
	with := slices.DeleteFunc(slices.Clone(im.groups), func(g *group) bool { return !im.hasVirtualServer(g) })
	if len(with) != 1 {
		return
	}
	// A virtual server that uses a static address, a firewall mark or a server group may be needed on every
	// node.
	if !slices.ContainsFunc(im.lvsBlocks, func(e *entry) bool { return e.key() == "virtual_server" && !with[0].hasAddress(e.arg(1)) }) {
		im.director = with[0]
	}
}

// auditLVSNotify reports the notify programs with which a node stops its own keepalived when a real server,
// usually the node itself, is down. Under keepalived, that moved the virtual IPs.
func (im *importer) auditLVSNotify(n *node, virtual *entry) {
	servers := virtual.children("real_server")
	for _, r := range append(servers, virtual) {
		for _, e := range slices.Concat(r.children("notify_down"), r.children("quorum_down")) {
			all, unread := n.source.expandScripts(entryCommand(e, true))
			how := "stops"
			if !slices.ContainsFunc(all, shellCommand.stopsKeepalived) {
				if how = "may stop"; len(unread) == 0 || len(servers) != 1 {
					continue
				}
			}
			fix := "remove the virtual server and keepalived.service, and"
			if len(servers) > 1 {
				fix = "remove " + e.key() + " and keep the virtual server, which continues with the other real " +
					"servers; if the virtual IPs should move anyway,"
			}
			im.noteLost(e.at,
				fix+" add a health check before the virtual IP (docs/how-to/health-checks.md): 'args: [check, port, \": "+
					"</dev/tcp/127.0.0.1/"+printable(r.arg(2))+"\"]'",
				"%s %s %s keepalived to move the virtual IPs away from a node whose service is down, but under picket "+
					"that does not move them",
				e.key(), printable(programName(entryCommand(e, true))), how)
		}
	}
}

// reportVirtualServers reports that the LVS blocks stay in keepalived.conf, and explains how to keep running
// keepalived for them.
func (im *importer) reportVirtualServers() {
	for _, e := range im.lvsBlocks {
		if e.key() != "virtual_server" {
			im.noteDropped(e.at, "", "%s stays in keepalived.conf with the virtual servers", printable(e.text))
			continue
		}
		var servers, checkers []string
		for _, r := range e.children("real_server") {
			servers = append(servers, strings.TrimSpace(r.arg(1)+" "+r.arg(2)))
			for _, c := range r.block {
				if c.hasBlock && !slices.Contains(checkers, c.key()) {
					checkers = append(checkers, c.key())
				}
			}
		}
		how := ""
		if len(servers) > 0 {
			how = " (real servers: " + convert.PrintableN(convert.JoinAnd(servers), 120)
			if len(checkers) > 0 {
				how += ", checked by " + convert.PrintableN(convert.JoinAnd(checkers), 80)
			}
			how += ")"
		}
		im.noteDropped(e.at, "", "%s stays in keepalived.conf, because picket is not a load balancer%s",
			printable(strings.Join(e.words, " ")), how)
	}
	if len(im.lvsBlocks) == 0 {
		return
	}
	where := "keep it running on every node"
	if im.director != nil {
		where = "group " + im.director.name + " starts it on the node that has the virtual IPs"
	}
	im.noteTodo(im.lvsBlocks[0].at,
		"set DAEMON_ARGS=\"--check\" in /etc/default/keepalived (Debian) or KEEPALIVED_OPTIONS=\"-D --check\" in "+
			"/etc/sysconfig/keepalived (Red Hat), or replace LVS with HAProxy ('systemd: haproxy.service')",
		"keepalived still runs the virtual servers, but must no longer manage the virtual IPs: %s", where)
}
