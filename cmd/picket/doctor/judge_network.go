package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

func (j *checker) checkLinks() {
	if len(j.facts.Links) == 0 {
		j.reportSkipped("not checked, because this node's links are unknown")
	}
	for _, l := range j.facts.Links {
		switch {
		case !l.There:
			j.report(l.Interface, Bad, "interface "+l.Interface+" does not exist",
				"restore the interface, or change node.yaml to the interface that has this link's address")
		case !l.Up:
			j.report(l.Interface, Bad, "interface "+l.Interface+" is down",
				"ip link set "+l.Interface+" up, and configure the interface to come up at boot")
		case !l.Carrier:
			j.report(l.Interface, Bad, "interface "+l.Interface+" has no carrier", "check the cable and the switch port")
		case !l.Prefix.IsValid():
			j.report(l.Interface, Bad, "interface "+l.Interface+" does not have the address specified in node.yaml",
				"add the address to the interface, or correct node.yaml on this node")
		}
	}
	if j.facts.Daemon != nil {
		for _, s := range j.facts.Daemon.Sockets {
			if !s.Open {
				j.report(s.Interface, Bad, "the heartbeat socket on "+s.Interface+" is not open: "+s.Problem,
					"fix the error; the daemon retries automatically")
			}
		}
	}
	j.reportOKIfNoFindings(fmt.Sprintf("this node's %d link interface(s) have a carrier and the configured address (peers are checked separately)", len(j.facts.Links)))
}

func (j *checker) checkSinglePointsOfFailure() {
	l := j.facts.Links
	if len(l) == 0 {
		j.reportSkipped("not checked, because this node's links are unknown")
		return
	}
	own, _ := j.localFenceFacts()
	vipOnOtherNIC := slices.ContainsFunc(j.facts.Service, func(n ServiceNIC) bool { return n.Interface != l[0].Interface })
	if len(l) == 1 && j.hasNoFenceDevices() && own.Owns && len(own.Held) == 0 && !own.Watchdog && !vipOnOtherNIC {
		j.reportOK("one link is sufficient: clients also use " + l[0].Interface + ", and its failure does not block a failover of the virtual IPs")
		return
	}
	if len(l) == 1 && l[0].BondPorts > 1 {
		j.reportOK(fmt.Sprintf("the only link, %s, uses a bond with %d connected ports (whether they share a switch was not checked)",
			l[0].Interface, l[0].BondPorts))
		return
	}
	if len(l) == 1 && l[0].BondPorts == 1 {
		j.report(l[0].Interface, Warn, "all heartbeats use "+l[0].Interface+", whose bond has only one port with a carrier",
			"connect a second port of the bond, or add a second link on a different NIC and switch")
		return
	}
	if len(l) == 1 {
		j.report(l[0].Interface, Warn, "all heartbeats use a single link, so this node is fenced if "+l[0].Interface+" fails",
			"add a second link on a different NIC and switch")
		return
	}
	base := func(x LinkFacts) string {
		if x.Parent != "" {
			return x.Parent
		}
		return x.Interface
	}
	sameNIC, sameSubnet := true, true
	for _, x := range l[1:] {
		sameNIC = sameNIC && base(x) == base(l[0])
		sameSubnet = sameSubnet && x.Prefix.IsValid() && x.Prefix.Masked() == l[0].Prefix.Masked()
	}
	if sameNIC {
		j.report(base(l[0]), Warn, "all links are VLANs on the same NIC, "+base(l[0])+", so they can fail together", "move one link to a different NIC")
	}
	if sameSubnet {
		j.report(l[0].Prefix.Masked().String(), Warn,
			"all links are in the same subnet, "+l[0].Prefix.Masked().String()+", so they probably share a switch",
			"move one link to a separate subnet and switch")
	}
	j.reportOKIfNoFindings(fmt.Sprintf("this node has %d links on different NICs and subnets", len(l)))
}

