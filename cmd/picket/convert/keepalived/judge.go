package keepalived

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// everywhere is the place of findings about the cluster as a whole.
var everywhere = place{file: "all nodes"}

// judge notes what was unsafe in the cluster as a whole, and what is left to do.
func (im *importer) judge() {
	for _, l := range im.unused {
		im.dropped(l.at, "", "%s: %s", convert.JoinAnd(l.settings), l.why)
	}
	im.virtualServers()
	im.judgeMail()
	if len(im.services) == 0 {
		return
	}
	im.unsafe(everywhere, "",
		"VRRP has no quorum, so if a cable, switch or firewall blocked advertisements, several nodes held the virtual "+
			"IPs at once (split brain); picket requires quorum")
	for _, n := range im.nodes {
		im.untracked(n)
		for _, i := range n.instances {
			im.judgeAuth(i)
		}
		im.sameNumber(n)
	}
	if len(im.nodes) == 2 {
		im.todo(everywhere, convert.WitnessRemedy,
			"picket requires quorum, so a cluster with only two votes cannot tolerate the loss of either node")
	}
	if len(im.adapted) > 0 {
		im.todo(everywhere, "install -D -m 755 "+shipped+" "+adapter,
			"health checks and notify programs run through an adapter script that must be installed on every node")
	}
	if slices.ContainsFunc(im.groups, func(g *group) bool { return !g.hasData }) {
		im.mapped(everywhere,
			"no fence device is needed: with 'proof: expiry', the virtual IPs of an unreachable node expire before "+
				"another node takes them over (docs/concepts/fencing.md)")
	}
	im.judgeTiming()
}

// judgeAuth notes how strangers were kept out.
func (im *importer) judgeAuth(i *instance) {
	switch i.auth {
	case "PASS":
		im.unsafe(i.authAt, "",
			"auth_type PASS sends the password in clear text in every advertisement, so anyone who captures one can "+
				"take over the virtual IPs; picket uses certificates, and the password is not imported")
	case "":
		im.unsafe(i.at, "",
			"there was no authentication, so any host that advertised a higher priority could take over the virtual "+
				"IPs; picket uses certificates")
	default:
		im.dropped(i.authAt, "", "authentication with %s: picket's nodes use certificates, so the keys are not imported", show(i.auth))
	}
}

// sameNumber finds instances of one node that take each other's adverts for their own.
func (im *importer) sameNumber(n *node) {
	for k, i := range n.instances {
		for _, o := range n.instances[:k] {
			family := func(x *instance) bool { return len(x.addrs) > 0 && x.addrs[0].prefix.Addr().Is6() }
			if i.vrid != 0 && i.vrid == o.vrid && i.nic == o.nic && len(i.peers) == 0 && family(i) == family(o) {
				im.unsafe(i.at, "",
					"%s and %s both use virtual_router_id %d on the same interface, so each mistakes the other's "+
						"advertisements for its own",
					show(o.name), show(i.name), i.vrid)
			}
		}
	}
}

// untracked notes checks that nothing depends on, on any node.
func (im *importer) untracked(n *node) {
	for _, c := range n.checks {
		tracks := func(t track) bool { return t.subject == c.subject }
		uses := func(o *node) bool {
			return slices.ContainsFunc(o.instances, func(i *instance) bool { return slices.ContainsFunc(i.tracks, tracks) }) ||
				slices.ContainsFunc(o.syncs, func(g *syncGroup) bool { return slices.ContainsFunc(g.tracks, tracks) })
		}
		if !slices.ContainsFunc(im.nodes, uses) {
			c.block.discard()
			im.unsafe(c.at, "if it was meant to be used, add it to the group (docs/how-to/health-checks.md)",
				"%s was not imported, because no track_%s block refers to it and keepalived never ran it", show(c.name), c.kind)
		}
	}
}

// judgeTiming chooses the profile by the adverts: a master is dead after three of them, and a part of one.
func (im *importer) judgeTiming() {
	advert := time.Duration(0)
	for _, n := range im.nodes {
		for _, i := range n.instances {
			advert = max(advert, i.advert)
		}
	}
	im.timing = "default"
	if advert > 5*time.Second {
		im.timing = "cautious"
	}
	t, _ := state.Profile(im.timing)
	im.mapped(everywhere,
		"advert_int %v, which detected a failure after about %v, becomes 'timing: %s', with which a virtual IP fails "+
			"over after %v; 'timing: fast' is quicker and suits machines and networks that never pause (docs/timing.md)",
		advert, 3*advert+advert/2, im.timing, life(t))
}

