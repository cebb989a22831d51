package members

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// pathDiagnosis explains the results of the echo test on the joining machine.
type pathDiagnosis struct {
	links []config.Link
	port  int
	// senders lists the addresses from which echo requests have arrived.
	senders []netip.Addr
	// source is the address from which the cluster saw the join request arrive, if it is known. localAddrs lists all
	// addresses of this machine.
	source     netip.Addr
	localAddrs []netip.Addr
	lacksRoute func(iface string, src, dst netip.Addr) bool
}

// refusal returns the error for a join that was refused because a node cannot exchange heartbeats with this machine.
func (d pathDiagnosis) refusal(tested []testedNode) error {
	var names []string
	why := ""
	for _, t := range tested {
		if t.isUnreachable() {
			if names = append(names, string(t.Node)); why == "" {
				why = d.explain(t)
			}
		}
	}
	return &mesh.RemoteError{
		Code: codeJoinRefused,
		Msg:  fmt.Sprintf("heartbeats cannot pass between this machine and %s: %s; the token is still valid", strings.Join(names, ", "), why),
	}
}

// notes returns a note for each link of an admitted machine that could have a path to some node, but has none.
func (d pathDiagnosis) notes(tested []testedNode) (out []string) {
	for _, l := range LinkAddrs(d.links) {
		var names []string
		why := ""
		for _, t := range tested {
			unused := slices.DeleteFunc(slices.Clone(t.Pairs), func(p testedPair) bool {
				return p.JoinerLink != l || slices.ContainsFunc(t.Pairs, func(q testedPair) bool {
					return q.Answered && (q.JoinerLink == l || q.NodeLink == p.NodeLink)
				})
			})
			if len(unused) > 0 {
				if names = append(names, string(t.Node)); why == "" {
					why = d.explain(testedNode{Node: t.Node, Pairs: unused})
				}
			}
		}
		if len(names) > 0 {
			out = append(out, fmt.Sprintf("%s carries no heartbeats to %s yet: %s", l.Interface, strings.Join(names, ", "), why))
		}
	}
	return out
}

// untestedNotes returns a note for each node that needs a routed path to this machine, but did not test one.
func untestedNotes(rep joinReply, isRouted func(Peer) bool) (out []string) {
	for _, p := range rep.Peers {
		if isRouted(p) && !slices.ContainsFunc(rep.Tested, func(t testedNode) bool { return t.Node == p.Name }) {
			out = append(out, fmt.Sprintf("could not test whether heartbeats pass to %s: check picket status once both nodes are running", p.Name))
		}
	}
	return out
}

// explain returns the most likely reason why none of the pairs works, and how to fix it. The pairs are ordered by how likely
// they are to be the intended ones.
func (d pathDiagnosis) explain(t testedNode) string {
	if len(t.Pairs) == 0 {
		return fmt.Sprintf("%s has no link of the same address family as this machine's; use --link to specify an address of the other family", t.Node)
	}
	arrived := func(p testedPair) bool { return slices.Contains(d.senders, addrOf(p.NodeLink)) }
	p := t.Pairs[max(0, slices.IndexFunc(t.Pairs, arrived))]
	here, there := p.JoinerLink, p.NodeLink
	isLink := func(l config.Link) bool { return l.Addr == d.source }
	switch {
	case !arrived(p) && d.source.IsValid() && !slices.Contains(d.localAddrs, d.source):
		return fmt.Sprintf("the cluster sees this machine as %s instead of %s, and heartbeats do not work through NAT; "+
			"connect the machines without NAT, for example with a VPN, and use --link to specify that interface", d.source, here.Addr)
	case !arrived(p) && d.source.IsValid() && !slices.ContainsFunc(d.links, isLink):
		return fmt.Sprintf("%s does not reach %s, and this machine reaches the cluster from %s instead; use --link to specify that address, "+
			"or add routes between %[2]s and %[4]s and open UDP port %[5]d", t.Node, here.Addr, d.source, there.Addr, d.port)
	case p.NoRoute:
		return fmt.Sprintf("%s has no route to %s through %s; run on %[1]s: ip route add %[2]s via GATEWAY dev %[3]s", t.Node, here.Addr, there.Interface)
	case d.lacksRoute(here.Interface, addrOf(here), addrOf(there)):
		return fmt.Sprintf("this machine has no route to %s through %s; run: ip route add %[1]s via GATEWAY dev %[2]s", there.Addr, here.Interface)
	}
	from, to := there, here
	if arrived(p) {
		from, to = here, there
	}
	return fmt.Sprintf("UDP packets from %s do not arrive at %s on %s; open UDP port %d in both directions in every firewall between them, "+
		"and check that each machine's route to the other uses that link (ip route get), because rp_filter otherwise drops the packets",
		from.Addr, to.Addr, to.Interface, d.port)
}

// addrOf returns the address of a link, or the zero Addr if it is invalid.
func addrOf(l state.LinkAddr) netip.Addr {
	a, _ := netip.ParseAddr(l.Addr)
	return a
}
