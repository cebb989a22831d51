package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
)

// checkFirewall judges the cluster's port by the packets that arrive, and then the ports of the services.
func (j *checker) checkFirewall() {
	port, tests := j.facts.Port, j.portTests(control.PortCluster)
	remedy := fmt.Sprintf("allow UDP and TCP port %d from the other nodes%s", port, j.openPortAdvice(port, "tcp", "udp"))
	if j.facts.Daemon == nil && j.facts.NoNode {
		j.reportSkipped(fmt.Sprintf("UDP and TCP port %d must be open between the nodes, which cannot be tested before this machine has joined", port))
		return
	}
	if j.isIsolated(tests) {
		j.report("", Warn, "nothing arrives from any other node, so they are all down or this node is cut off",
			"if they are running, look for a rule that drops their packets in the output of 'nft list ruleset' or 'iptables-save', and "+remedy)
		return
	}
	if j.facts.Daemon == nil || len(tests) == 0 {
		j.report("", Skipped, "incoming packets were not tested: "+j.whyNoTests(), "if a firewall is active, "+remedy)
		return
	}
	for _, t := range tests {
		subject := t.From + ":" + t.Subject
		isHeard := slices.ContainsFunc(j.facts.Daemon.Paths, func(p control.LocalPath) bool {
			return p.Peer == t.From && p.Interface == t.Subject && p.State == "up"
		})
		switch {
		case t.Result == control.PacketRefused, t.Result == control.PacketBlocked:
			j.report(subject, Bad, fmt.Sprintf("%s cannot connect to TCP port %d of this node on %s: %s", t.From, port, t.Subject, t.Detail),
				cmp.Or(j.knownCauseRemedy(t.From, t.Subject), "if the link works, "+remedy))
		case t.Result != control.PacketArrived:
			j.report(subject, Skipped, fmt.Sprintf("%s could not test TCP port %d of this node on %s: %s", t.From, port, t.Subject, t.Detail), "")
		case !isHeard:
			j.report(subject, Bad, fmt.Sprintf("%s reaches TCP port %d of this node on %s, but its UDP heartbeats do not arrive", t.From, port, t.Subject), remedy)
		}
	}
	j.reportSkippedNodes("incoming packets were", j.peersWhere(func(p control.LocalPeer) bool {
		return !slices.ContainsFunc(tests, func(t control.PortTest) bool { return t.From == p.Name })
	}), "no link is known")
	j.reportOKIfNoFindings(fmt.Sprintf("the other nodes reach UDP and TCP port %d of this node on all %d links", port, len(tests)))
	j.reportServicePorts()
}

// isIsolated reports whether no heartbeats arrive and no other node has run a test. A firewall that causes this also prevents its own test.
func (j *checker) isIsolated(tests []control.PortTest) bool {
	return j.facts.Daemon != nil && len(j.facts.Daemon.Paths) > 0 &&
		!slices.ContainsFunc(j.facts.Daemon.Paths, func(p control.LocalPath) bool { return p.State == "up" }) &&
		!slices.ContainsFunc(tests, func(t control.PortTest) bool { return t.Result != control.PacketUntested })
}

func (j *checker) portTests(purpose string) []control.PortTest {
	return slices.DeleteFunc(slices.Clone(j.facts.Inbound.Ports), func(t control.PortTest) bool { return t.Purpose != purpose })
}

func (j *checker) whyNoTests() string { return cmp.Or(j.facts.NoInbound, "no other node can send any") }

// openPortAdvice returns a clause with the commands that open a port in this machine's firewall, or "" if they are unknown.
func (j *checker) openPortAdvice(port int, protocols ...string) string {
	var flags, commands []string
	for _, protocol := range protocols {
		flags = append(flags, fmt.Sprintf("--add-port=%d/%s", port, protocol))
		commands = append(commands, fmt.Sprintf("ufw allow %d/%s", port, protocol))
	}
	switch j.facts.FirewallCommand {
	case firewalldCommand: // A reload would discard the administrator's other runtime settings.
		return fmt.Sprintf("; to open it for the whole default zone, run: firewall-cmd %[1]s && firewall-cmd --permanent %[1]s", strings.Join(flags, " "))
	case ufwCommand:
		return "; to open it for all sources, run: " + strings.Join(commands, " && ")
	}
	return ""
}