// life is how long a takeover by expiry takes (docs/timing.md).
func life(t state.Timing) time.Duration {
	x := t.AddressLifetime()
	return (x*115/100 + 1100*time.Millisecond).Round(100 * time.Millisecond)
}

// lvs reports whether a group carries the address of a virtual server.
func (im *importer) lvs(g *group) bool {
	return slices.ContainsFunc(im.balanced, func(e *entry) bool { return g.has(e.arg(1)) })
}

// has reports whether a word is an address of the group.
func (g *group) has(word string) bool {
	addr, _ := netip.ParseAddr(word)
	return slices.ContainsFunc(g.members(), func(m member) bool {
		return slices.ContainsFunc(m.addrs, func(a address) bool { return a.prefix.Addr() == addr })
	})
}

// balance finds the group that has the addresses of all virtual servers. There keepalived becomes a resource, for LVS
// alone.
func (im *importer) balance() {
	with := slices.DeleteFunc(slices.Clone(im.groups), func(g *group) bool { return !im.lvs(g) })
	if len(with) != 1 {
		return
	}
	// What is balanced on an address that does not move, or by a mark or a list, may be needed on every node.
	if !slices.ContainsFunc(im.balanced, func(e *entry) bool { return e.key() == "virtual_server" && !with[0].has(e.arg(1)) }) {
		im.director = with[0]
	}
}

// givesUp notes the programs by which a node ends its own keepalived when a real server, most often itself, is down. That
// moved the addresses.
func (im *importer) givesUp(n *node, virtual *entry) {
	servers := virtual.each("real_server")
	for _, r := range append(servers, virtual) {
		for _, e := range slices.Concat(r.each("notify_down"), r.each("quorum_down")) {
			all, unread := n.source.expand(command(e, true))
			how := "stops"
			if !slices.ContainsFunc(all, call.endsKeepalived) {
				if how = "may stop"; len(unread) == 0 || len(servers) != 1 {
					continue
				}
			}
			fix := "remove the virtual server and keepalived.service, and"
			if len(servers) > 1 {
				fix = "remove " + e.key() + " and keep the virtual server, which continues with the other real " +
					"servers; if the virtual IPs should move anyway,"
			}
			im.lost(e.at,
				fix+" add a health check before the virtual IP (docs/how-to/health-checks.md): 'args: [check, port, \": "+
					"</dev/tcp/127.0.0.1/"+show(r.arg(2))+"\"]'",
				"%s %s %s keepalived to move the virtual IPs away from a node whose service is down, but under picket "+
					"that does not move them",
				e.key(), show(program(command(e, true))), how)
		}
	}
}

// virtualServers notes the blocks of LVS, and what to do with keepalived.
func (im *importer) virtualServers() {
	for _, e := range im.balanced {
		if e.key() != "virtual_server" {
			im.dropped(e.at, "", "%s stays in keepalived.conf with the virtual servers", show(e.text))
			continue
		}
		var servers, by []string
		for _, r := range e.each("real_server") {
			servers = append(servers, strings.TrimSpace(r.arg(1)+" "+r.arg(2)))
			for _, c := range r.block {
				if c.open && !slices.Contains(by, c.key()) {
					by = append(by, c.key())
				}
			}
		}
		how := ""
		if len(servers) > 0 {
			how = " (real servers: " + convert.PrintableN(convert.JoinAnd(servers), 120)
			if len(by) > 0 {
				how += ", checked by " + convert.PrintableN(convert.JoinAnd(by), 80)
			}
			how += ")"
		}
		im.dropped(e.at, "", "%s stays in keepalived.conf, because picket is not a load balancer%s",
			show(strings.Join(e.words, " ")), how)
	}
	if len(im.balanced) == 0 {
		return
	}
	where := "keep it running on every node"
	if im.director != nil {
		where = "group " + im.director.name + " starts it on the node that has the virtual IPs"
	}
	im.todo(im.balanced[0].at,
		"set DAEMON_ARGS=\"--check\" in /etc/default/keepalived (Debian) or KEEPALIVED_OPTIONS=\"-D --check\" in "+
			"/etc/sysconfig/keepalived (Red Hat), or replace LVS with HAProxy ('systemd: haproxy.service')",
		"keepalived still runs the virtual servers, but must no longer manage the virtual IPs: %s", where)
}
