//go:build integration && slow

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// These values are from the files in examples/dns.
const (
	dnsServer = "192.168.60.53"
	dnsName   = "web.ha.example.com"
	dnsGroup  = "web-dns"
)

// namedOptions makes BIND purely authoritative, so that it sends no queries of its own.
const namedOptions = `options {
	directory "/tmp";
	pid-file "/run/named.pid";
	session-keyfile none;
	listen-on { ` + dnsServer + `; };
	listen-on-v6 { none; };
	recursion no;
	dnssec-validation no;
	notify no;
};
controls { };
`

// TestDNSRecipe runs the files in examples/dns against a real BIND server, with each node in its own subnet.
func TestDNSRecipe(t *testing.T) {
	requirePrograms(t, "named", "tsig-keygen", "nsupdate", "dig", "busybox", "curl", "/usr/lib/ocf/resource.d/heartbeat/dnsupdate")
	tc := newCluster(t, withRoutedWebServer)
	tc.runStep("the record points at the active node", func(s *scenario) {
		key := s.runOn(netlab.Router, "tsig-keygen", "picket")
		s.writeSharedFile("picket.key", key)
		s.writeSharedFile("ha.example.com.zone", s.readExample("dns/ha.example.com.zone"))
		s.writeSharedFile("named.conf", namedOptions+s.readExample("dns/named.conf", "/etc/bind/", sharedDir, "/var/lib/bind/", sharedDir))
		s.runOn(netlab.Router, "ip", "address", "add", dnsServer+"/32", "dev", netlab.LinkPublic)
		s.startNamed()
		for i, n := range s.Nodes {
			s.writeNodeFile(n, "/etc/picket/dns.key", key)
			s.writeNodeFile(n, "/etc/picket/dns-address", netlab.Options{Routed: true}.Addr(i, netlab.LinkPublic).String()+"\n")
			s.runOn(n, "chmod", "600", "/etc/picket/dns.key", "/etc/picket/dns-address")
		}
		s.applyExample("dns/cluster.yaml", "-U picket", "-U "+netlab.BMCUser)
		s.awaitNameServedBy(s.awaitAllRunning("").Owner)
		s.awaitHealthy()
	})
	tc.runStep("the key can change only that record", func(s *scenario) {
		if out := s.updateDNS("add other.ha.example.com 10 A 192.168.60.9"); !strings.Contains(out.Stderr, "REFUSED") {
			s.Errorf("the update of another name was not refused: %+v", out)
		}
	})
	tc.runStep("switchover", func(s *scenario) {
		target := s.otherNode(s.awaitAllRunning("").Owner)
		s.retryPicket(target, "group", "move", cluster.WebGroup, "--to", target)
		s.awaitNameServedBy(target)
		s.assertNoFencing()
	})
	tc.runStep("a changed record is repaired", func(s *scenario) {
		web := s.awaitAllRunning("")
		if out := s.updateDNS("add " + dnsName + " 10 A 192.168.60.9"); out.Code != 0 {
			s.Fatalf("nsupdate: %+v", out)
		}
		s.awaitNameServedBy(web.Owner)
		s.assertSameAssignment(web)
	})
	tc.runStep("the service survives an outage of the DNS server", func(s *scenario) {
		web := s.awaitAllRunning("")
		s.runOn(netlab.Router, "sh", "-c", "kill $(cat /run/named.pid)")
		s.awaitStatusWithin(settleTimeout, "the record cannot be set", func(st cluster.Status) bool {
			_, failedHere := st.FindCondition("FAILED_HERE", dnsGroup)
			return failedHere && st.Group(dnsGroup).State == "held" // The group may not try a node without the web server.
		})
		s.assertSameAssignment(web)

		target := s.otherNode(web.Owner)
		s.retryPicket(target, "group", "move", cluster.WebGroup, "--to", target)
		_, err := s.AwaitWebGroupRunning(s.ctx, settleTimeout, func(owner string) bool { return owner == target })
		s.must(err)
		s.startNamed()
		s.awaitNameServedBy(target)
		s.assertNoFencing()
	})
	tc.runStep("the record of a crashed node is replaced", func(s *scenario) {
		crashed := s.awaitAllRunning("").Owner
		s.must(s.Lab.SetPower(s.ctx, crashed, false))
		web := s.awaitAllRunning(crashed)
		s.awaitNameServedBy(web.Owner)
		s.assertFencedOnce(crashed)

		// Every update increases the serial number in the SOA record.
		soa := s.queryDNS("ha.example.com", "SOA")
		s.must(s.Lab.SetPower(s.ctx, crashed, true))
		s.awaitOnline(crashed)
		s.assertSameAssignment(web)
		if now := s.queryDNS("ha.example.com", "SOA"); !slices.Equal(now, soa) {
			s.Errorf("the zone changed when %s returned: SOA = %q, want %q", crashed, now, soa)
		}
	})
}

// startNamed starts BIND on the router, and waits until it responds.
func (s *scenario) startNamed() {
	s.Helper()
	s.runOn(netlab.Router, "named", "-n", "1", "-c", sharedDir+"named.conf", "-L", sharedDir+"named.log")
	s.pollUntil("BIND responds", func() bool { return slices.Contains(s.queryDNS("ha.example.com", "SOA"), "SOA") })
}

// queryDNS queries the server from the client, and returns the fields of all records in the answer.
func (s *scenario) queryDNS(name, recordType string) []string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, netlab.Client, "dig", "@"+dnsServer, "+noall", "+answer", name, recordType)
	s.must(err)
	return strings.Fields(out.Stdout)
}

// updateDNS sends one update with the cluster's key.
func (s *scenario) updateDNS(update string) netlab.Output {
	s.Helper()
	input := "server " + dnsServer + "\nupdate " + update + "\nsend\n"
	out, err := s.Lab.RunInput(s.ctx, []byte(input), netlab.Client, "nsupdate", "-k", sharedDir+"picket.key")
	s.must(err)
	return out
}

// awaitNameServedBy waits until the name has exactly one record, which has the example's TTL and leads the client to
// the web server on node.
func (s *scenario) awaitNameServedBy(node string) {
	s.Helper()
	address := netlab.Options{Routed: true}.Addr(s.NodeIndex(node), netlab.LinkPublic).String()
	s.poll(func() string {
		if got := s.queryDNS(dnsName, "A"); !slices.Equal(got, []string{dnsName + ".", "10", "IN", "A", address}) {
			return "the answer is not the address of " + node + ": " + strings.Join(got, " ")
		}
		return ""
	})
	if got := s.fetchServerName(address); got != node {
		s.Errorf("the record points at %s, but the response there is %q", node, got)
	}
}
