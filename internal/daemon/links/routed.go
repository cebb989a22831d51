package links

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// addRoutedFindings adds the faults that only a peer behind a router can have to out, which holds the other faults. It
// queries the kernel, so the caller must not hold ls.mu.
func (ls *Links) addRoutedFindings(links []heartbeat.LinkView, paths map[heartbeat.Path]mesh.PathStatus, out map[string]reason.Reason) {
	s, self := ls.opts.State(), string(ls.opts.Self)
	for _, l := range links {
		subject := string(l.Peer) + ":" + l.Interface
		_, faulty := out[subject]
		_, nicAtFault := out[self+":"+l.Interface]
		peer := s.Node(l.Peer)
		if l.RoutedTo == "" || peer == nil || nicAtFault || !faulty && l.State != heartbeat.LinkDead {
			continue
		}
		for _, far := range peer.Links {
			if to, err := netip.ParseAddr(far.Addr); err == nil && far.Interface == l.RoutedTo && ls.lacksRouteTo(l.Interface, ls.localAddr(l.Interface), to) {
				out[subject] = reason.New(reason.LinkNoPeerRoute, "self", self, "node", string(l.Peer), "interface", l.Interface, "address", far.Addr)
			}
		}
	}
	// A routed path exists only once heartbeats have passed on it. If none ever has, only TCP shows that one should exist.
	for p, x := range paths {
		hasPath := slices.ContainsFunc(links, func(l heartbeat.LinkView) bool { return l.Peer == p.Peer })
		if x.TCP == mesh.TCPOK && !hasPath {
			out[string(p.Peer)+":"+p.Interface] = reason.New(reason.LinkUDPBlocked,
				"self", self, "node", string(p.Peer), "interface", p.Interface, "port", strconv.Itoa(ls.opts.Port))
		}
	}
}
