//go:build integration

package netlab

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestRouted checks that the subnets of a routed lab are connected through the router and in no other way, and that
// link faults work across it.
func TestRouted(t *testing.T) {
	for _, hostPrefix := range []bool{false, true} {
		t.Run(fmt.Sprint("host-prefix=", hostPrefix), func(t *testing.T) {
			t.Parallel()
			var o Options
			l := startLab(t, func(p *Options) {
				p.Nodes, p.SharedSubnet = []string{"node1", "node2", "node3", "node4"}, []string{"node3", "node4"}
				p.Routed, p.HostPrefix, p.Delay = true, hostPrefix, 20*time.Millisecond
				o = *p
			})
			run := func(machine string, argv ...string) string {
				t.Helper()
				return mustRun(t, l, machine, argv...).Stdout
			}
			ping := func(from string, to netip.Addr) (replies, milliseconds int) {
				t.Helper()
				var distinct, reordered int
				if _, err := fmt.Sscan(run(from, "picket", "stub-series", "3", to.String()), &replies, &distinct, &reordered, &milliseconds); err != nil {
					t.Fatal(err)
				}
				return replies, milliseconds
			}
			// connects reports whether a TCP connection attempt reaches the address, which then refuses it.
			connects := func(from string, to netip.Addr, seconds int) bool {
				t.Helper()
				return strings.Contains(run(from, "sh", "-c", fmt.Sprintf("timeout %d bash -c ': </dev/tcp/%s/9' 2>&1 || true", seconds, to)), "refused")
			}
			const patient, brief = 20, 1

			for _, link := range []string{LinkPublic, LinkHeartbeat} {
				for _, to := range []netip.Addr{o.Addr(1, link), o.Addr6(1, link), o.Addr(2, link), o.Addr6(2, link)} {
					if !connects("node1", to, patient) {
						t.Errorf("node1 does not reach %s", to)
					}
				}
			}
			if !connects(Client, o.Addr(0, LinkPublic), patient) || !connects("node3", o.Addr(3, LinkPublic), patient) {
				t.Error("the client does not reach node1, or node3 does not reach node4 in its own subnet")
			}
			if replies, ms := ping("node1", o.Addr(1, LinkPublic)); replies == 0 || ms < 40 {
				t.Errorf("got %d replies within %d ms, want a round-trip time of at least 40 ms", replies, ms)
			}

			must(t, l.Impair(t.Context(), "node1", Cut{Link: LinkPublic, Direction: Both, Peer: "node2"}))
			if connects("node1", o.Addr(1, LinkPublic), brief) || connects("node2", o.Addr6(0, LinkPublic), brief) {
				t.Error("node1 and node2 reach each other on the link that is cut between them")
			}
			if !connects("node1", o.Addr(1, LinkHeartbeat), patient) || !connects("node1", o.Addr(2, LinkPublic), patient) {
				t.Error("the cut affects the other link or another peer")
			}
			must(t, l.Heal(t.Context(), "", ""))

			// Routes that bypass the router must lead nowhere.
			run("node1", "ip", "route", "add", o.Addr(1, LinkPublic).String(), "dev", LinkPublic)
			if connects("node1", o.Addr(1, LinkPublic), brief) {
				t.Error("node1 reaches node2 without the router")
			}
		})
	}
}

func TestRoutedOptions(t *testing.T) {
	for name, o := range map[string]Options{
		"delay without a router": {Delay: time.Millisecond},
		"excessive delay":        {Routed: true, Delay: time.Minute},
		"unknown node":           {Routed: true, SharedSubnet: []string{"node9"}},
		"node named router":      {Nodes: []string{Router}},
	} {
		if _, err := o.withDefaults(); err == nil {
			t.Errorf("%s: the options were accepted", name)
		}
	}
}