// bestResults returns, for each address and subject, the test that got furthest. One node that connects is enough, because
// another, such as a witness, may be on a network that has no clients.
func bestResults(tests []control.PortTest) (best []control.PortTest) {
	rank := map[string]int{control.PacketBlocked: 1, control.PacketRefused: 2, control.PacketArrived: 3}
	for _, t := range tests {
		at := slices.IndexFunc(best, func(b control.PortTest) bool { return b.Addr == t.Addr && b.Subject == t.Subject })
		if at < 0 {
			best = append(best, t)
		} else if rank[t.Result] > rank[best[at].Result] {
			best[at] = t
		}
	}
	return best
}

// reportHealthPort judges the tests of a health endpoint that is listening. A failure is only a warning, because a
// firewall may admit the load balancers and not the nodes.
func (j *checker) reportHealthPort(listening string) {
	tests := bestResults(j.portTests(control.PortHealth))
	if len(tests) == 0 {
		j.reportSkipped(listening + "; incoming packets were not tested: " + j.whyNoTests())
	}
	var open []string
	for _, t := range tests {
		if t.Result == control.PacketArrived {
			open = append(open, t.Addr)
		}
	}
	if len(open) > 0 {
		j.reportOK(listening + "; another node can connect to it at " + strings.Join(open, " and "))
	}
	for _, t := range tests {
		hasFailed := t.Result == control.PacketRefused || t.Result == control.PacketBlocked
		switch {
		case t.Result == control.PacketArrived:
		case hasFailed && len(open) > 0 && !j.mayServeClients(t.Addr):
			j.reportSkipped(fmt.Sprintf("the health endpoint cannot be reached at %s (%s), which matters only if a load balancer uses that address",
				t.Addr, describeResult(t.PacketResult)))
		case hasFailed:
			j.report("", Warn, fmt.Sprintf("%s, but cannot be reached at %s (%s); a load balancer that cannot reach it sends this node no clients",
				listening, t.Addr, describeResult(t.PacketResult)),
				fmt.Sprintf("allow TCP port %d from the load balancers, and from the other nodes for this test; see docs/how-to/install.md#open-the-firewall", t.Port))
		default:
			j.reportSkipped(fmt.Sprintf("%s; connections to %s were not tested (%s)", listening, t.Addr, describeResult(t.PacketResult)))
		}
	}
}

// mayServeClients reports whether addr belongs to the first link or to the interface of a virtual IP. Any other link is
// taken to carry only heartbeats.
func (j *checker) mayServeClients(addr string) bool {
	iface, found := findLinkForHost(j.facts.Links, addr)
	return !found || iface == j.facts.Links[0].Interface || slices.ContainsFunc(j.facts.Service, func(n ServiceNIC) bool { return n.Interface == iface })
}

func (j *checker) runsHere(group string) bool {
	return j.facts.Status != nil && slices.ContainsFunc(j.facts.Status.Groups, func(g control.GroupStatus) bool {
		return g.Name == group && g.Owner == j.facts.Daemon.Node
	})
}