// checkHeartbeats checks each link in both directions: whether this node receives the peer's heartbeats, and
// whether the peer reports that it receives this node's.
func (j *checker) checkHeartbeats() {
	if j.facts.Daemon == nil {
		j.reportSkipped("heartbeats in both directions: " + needsDaemonText)
		return
	}
	port := fmt.Sprint("UDP ", j.facts.Port)
	for _, p := range j.facts.Daemon.Paths {
		name := p.Peer + ":" + p.Interface
		inbound, outbound := p.State == "up", p.Back == "up"
		switch {
		case inbound && outbound:
		case slices.ContainsFunc(j.facts.TCP, func(t TCPFacts) bool { return t.NoRoute && t.subject() == name }):
			j.reportMissingRoute(p.Peer, p.Interface, p.PeerAddr)
		case inbound && p.Back != "":
			j.report(name, Bad, fmt.Sprintf("heartbeats from %s arrive on %s, but that node does not receive this node's heartbeats: outgoing %s is being dropped",
				p.Peer, p.Interface, port),
				fmt.Sprintf("allow %s outgoing on this node and incoming on %s at %s; check the firewall on both nodes: nft list ruleset", port, p.Peer, p.PeerAddr))
		case !inbound && outbound:
			j.report(name, Bad, fmt.Sprintf("%s receives this node's heartbeats on %s, but its own do not arrive: incoming %s is being dropped", p.Peer, p.Interface, port),
				fmt.Sprintf("allow %s incoming on this node from %s and outgoing on %s; check the firewall on both nodes: nft list ruleset", port, p.PeerAddr, p.Peer))
		case !inbound:
			j.report(name, Bad, fmt.Sprintf("no heartbeats from %s arrive on %s (%s)", p.Peer, p.Interface, p.State),
				cmp.Or(j.knownCauseRemedy(p.Peer, p.Interface),
					fmt.Sprintf("check that %s is running (picket status), then check its cable, then check that the firewalls of both nodes allow %s", p.Peer, port)))
		default:
			j.report(name, Warn,
				fmt.Sprintf("heartbeats from %s arrive on %s, but that node has not yet reported whether it receives this node's heartbeats", p.Peer, p.Interface),
				"repeat the check in a few seconds")
		}
	}
	for _, c := range []string{"forged", "cluster", "misdirected"} {
		if n := j.facts.Daemon.Dropped[c]; n > 0 {
			j.report(c, Warn, fmt.Sprintf("%d packets on the heartbeat port were dropped as %s since the daemon started", n, c),
				"to find the sender, run on this node: journalctl -u picket | grep dropped")
		}
	}
	if len(j.facts.Daemon.Paths) == 0 {
		j.reportSkipped("heartbeats were not checked, because there is no link to any peer yet")
		return
	}
	j.reportUnusedLinks()
	j.reportSkippedNodes("heartbeats were", j.peersWhere(func(p control.LocalPeer) bool {
		return !slices.ContainsFunc(j.facts.Daemon.Paths, func(x control.LocalPath) bool { return x.Peer == p.Name })
	}), "no link is known")
	j.reportOKIfNoFindings(fmt.Sprintf("heartbeats arrive in both directions on all %d links to peers", len(j.facts.Daemon.Paths)))
}

// knownCauseRemedy returns the remedy for a dead path that the state of the local interface or of the peer explains, and otherwise "".
func (j *checker) knownCauseRemedy(peer, iface string) string {
	if slices.ContainsFunc(j.facts.Links, func(l LinkFacts) bool { return l.Interface == iface && (!l.Carrier || !l.Prefix.IsValid()) }) {
		return "repair " + iface + " on this node first"
	}
	s := j.facts.Status
	isHeard := func(p control.LocalPath) bool { return p.Peer == peer && p.State == "up" }
	if s == nil || j.facts.Daemon == nil || slices.ContainsFunc(j.facts.Daemon.Paths, isHeard) {
		return ""
	}
	for _, n := range s.Nodes {
		switch {
		case n.Name != peer:
		case n.Is(state.NodeLeft):
			return "the daemon was shut down on " + peer + "; start it there"
		case n.Is(state.NodeFenced):
			return peer + " was fenced; check that it is powered on, and then run there: picket doctor"
		case n.Is(state.NodeLost, state.NodeFencing) && s.Source == control.SourceLeader:
			return "the cluster has lost " + peer + ", so check its power first; for the next step, run: picket status"
		}
	}
	return ""
}

func (j *checker) reportMissingRoute(peer, iface, addr string) {
	j.report(peer+":"+iface, Bad, fmt.Sprintf("this node has no route through %s to %s, the address of %s on that link", iface, addr, peer),
		fmt.Sprintf("add the route, for example with: ip route add %s via GATEWAY dev %s", addr, iface))
}

