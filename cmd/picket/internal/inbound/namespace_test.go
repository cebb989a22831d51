//go:build integration

package inbound

import (
	"net"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testns"
)

func runIn(t *testing.T, ns *testns.NS, program string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skipf("needs %s", program)
	}
	if err := ns.Do(exec.Command(program, args...).Run); err != nil {
		t.Fatalf("%s %q: %v", program, args, err)
	}
}

// TestConnectTellsFirewallFromClosedPort connects to a port on which nothing listens, as on a node that does not run the group.
func TestConnectTellsFirewallFromClosedPort(t *testing.T) {
	sender, target := testns.New(t), testns.New(t)
	testns.Veth(t, sender, "eth0", "10.1.0.1/24", target, "eth0", "10.1.0.2/24")
	runIn(t, sender, "ip", "addr", "add", "fd01::1/64", "dev", "eth0", "nodad")
	runIn(t, target, "ip", "addr", "add", "fd01::2/64", "dev", "eth0", "nodad")
	runIn(t, target, "nft", `table inet t { chain in { type filter hook input priority 0;
		tcp dport 1 reject; tcp dport 2 reject with icmpx admin-prohibited; }; }`)
	for _, c := range []struct{ to, want string }{
		{"10.1.0.2:1", control.PacketBlocked}, {"[fd01::2]:1", control.PacketBlocked},
		{"10.1.0.2:2", control.PacketBlocked}, {"[fd01::2]:2", control.PacketBlocked},
		{"10.1.0.2:3", control.PacketRefused}, {"[fd01::2]:3", control.PacketRefused},
		{"10.1.0.1:3", control.PacketUntested},
	} {
		var got control.PacketResult
		err := sender.Do(func() error {
			got = probe{To: netip.MustParseAddrPort(c.to)}.connect(t.Context())
			return nil
		})
		if err != nil || got.Result != c.want {
			t.Errorf("%s: got %+v (%v), want %s", c.to, got, err, c.want)
		}
	}
}

func TestRoutesOfVirtualIPs(t *testing.T) {
	node, router := testns.New(t), testns.New(t)
	testns.Veth(t, node, "eth0", "10.1.0.1/24", router, "eth0", "10.1.0.2/24")
	testns.Veth(t, node, "svc0", "10.2.0.1/24", router, "svc0", "10.2.0.2/24")
	expect := func(vip, iface, wantStandIn, wantReply string) {
		t.Helper()
		r := &state.IPResource{Prefix: netip.MustParsePrefix(vip), Interface: iface}
		err := node.Do(func() error {
			nic, err := net.InterfaceByName(iface)
			if err != nil {
				return err
			}
			reply, err := replyInterface(r.Prefix.Addr(), nic)
			if err == nil && (standInFor(r).String() != wantStandIn || reply.Name != wantReply) {
				t.Errorf("%s: got %s and %s, want %s and %s", vip, standInFor(r), reply.Name, wantStandIn, wantReply)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
	runIn(t, node, "ip", "route", "add", "default", "via", "10.1.0.2")
	expect("10.2.0.9/24", "svc0", "10.2.0.1", "eth0")
	expect("10.3.0.9/24", "svc0", netip.Addr{}.String(), "eth0")
	runIn(t, node, "ip", "route", "replace", "default", "nexthop", "via", "10.1.0.2", "nexthop", "via", "10.2.0.2")
	expect("10.1.0.9/24", "eth0", "10.1.0.1", "eth0")
	expect("10.2.0.9/24", "svc0", "10.2.0.1", "svc0")
}
