package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// maxRoundTrip returns the longest round-trip time between two nodes for which a timing is suitable.
func maxRoundTrip(t state.Timing) time.Duration {
	return min(
		// A lease renewal travels to the leader and back, and the leader asks a quorum in between.
		t.GrantLatency/2,
		// An election takes a pre-vote and a vote, and may have to open a TLS connection first, which takes two more
		// round trips. The other half of the timeout is left for disk writes and scheduling.
		t.RaftElection/8,
		// The leader must hear from a quorum within its lease, even if it has to open a new connection.
		t.LeaderLease()/4)
}

// recommendProfile returns the timing profile for a round-trip time. It never recommends a profile that is faster
// than the default, because those depend on the disks and the scheduler as well. If no profile is suitable, it returns
// the slowest one and false.
func recommendProfile(roundTrip time.Duration) (t state.Timing, suitable bool) {
	for _, name := range state.Profiles[slices.Index(state.Profiles, "default"):] {
		t, _ = state.Profile(name)
		if roundTrip <= maxRoundTrip(t) {
			return t, true
		}
	}
	return t, false
}

// endsAtReplicaNode reports whether either end of a path has the role replica, so that no election or lease depends on the path.
func (j *checker) endsAtReplicaNode(p TCPFacts) bool {
	s := j.facts.Status
	return s != nil && slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool {
		return n.IsReplicaOnly() && (n.Name == p.Peer || n.Name == s.Node)
	})
}

// checkRoundTrip reports the round-trip time of every path, and whether the cluster's timing is suitable for the
// slowest one.
func (j *checker) checkRoundTrip() {
	paths := j.connectedPaths("the round-trip time was")
	if len(paths) == 0 {
		return
	}
	times := "round-trip times: " + describePaths(paths, func(p TCPFacts) string { return formatMilliseconds(p.RoundTrip) })
	paths = slices.DeleteFunc(slices.Clone(paths), j.endsAtReplicaNode)
	if len(paths) == 0 {
		j.reportOK(times + "; a replica node does not limit the timing profile")
		return
	}
	slowest := slices.MaxFunc(paths, func(a, b TCPFacts) int { return cmp.Compare(a.RoundTrip, b.RoundTrip) })
	profile, suitable := recommendProfile(slowest.RoundTrip)
	current := j.facts.Timing
	switch {
	case current != nil && slowest.RoundTrip <= maxRoundTrip(*current):
		text := fmt.Sprintf("%s; the cluster's timing allows up to %s", times, formatMilliseconds(maxRoundTrip(*current)))
		if suitable {
			text += ", and the recommended profile for this network is " + profile.Profile
		}
		j.reportOK(text)
	case !suitable:
		j.report(slowest.subject(), Warn,
			fmt.Sprintf("%s; even the slowest timing profile, %s, allows only %s, so leader elections may fail and healthy nodes may be fenced",
				times, profile.Profile, formatMilliseconds(maxRoundTrip(profile))),
			"place the nodes closer together, or use a link with less delay")
	case current == nil:
		j.reportOK(fmt.Sprintf("%s; the recommended timing profile for this network is %s", times, profile.Profile))
	default:
		j.report(slowest.subject(), Warn,
			fmt.Sprintf("%s; the cluster's timing allows only %s, so leader elections may fail and healthy nodes may be fenced",
				times, formatMilliseconds(maxRoundTrip(*current))),
			fmt.Sprintf("set \"timing: %s\" in the cluster configuration and apply it; then run on each node: picket reload", profile.Profile))
	}
}

// requiredMTU is the length in bytes of the longest IP packet that picket sends, with heartbeats as well as with TCP.
const requiredMTU = 1280

// checkPathMTU reports the measured MTU of every path, and warns about a path that silently drops full-size packets.
func (j *checker) checkPathMTU() {
	var working []TCPFacts
	for _, p := range j.connectedPaths("the path MTU was") {
		switch {
		case p.NoMTU != "":
			j.report(p.subject(), Skipped, fmt.Sprintf("the path MTU to %s on %s was not measured: %s", p.Peer, p.Interface, p.NoMTU), "")
		case p.MTU.BlackHole && p.MTU.Bytes < requiredMTU:
			j.report(p.subject(), Bad,
				fmt.Sprintf("the path to %s on %s silently drops packets that are longer than %d bytes, which can stall Raft while heartbeats still arrive",
					p.Peer, p.Interface, p.MTU.Bytes),
				fmt.Sprintf("raise the MTU of the routers and tunnels on the path to at least %d bytes", requiredMTU))
		case p.MTU.BlackHole:
			j.report(p.subject(), Warn,
				fmt.Sprintf("the path to %s on %s silently drops packets that are longer than %d bytes, which is harmless to the cluster itself but can stall other traffic, such as replication",
					p.Peer, p.Interface, p.MTU.Bytes),
				fmt.Sprintf("let the routers and firewalls on the path pass ICMP \"fragmentation needed\" and \"packet too big\" messages, or lower the MTU on both nodes, "+
					"here with: ip link set %s mtu %d", p.Interface, p.MTU.Bytes))
		default:
			working = append(working, p)
		}
	}
	if len(working) > 0 {
		j.reportOK("path MTU: " + describePaths(working, func(p TCPFacts) string { return fmt.Sprint(p.MTU.Bytes, " bytes") }))
	}
}

// connectedPaths returns the paths on which a TCP connection succeeded, and reports the others as skipped.
func (j *checker) connectedPaths(what string) []TCPFacts {
	if len(j.facts.TCP) == 0 {
		j.reportSkipped(what + " not measured, because no address of another node is known")
	}
	var connected []TCPFacts
	var failed []string
	for _, p := range j.facts.TCP {
		if p.Err == "" {
			connected = append(connected, p)
		} else {
			failed = append(failed, p.Peer+" on "+p.Interface)
		}
	}
	j.reportSkippedNodes(what, failed, "no TCP connection")
	return connected
}

func (p TCPFacts) subject() string { return p.Peer + ":" + p.Interface }

// describePaths lists a value for each path, as in "1500 bytes to node2 on eth0".
func describePaths(paths []TCPFacts, value func(TCPFacts) string) string {
	var parts []string
	for _, p := range paths {
		parts = append(parts, fmt.Sprintf("%s to %s on %s", value(p), p.Peer, p.Interface))
	}
	return strings.Join(parts, ", ")
}

func formatMilliseconds(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	if ms < 1 {
		return fmt.Sprintf("%.2f ms", ms)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", ms), ".0") + " ms"
}

// findLink returns the facts of the link on an interface. If there is no such link, only Interface is set.
func findLink(links []LinkFacts, iface string) LinkFacts {
	if i := slices.IndexFunc(links, func(l LinkFacts) bool { return l.Interface == iface }); i >= 0 {
		return links[i]
	}
	return LinkFacts{Interface: iface}
}

// isBehindRouter reports whether a peer's address is known to be outside the subnet of the link on iface.
func (j *checker) isBehindRouter(iface, peerAddr string) bool {
	subnet := findLink(j.facts.Links, iface).Prefix
	addr, err := netip.ParseAddr(peerAddr)
	return err == nil && subnet.IsValid() && !subnet.Contains(addr)
}