func (j *checker) checkTCP() {
	for _, t := range j.facts.TCP {
		if t.NoRoute {
			j.reportMissingRoute(t.Peer, t.Interface, t.Addr)
		} else if t.Err != "" {
			j.report(t.Peer+":"+t.Interface, Bad, fmt.Sprintf("cannot connect to TCP port %d of %s through %s: %s", j.facts.Port, t.Peer, t.Interface, t.Err),
				cmp.Or(j.knownCauseRemedy(t.Peer, t.Interface),
					fmt.Sprintf("check that the peer's daemon is running, then allow TCP %d incoming on %s and outgoing on this node", j.facts.Port, t.Peer)))
		}
	}
	if len(j.facts.TCP) == 0 {
		j.reportSkipped("TCP connections were not checked: either this node knows no peer addresses yet, or the state directory is unreadable (run the command as root)")
		return
	}
	j.reportSkippedNodes("TCP connections were", j.peersWhere(func(p control.LocalPeer) bool {
		return !slices.ContainsFunc(j.facts.TCP, func(x TCPFacts) bool { return x.Peer == p.Name })
	}), "no address is known")
	j.reportOKIfNoFindings(fmt.Sprintf("TCP port %d is reachable on all %d links to peers", j.facts.Port, len(j.facts.TCP)))
}

// standbyFirstAdvice precedes a command that makes some drivers reset the NIC, such as ixgbe (in
// ixgbe_set_features).
const standbyFirstAdvice = "put this node in standby first, because some drivers briefly take the link down; then run: "

func (j *checker) checkOffload() {
	var known []string
	for _, l := range j.facts.Links {
		if l.RxDelay >= 0 {
			known = append(known, l.Interface)
		}
		if l.LRO {
			j.report(l.Interface, Warn,
				"large receive offload (LRO) is enabled on "+l.Interface+"; it delays packets and breaks bridging",
				standbyFirstAdvice+"ethtool -K "+l.Interface+" lro off")
		}
		if l.RxDelay > maxRxDelayMicros {
			j.report(l.Interface, Warn, fmt.Sprintf("interrupt coalescing on %s can delay received packets by %d us", l.Interface, l.RxDelay),
				standbyFirstAdvice+"ethtool -C "+l.Interface+" rx-usecs 50")
		}
	}
	if len(known) == 0 {
		j.reportSkipped("interrupt coalescing was not checked, because no link's driver reports its settings")
	}
	j.reportOKIfNoFindings("no offload or coalescing setting delays heartbeats on " + strings.Join(known, ", "))
}

func (j *checker) checkRPFilter() {
	if len(j.facts.Links) == 0 {
		j.reportSkipped("not checked, because this node's links are unknown")
	}
	for i, l := range j.facts.Links {
		if l.RPFilter != 1 {
			continue
		}
		j.checkReverseRoutes(l)
		for _, o := range j.facts.Links[:i] {
			if l.Prefix.IsValid() && o.Prefix.IsValid() && l.Prefix.Masked() == o.Prefix.Masked() {
				j.report(l.Interface, Bad, fmt.Sprintf("%s and %s are in the same subnet and rp_filter is strict, so the kernel drops packets that arrive on the interface that it would not reply on",
					o.Interface, l.Interface),
					"sysctl net.ipv4.conf."+l.Interface+".rp_filter=2, or put each link in a separate subnet")
			}
		}
	}
	d := j.facts.Daemon
	isSilent := func(p control.LocalPath) bool { return p.State != "up" }
	if !j.hasFindings() && (d == nil || len(d.Paths) == 0 || slices.ContainsFunc(d.Paths, isSilent)) {
		j.reportSkipped("the reverse path filter was not tested on the links on which no heartbeats arrive")
	}
	j.reportOKIfNoFindings("the reverse path filter does not drop heartbeats")
}

func (j *checker) checkMTU() {
	if j.facts.Daemon == nil {
		j.reportSkipped("MTU of the peers: " + needsDaemonText)
		return
	}
	own := map[string]int{}
	for _, s := range j.facts.Daemon.Sockets {
		own[s.Interface] = s.MTU
	}
	for _, p := range j.facts.Daemon.Paths {
		if j.isBehindRouter(p.Interface, p.PeerAddr) {
			continue // a router can connect networks with different MTUs; checkPathMTU covers the path
		}
		if p.MTU != 0 && own[p.Interface] != 0 && p.MTU != own[p.Interface] {
			j.report(p.Peer+":"+p.Interface, Warn, fmt.Sprintf("%s has MTU %d on this node, but %s has MTU %d on %s, so large packets are lost in one direction",
				p.Interface, own[p.Interface], p.PeerInterface, p.MTU, p.Peer),
				"configure the same MTU on both nodes and on the switch")
		}
	}
	j.skipUnresponsivePeers("the current MTU was")
	if !j.hasFindings() && slices.ContainsFunc(j.facts.Daemon.Paths, func(p control.LocalPath) bool { return p.MTU == 0 || own[p.Interface] == 0 }) {
		j.reportSkipped("the MTU of some links is unknown")
	}
	j.reportOKIfNoFindings("no link connects interfaces with different MTUs within one subnet")
}

