//go:build integration

package netlab

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/wait"
)

// TestSilentAddress checks that an address on two nodes is a violation unless it is completely silent on one of them.
// The neighbour prober is not running, so only the agents can notice it.
func TestSilentAddress(t *testing.T) {
	l := startLab(t, func(o *Options) { o.Privileged = true })
	must(t, l.Cut(t.Context(), "node1", LinkPublic, Both)) // a fault in the switch must not pass for silence
	shell := func(node, script string) {
		t.Helper()
		if out := mustRun(t, l, node, "sh", "-ec", script); out.Code != 0 {
			t.Fatalf("%s: %s", script, out.Stderr)
		}
	}
	const (
		expiring = "valid_lft 600 preferred_lft 600"
		arp      = "arp daddr ip $a drop;"
		ipv4     = "ip daddr $a drop;"
		ndp      = "icmpv6 type nd-neighbor-solicit drop;"
		ipv6     = "ip6 daddr $a drop;"
	)
	for _, c := range []struct {
		name, addr, flags, lo, eth0 string
		violation                   bool
	}{
		{"silent", "192.168.60.201", expiring, ipv4, arp + ipv4, false},
		{"answers ARP", "192.168.60.202", expiring, ipv4, ipv4, true},
		{"answers ping", "192.168.60.203", expiring, ipv4, arp, true},
		{"answers locally", "192.168.60.204", expiring, "", arp + ipv4, true},
		{"never expires", "192.168.60.205", "", ipv4, arp + ipv4, true},
		{"cannot be probed", "192.168.60.206", expiring, ipv4, "drop;", true},
		{"answers NDP", "fd00:60::201", expiring + " nodad", ipv6, ipv6, true},
		{"answers IPv6 ping", "fd00:60::202", expiring + " nodad", ipv6, ndp, true},
		{"silent IPv6", "fd00:60::203", expiring + " nodad", ipv6, ndp + ipv6, false},
	} {
		var h check.History
		await := func(node, kind string) {
			t.Helper()
			wait.Until(t, 10*time.Second, c.name+": "+kind+" on "+node, func() bool {
				var err error
				h, err = l.History(t.Context())
				must(t, err)
				return slices.ContainsFunc(h.Records, func(r check.Record) bool { return r.VIP == c.addr && r.Node == node && r.Kind == kind })
			})
		}
		add := "ip addr add " + c.addr + " dev eth0 " + c.flags
		shell("node1", "nft flush ruleset; "+add)
		await("node1", check.KindLocked)
		shell("node1", "a="+c.addr+`; nft "table netdev t {
			chain a { type filter hook ingress device lo priority 0; `+c.lo+` }
			chain b { type filter hook ingress device eth0 priority 0; `+c.eth0+` }
		}"`)
		shell("node2", add)
		if c.violation {
			await("node2", check.KindBusy)
			since := check.Now()
			wait.Until(t, 10*time.Second, c.name+": node1 still counts as an owner", func() bool {
				await("node1", check.KindWrite)
				return slices.ContainsFunc(h.Records, func(r check.Record) bool { return r.VIP == c.addr && r.Node == "node1" && r.From > since })
			})
		} else {
			await("node2", check.KindLocked)
			await("node1", check.KindRelease)
		}
		got := slices.ContainsFunc(check.Run(h, check.Options{}).Violations, func(v check.Violation) bool {
			return v.VIP == c.addr && v.Rule == check.RuleTwoOwners
		})
		if got != c.violation {
			t.Errorf("%s: two owners reported: %t, want %t", c.name, got, c.violation)
		}
		shell("node2", "ip addr del "+c.addr+" dev eth0")
	}
}
