package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// reportUnusedLinks reports each link that has no path to any peer, although other links have. Such a link is not down,
// because it has never worked, but it provides no redundancy either.
func (j *checker) reportUnusedLinks() {
	for _, s := range j.facts.Daemon.Sockets {
		if s.Open && j.isUnusedLink(s.Interface) {
			j.report(s.Interface, Warn, s.Interface+" has no path to any other node, so it carries no heartbeats",
				fmt.Sprintf("give the other nodes a link on the same network, add routes through %s in both directions, allow UDP port %d, "+
					"and finalize any pending upgrade; or remove the link from node.yaml",
					s.Interface, j.facts.Port))
		}
	}
}

// isUnusedLink reports whether the daemon has paths, but none on the given interface.
func (j *checker) isUnusedLink(iface string) bool {
	d := j.facts.Daemon
	return d != nil && len(d.Paths) > 0 && !slices.ContainsFunc(d.Paths, func(p control.LocalPath) bool { return p.Interface == iface })
}

// checkReverseRoutes reports the routed paths whose packets the strict reverse path filter of a link drops.
func (j *checker) checkReverseRoutes(l LinkFacts) {
	if !l.Prefix.Addr().Is4() { // The filter does not apply to IPv6.
		return
	}
	if j.isUnusedLink(l.Interface) {
		j.report(l.Interface, Skipped, fmt.Sprintf("%s has no path to check; its rp_filter is strict, so a path requires that the best route to the other end uses %[1]s", l.Interface), "")
	}
	for _, p := range j.facts.TCP {
		if p.Interface == l.Interface && j.isBehindRouter(p.Interface, p.Addr) && p.RouteInterface != "" && p.RouteInterface != l.Interface {
			j.report(p.subject(), Bad,
				fmt.Sprintf("rp_filter is strict on %s and the route to %s uses %s, so the kernel drops the packets of %s that arrive on %[1]s",
					l.Interface, p.Addr, p.RouteInterface, p.Peer),
				fmt.Sprintf("ip route add %s via GATEWAY dev %s", p.Addr, l.Interface))
		}
	}
}

// checkSharedSegment reports the checks that are unavailable or limited because the nodes share no Ethernet segment.
func (j *checker) checkSharedSegment() {
	if j.facts.Daemon == nil {
		j.reportSkipped("paths across routers: " + needsDaemonText)
		return
	}
	for _, l := range j.facts.Links {
		if l.NoARP {
			j.report(l.Interface, Skipped, "duplicate address detection is unavailable on "+l.Interface+", which has no hardware address", "")
		}
	}
	routed := j.peersWhere(func(peer control.LocalPeer) bool {
		return slices.ContainsFunc(j.facts.Daemon.Paths, func(p control.LocalPath) bool {
			return p.Peer == peer.Name && j.isBehindRouter(p.Interface, p.PeerAddr)
		})
	})
	if len(routed) > 0 {
		j.reportSkipped("heartbeats to " + strings.Join(routed, ", ") + " cross a router: duplicate address detection is unavailable beyond this node's own segment, " +
			"and a refused connection counts as a stopped daemon only if this node saw the daemon close its connections")
	}
	j.reportOKIfNoFindings("no heartbeats cross a router, so the checks that need a shared segment are available")
}