// checkNetworkManagers warns about a network manager that configures the interface of a virtual IP and may
// remove the address.
func (j *checker) checkNetworkManagers() {
	if j.facts.NoService != "" {
		j.reportSkipped(j.facts.NoService)
		return
	}
	for _, n := range j.facts.Service {
		switch {
		case n.Manager.Keeps:
		case n.Manager.Program == "":
			j.report(n.Interface, Skipped, "the program that configures "+n.Interface+" is unknown, so it may or may not keep virtual IPs", "")
		case n.Manager.Program != linkmon.Networkd:
			j.report(n.Interface, Skipped, n.Manager.Program+" configures "+n.Interface+", and its settings were not checked", n.Manager.Remedy(n.Interface))
		default:
			text := fmt.Sprintf("systemd-networkd manages %s through %s and may remove virtual IPs when it starts or reconfigures the interface; the daemon restores them after a short interruption",
				n.Interface, n.Manager.File)
			j.report(n.Interface, Warn, text, n.Manager.Remedy(n.Interface))
		}
	}
	j.reportOKIfNoFindings("no network manager is configured to remove virtual IPs from their interfaces")
}

// checkResourceConflicts reports mount points and virtual IPs of this node's groups that something else is
// using.
func (j *checker) checkResourceConflicts() {
	if j.facts.Daemon == nil || j.facts.Status == nil {
		j.reportSkipped("conflicts over mount points and virtual IPs: " + needsDaemonText)
		return
	}
	for _, c := range j.facts.Status.Conditions {
		if c.Subject == j.facts.Daemon.Node && c.Code == string(reason.PlaceTaken) {
			j.report("", Warn, c.Text, c.Action)
		}
	}
	j.reportOKIfNoFindings("the daemon has reported no conflict over the mount points or virtual IPs of this node's groups")
}

// checkPingTargets checks whether this node can reach its ping targets, according to the leader's status.
func (j *checker) checkPingTargets() {
	if j.facts.Daemon == nil || j.facts.Status == nil {
		j.reportSkipped("ping targets: " + needsDaemonText)
		return
	}
	self := j.facts.Daemon.Node
	for _, c := range j.facts.Status.Conditions {
		if c.Subject == self && (c.Code == string(reason.PingRefused) || c.Code == string(reason.ReachUnknown)) {
			j.report("", Bad, c.Text, c.Action)
		}
	}
	i := slices.IndexFunc(j.facts.Status.Nodes, func(n control.NodeStatus) bool { return n.Name == self })
	if i < 0 || j.facts.Status.Nodes[i].Ping == nil {
		if !j.hasFindings() && (j.facts.HasPingTargets || j.facts.NoService != "") {
			j.reportSkipped("ping targets were not checked, because the status has no results for this node")
		}
		j.reportOKIfNoFindings("no ping targets are configured for this node")
		return
	}
	p := j.facts.Status.Nodes[i].Ping
	for _, m := range p.Missing {
		j.report(m, Warn, "ping target "+m+" does not respond to this node",
			"if other nodes can reach it, check the cable, the route and the interface in 'connectivity'; otherwise check that it responds to ICMP echo requests")
	}
	j.reportOKIfNoFindings(fmt.Sprintf("%d of %d ping targets are reachable", p.Reachable, p.Total))
}

// findLinkForHost returns the interface of the first link whose subnet contains host. It returns false if there
// is none or if host is not an IP address.
func findLinkForHost(links []LinkFacts, host string) (string, bool) {
	a, err := netip.ParseAddr(strings.Trim(host, "[]"))
	if err != nil {
		return "", false
	}
	for _, l := range links {
		if l.Prefix.IsValid() && l.Prefix.Contains(a.Unmap()) {
			return l.Interface, true
		}
	}
	return "", false
}