func (j *checker) reportServicePorts() {
	for _, t := range bestResults(j.portTests(control.PortService)) {
		port := fmt.Sprintf("port %d of group %s at %s", t.Port, t.Subject, t.Addr)
		switch {
		case t.Result == control.PacketArrived:
			j.report(t.Subject, OK, t.From+" can connect to "+port, "")
		case t.Result == control.PacketRefused && j.runsHere(t.Subject):
			j.report(t.Subject, Warn, port+" refuses connections from "+t.From+", although the group is on this node",
				"check that the service listens on that address, and that no firewall rejects the port")
		case t.Result == control.PacketBlocked:
			j.report(t.Subject, Warn, fmt.Sprintf("%s is blocked (%s), so clients may be unable to reach the group on this node", port, describeResult(t.PacketResult)),
				fmt.Sprintf("allow TCP port %d from the clients and the other nodes%s", t.Port, j.openPortAdvice(t.Port, "tcp")))
		case t.Result == control.PacketRefused:
			j.report(t.Subject, Skipped, port+" refuses connections, which is normal while the group is not on this node, but a firewall can do that too", "")
		default:
			j.report(t.Subject, Skipped, fmt.Sprintf("%s was not tested (%s)", port, describeResult(t.PacketResult)), "")
		}
	}
}

func describeResult(r control.PacketResult) string {
	if r.From == "" {
		return r.Detail
	}
	return "from " + r.From + ": " + r.Detail
}

// checkRemoteClients checks that a reverse path filter does not keep clients from the virtual IPs, especially those behind a router.
func (j *checker) checkRemoteClients() {
	if j.facts.Daemon == nil || j.facts.NoInbound != "" {
		j.reportSkipped("the reverse path filter for virtual IPs: " + cmp.Or(j.facts.NoInbound, needsDaemonText))
		return
	}
	for _, t := range j.facts.Inbound.ReversePaths {
		routes := fmt.Sprintf("%s is on %s, but replies to other subnets leave through %s", t.Addr, t.Interface, t.ReplyInterface)
		remedy := "check the source filters of the switch and the firewall, such as IPv6_rpfilter in firewalld.conf"
		// Slashes keep sysctl from splitting a name such as bond0.20.
		loosen := "sysctl net/ipv4/conf/" + t.Interface + "/rp_filter=2, and add that setting to a file in /etc/sysctl.d"
		if t.Strict {
			routes, remedy = routes+" and rp_filter is strict", loosen
		}
		switch {
		case t.SubnetInterface != "":
			j.report(t.Interface, Warn, fmt.Sprintf("%s is on %s, but replies to its own subnet leave through %s and rp_filter is strict, "+
				"so the kernel drops the packets of clients in that subnet", t.Addr, t.Interface, t.SubnetInterface), loosen)
		case t.ReplyInterface == t.Interface:
			j.report(t.Interface, OK, fmt.Sprintf("%s is on %s, which also has the default route, so a reverse path filter admits the clients behind that route", t.Addr, t.Interface), "")
		case t.Result == control.PacketArrived:
			j.report(t.Interface, OK, fmt.Sprintf("%s has received a packet that %s sent from another subnet", t.Addr, t.From), "")
		case t.Result == control.PacketBlocked:
			j.report(t.Interface, Warn, fmt.Sprintf("%s; a packet that %s sent from another subnet did not arrive", routes, t.From), remedy)
		case t.Strict:
			j.report(t.Interface, Warn, fmt.Sprintf("%s, so the kernel would drop the packets of those clients; no test packet could be sent (%s)", routes, describeResult(t.PacketResult)), remedy)
		default:
			j.report(t.Interface, Skipped, fmt.Sprintf("access to %s from other subnets was not tested (%s)", t.Addr, describeResult(t.PacketResult)), "")
		}
	}
	j.reportOKIfNoFindings("no virtual IP can run on this node")
}

func (j *checker) checkClientChecks() {
	switch {
	case j.facts.NoService != "":
		j.reportSkipped("client checks: not checked, because the cluster configuration is unavailable")
	case len(j.facts.WithoutClientCheck) > 0:
		j.report("", Skipped, "nothing tests whether clients can reach these groups: "+display.Truncate(strings.Join(j.facts.WithoutClientCheck, ", "), 200),
			"add a 'client_check' to each group that serves clients; see docs/how-to/health-checks.md#check-the-service-from-the-clients-side")
	default:
		j.reportOK("no enabled group lacks a client check")
	}
}
