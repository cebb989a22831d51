//go:build integration

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

var deadlineVIPs = []netip.Addr{netip.MustParseAddr(cluster.VIP), netip.MustParseAddr(vip6)}

// longLifetimeTiming is like tolerantTiming, but gives addresses a lifetime of almost a minute. A test can therefore tell
// the deadline from the lifetime without a stopwatch.
const longLifetimeTiming = "{profile: default, retry: 55s, lease: 70s, raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

func withExpiry(timing string) func(*cluster.Options) {
	return func(o *cluster.Options) {
		o.VIPs = deadlineVIPs
		o.File = strings.Replace(expiryClusterFile(ipResource(cluster.VIP+"/24")+ipResource(vip6+"/64")), tolerantTiming, timing, 1)
	}
}

// awaitArmed waits until every node has armed its deadline. It skips the test if this host cannot support that.
func (s *scenario) awaitArmed() { s.Helper(); s.awaitArmedOn(s.Nodes) }

func (s *scenario) awaitArmedOn(nodes []string) {
	s.Helper()
	lab, err := s.Lab.Status(s.ctx)
	s.must(err)
	if lab.UserNS {
		s.Skip("needs root, to load eBPF programs")
	}
	s.awaitStatus("every deadline is armed", func(st cluster.Status) bool {
		return !slices.ContainsFunc(nodes, func(n string) bool {
			d := st.NodeNamed(n).AddressDeadline
			if strings.Contains(d.Why, "Linux 6.6") {
				s.Skip(d.Why)
			}
			return !d.Armed
		})
	})
}

// TestAddressDeadline checks that a failover does not wait for the lifetime, and that the former owner is silent by then.
func TestAddressDeadline(t *testing.T) {
	tc := newCluster(t, withExpiry(longLifetimeTiming))
	loseOwner := func(do, undo func(*scenario)) func(*scenario) {
		return func(s *scenario) {
			s.awaitArmed()
			responders := s.probeEveryNode()
			do(s)
			s.runOn(s.owner, "sh", "-ec", "nft flush ruleset; tc qdisc add dev eth0 clsact; tc qdisc del dev eth0 clsact")
			next := s.awaitOtherOwner()
			if listed := s.runOn(s.owner, "ip", "address"); !strings.Contains(listed, cluster.VIP) || !strings.Contains(listed, vip6) {
				s.Errorf("the failover waited until the addresses were gone:\n%s", listed)
			}
			undo(s)
			s.awaitHealthy()
			for _, vip := range deadlineVIPs {
				s.pollUntil("the former owner is a client of the new one", func() bool {
					out, err := s.Lab.Run(s.ctx, s.owner, "timeout", "1", "bash", "-c", ": </dev/tcp/"+vip.String()+"/9")
					return err == nil && strings.Contains(out.Stderr, "refused")
				})
				s.pollUntil("the new owner answers", func() bool { return len(responders(vip)) > 1 })
				if got, want := responders(vip), []string{s.owner, next}; !slices.Equal(got, want) {
					s.Errorf("%s was answered by %v in turn, want %v", vip, got, want)
				}
			}
			s.assertNoFencing()
		}
	}
	tc.runScenario("killed", loseOwner(
		func(s *scenario) { s.must(s.Lab.Kill(s.ctx, s.owner)) },
		func(s *scenario) { s.must(s.Lab.StartDaemon(s.ctx, s.owner)) }))
	tc.runSlowScenario("frozen", loseOwner(func(s *scenario) { s.must(s.Lab.PauseDaemon(s.ctx, s.owner)) }, (*scenario).resumeOwner))
	tc.runSlowScenario("partitioned", loseOwner(
		func(s *scenario) { s.separateOwner(true) },
		func(s *scenario) { s.separateOwner(false) }))
	tc.runSlowScenario("killed-after-reload", loseOwner(
		func(s *scenario) {
			s.runPicket(s.owner, "reload")
			s.awaitArmed()
			s.must(s.Lab.Kill(s.ctx, s.owner))
		},
		func(s *scenario) { s.must(s.Lab.StartDaemon(s.ctx, s.owner)) }))
}

func (s *scenario) awaitOtherOwner() string {
	s.Helper()
	return s.awaitStatus("another node has the group", func(st cluster.Status) bool {
		return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner
	}).Group(cluster.WebGroup).Owner
}

// separateOwner adds or deletes wrong neighbour entries that cut the owner off from the other nodes, but not from the
// client.
func (s *scenario) separateOwner(separated bool) {
	for _, peer := range s.otherMembers() {
		for from, to := range map[string]string{s.owner: peer, peer: s.owner} {
			for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
				argv := []string{"ip", "neighbour", "del", netlab.Addr(s.NodeIndex(to), link).String(), "dev", link}
				if separated {
					argv[2] = "replace"
					argv = append(argv, "lladdr", "02:00:00:00:00:01")
				}
				s.runOn(from, argv...)
			}
		}
	}
}

const (
	// argNodeProber makes this test binary run nodeProberMain on a lab machine.
	argNodeProber  = "probe-nodes"
	respondersFile = "/run/responders"
)

// nodeProberMain probes the nodes for deadlineVIPs one after another, until it is killed. It writes a line whenever a
// different node answers than before. Two nodes that answer at the same time therefore appear alternately.
func nodeProberMain(nodes []string) error {
	socket, mac, err := check.OpenProbeSocket(netlab.LinkPublic)
	if err != nil {
		return err
	}
	// These are not the client's own addresses, so its kernel ignores the replies.
	from := check.Host{MAC: mac, IPv4: netip.MustParseAddr("192.168.60.253"), IPv6: netip.MustParseAddr("fd00:60::253")}
	out, err := os.Create(respondersFile)
	for last := map[netip.Addr]string{}; err == nil; time.Sleep(5 * time.Millisecond) {
		for i, node := range nodes {
			p := check.DirectProber{Socket: socket, From: from, To: netlab.Options{Nodes: nodes}.PublicHost(i), Timeout: time.Second}
			answers, _ := p.Probe(deadlineVIPs...)
			for vip, a := range answers {
				if a.Any() && last[vip] != node {
					last[vip] = node
					_, err = fmt.Fprintln(out, vip, node)
				}
			}
		}
	}
	return err
}

// probeEveryNode runs nodeProberMain on the client until the scenario ends. The returned function lists the nodes that
// have answered for an address in turn.
func (s *scenario) probeEveryNode() func(netip.Addr) []string {
	s.runOnClient("sh", "-c", "rm -f "+respondersFile+"; touch "+respondersFile)
	ctx, cancel := context.WithCancel(s.ctx)
	s.Cleanup(cancel)
	go s.Lab.Run(ctx, netlab.Client, append([]string{"/proc/1/exe", argNodeProber}, s.Nodes...)...)
	responders := func(vip netip.Addr) (nodes []string) {
		for line := range strings.Lines(s.runOnClient("cat", respondersFile)) {
			if node, ok := strings.CutPrefix(line, vip.String()+" "); ok {
				nodes = append(nodes, strings.TrimSpace(node))
			}
		}
		return nodes
	}
	for _, vip := range deadlineVIPs {
		s.pollUntil("the owner answers", func() bool { return len(responders(vip)) > 0 })
	}
	return responders
}
