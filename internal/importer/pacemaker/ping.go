package pacemaker

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// pingAgent is a ping resource, which counts the hosts that a node can reach.
type pingAgent struct {
	attr    string // node attribute that holds the count
	hosts   []string
	addrs   []netip.Addr // the hosts that picket will ping
	damping time.Duration
	line    int
	id      string

	dampen pairs // the setting from which damping was parsed
	e      *elem
}

func (im *importer) collectPingAgents() {
	for _, r := range im.primitives {
		if !r.isPing() {
			continue
		}
		p := pingAgent{attr: cmp.Or(r.params.take("name"), "pingd"), line: r.line, id: r.id, e: r.e, dampen: r.params.effective("dampen")}
		p.hosts = strings.Fields(strings.ReplaceAll(r.params.take("host_list"), ",", " "))
		p.damping, _ = parseDuration(r.params.get("dampen"))
		im.pings = append(im.pings, p)
	}
	slices.SortFunc(im.pings, func(a, b pingAgent) int { return strings.Compare(a.id, b.id) })
}

// isPingAttr reports whether the named node attribute holds the count of a ping agent.
func (im *importer) isPingAttr(name string) bool {
	return name == "pingd" || slices.ContainsFunc(im.pings, func(p pingAgent) bool { return p.attr == name })
}

// choosePings selects the hosts that picket pings, and reports how each ping agent was imported.
func (im *importer) choosePings() {
	used := slices.ContainsFunc(im.units, func(u *unit) bool { return u.usesPing })
	chosen := map[netip.Addr]bool{}
	for i := range im.pings {
		p := &im.pings[i]
		if !used {
			p.e.markReported()
			im.noteDropped(p.line, "add 'connectivity: {ping: [...]}' to the cluster configuration if picket should use it",
				"%s was not imported, because no location rule uses its result", printable(p.id))
			continue
		}
		for _, h := range p.hosts {
			a, ok := im.ParsePingAddr("", p.line, "ping host", h)
			switch {
			case !ok:
			case chosen[a]:
				im.noteMapped(p.line, "", "the ping host %s is listed more than once; picket counts it once", a)
			case !convert.IsValidPingTarget(a), im.isVIP(a):
				im.noteUnsafe(p.line, "ping a host outside the cluster, such as the clients' gateway",
					"the ping host %s was not imported, because it is a virtual IP of this cluster or cannot be the "+
						"address of another host",
					a)
			case len(chosen) >= state.MaxPingTargets:
				im.noteTodo(p.line, "choose the hosts that matter most to clients",
					"%s was not imported, because picket pings at most %d hosts", a, state.MaxPingTargets)
			default:
				chosen[a] = true
				p.addrs = append(p.addrs, a)
			}
		}
		if len(p.addrs) > 0 {
			im.noteMapped(p.line, "",
				"%s becomes 'connectivity': a group moves only if another node can reach more of the hosts",
				printable(p.id))
		} else {
			p.e.markReported()
			im.noteDropped(p.line, "", "%s was not imported, because none of its hosts can be used", printable(p.id))
		}
	}
}

// isVIP reports whether a is a virtual IP of the cluster.
func (im *importer) isVIP(a netip.Addr) bool {
	return slices.ContainsFunc(im.primitives, func(p *resource) bool { return p.isAddress() && p.address() == a })
}
