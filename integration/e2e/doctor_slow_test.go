//go:build integration && slow

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// doctorFinding is one finding in the output of picket doctor --json.
type doctorFinding struct{ Check, Subject, Level, Text, Mend string }

// runDoctor returns the findings of picket doctor on a node. It ignores the exit code, because a lab machine fails unrelated checks.
func (s *scenario) runDoctor(node string) []doctorFinding {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, node, "picket", "doctor", "--json")
	s.must(err)
	var report struct{ Findings []doctorFinding }
	if err := json.Unmarshal([]byte(out.Stdout), &report); err != nil {
		s.Fatalf("picket doctor: %v: %+v", err, out)
	}
	return report.Findings
}

// assertFinding checks that a check has a finding of the given level whose text or remedy contains want.
func (s *scenario) assertFinding(all []doctorFinding, check, level, want string) {
	s.Helper()
	found := slices.DeleteFunc(slices.Clone(all), func(f doctorFinding) bool { return f.Check != check })
	if !slices.ContainsFunc(found, func(f doctorFinding) bool { return f.Level == level && strings.Contains(f.Text+"\n"+f.Mend, want) }) {
		s.Errorf("%s has no finding of level %s with %q: %+v", check, level, want, found)
	}
}

// These rule sets have the structure of the default ones of firewalld and ufw. Each takes the rules that open ports.
const (
	firewalldRules = `table inet host {
		chain filter_IN_public_allow { tcp dport 22 accept; %s; }
		chain filter_IN_public { jump filter_IN_public_allow; meta l4proto { icmp, ipv6-icmp } accept; reject with icmpx admin-prohibited; }
		chain filter_INPUT_ZONES { goto filter_IN_public; }
		chain filter_INPUT {
			type filter hook input priority filter + 10; policy accept;
			ct state { established, related } accept; iifname "lo" accept; jump filter_INPUT_ZONES; reject with icmpx admin-prohibited
		}
	}`
	ufwRules = `table inet host {
		chain ufw-user-input { %s; }
		chain ufw-before-input { iifname "lo" accept; ct state related,established accept; icmp type echo-request accept; jump ufw-user-input; }
		chain INPUT { type filter hook input priority filter; policy drop; jump ufw-before-input; }
	}`
)

// setHostFirewall replaces a node's firewall. Empty rules remove it.
func (s *scenario) setHostFirewall(node, rules string) {
	s.Helper()
	s.runOn(node, "nft", "-f", s.writeSharedFile("host.nft", "table inet host\ndelete table inet host\n"+rules+"\n"))
}

// TestDoctorSendsPackets checks the findings that rest on packets from other nodes.
func TestDoctorSendsPackets(t *testing.T) {
	requirePrograms(t, "haproxy")
	tc := newCluster(t)
	tc.runScenario("set-up", func(s *scenario) {
		s.assertFinding(s.runDoctor(s.owner), "client-checks", "skipped", "'client_check'")
		s.must(lbtest.Prepare(s.ctx, s.Cluster))
		s.applyConfig(clusterFile(s.Nodes, "", lbtest.Resource) + fmt.Sprintf("    client_check: {tcp: '%s:%d'}\n", cluster.VIP, lbtest.ServicePort))
	})
	for _, firewall := range []struct{ name, rules string }{{"firewalld", firewalldRules}, {"ufw", ufwRules}} {
		tc.runScenario(firewall.name, func(s *scenario) {
			node := s.otherMembers()[0]
			s.setHostFirewall(node, fmt.Sprintf(firewall.rules, `iifname "eth1" accept`))
			found := s.runDoctor(node)
			s.assertFinding(found, "firewall", "bad", s.owner+" cannot connect to TCP port 6940 of this node on eth0")
			s.assertFinding(found, "firewall", "warn", "group web at "+s.publicAddr(node)+" is blocked")
			s.assertFinding(found, "health-endpoint", "warn", "cannot be reached at "+s.publicAddr(node))

			s.setHostFirewall(node, fmt.Sprintf(firewall.rules, "udp dport 6940 accept; tcp dport { 6940, 6943, 8080 } accept"))
			s.awaitAllPathsUp("eth0", "eth1")
			found = s.runDoctor(node)
			s.assertFinding(found, "firewall", "ok", "on all 4 links")
			s.assertFinding(found, "firewall", "skipped", "refuses connections")
			s.assertFinding(found, "health-endpoint", "ok", "another node can connect")
			s.setHostFirewall(node, "")
		})
	}
	tc.runScenario("reverse path", func(s *scenario) {
		expect := func(node, defaultRoute, rpFilter, level, want string) {
			s.Helper()
			s.runOn(node, "sh", "-ec", "ip route replace default dev "+defaultRoute+"; cd /proc/sys/net/ipv4/conf; echo "+rpFilter+" | tee all/rp_filter eth0/rp_filter")
			s.assertFinding(s.runDoctor(node), "remote-clients", level, want)
		}
		s.assertFinding(s.runDoctor(s.owner), "firewall", "ok", "can connect to port 8080 of group web")
		expect(s.owner, "eth0", "1", "ok", "also has the default route")
		expect(s.owner, "eth1", "1", "warn", "did not arrive")
		expect(s.owner, "eth1", "2", "ok", "has received a packet")
		expect(s.otherMembers()[0], "eth1", "1", "warn", "no test packet")
		expect(s.otherMembers()[0], "eth1", "2", "skipped", "does not have the address")

		const filter = "table inet host { chain early { type filter hook prerouting priority 0; %s drop; }; }"
		s.setHostFirewall(s.owner, fmt.Sprintf(filter, `iifname "eth0" ip saddr != 192.168.60.0/24`))
		expect(s.owner, "eth1", "0", "warn", "source filters")
		s.setHostFirewall(s.owner, fmt.Sprintf(filter, "icmp type echo-request"))
		expect(s.owner, "eth1", "0", "skipped", "no ICMP echo requests")
		s.setHostFirewall(s.owner, "")
	})
}
