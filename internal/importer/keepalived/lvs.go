package keepalived

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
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
			how = " (real servers: " + convert.PrintableN(display.And(servers), 120)
			if len(checkers) > 0 {
				how += ", checked by " + convert.PrintableN(display.And(checkers), 80)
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
