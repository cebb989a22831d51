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

// newMacvlanNode returns a machine whose virtual IP belongs on vip0, a macvlan of eth0, and the peer that eth0 leads to.
func newMacvlanNode(t *testing.T) (node, peer *testns.NS) {
	node, peer = testns.New(t), testns.New(t)
	testns.Veth(t, node, "eth0", "10.1.0.1/24", peer, "eth0", "10.1.0.2/24")
	runIn(t, node, "sh", "-ec", "ip link add vip0 link eth0 type macvlan mode bridge; ip link set vip0 up")
	return node, peer
}

// TestEchoChangesNoNeighbor checks that an echo request with the source address of another interface arrives, and does not make the
// receiver send that address's traffic to the interface that was tested.
func TestEchoChangesNoNeighbor(t *testing.T) {
	sender, receiver := newMacvlanNode(t)
	runIn(t, receiver, "ip", "addr", "add", "10.1.0.9/24", "dev", "eth0")
	p := probe{To: netip.MustParseAddrPort("10.1.0.9:0"), Payload: "hello", Interface: "vip0", Source: netip.MustParseAddr("10.1.0.1")}
	var listener net.PacketConn
	err := receiver.Do(func() error {
		nic, err := net.InterfaceByName("eth0")
		if err == nil {
			p.MAC = nic.HardwareAddr
			listener, err = net.ListenPacket("ip4:1", "")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	runIn(t, receiver, "sh", "-ec", "ip neigh add 10.1.0.1 dev eth0 lladdr 02:00:00:00:00:01 nud reachable")
	var sent control.PacketResult
	_ = sender.Do(func() error { sent = p.sendEcho(t.Context()); return nil })
	if arrived := receiveEchoes(listener, []probe{p}); sent.Result != echoSent || !arrived[0] {
		t.Errorf("the result is %+v, and arrived = %v", sent, arrived)
	}
	runIn(t, receiver, "sh", "-ec", "ip neigh show 10.1.0.1 | grep 02:00:00:00:00:01")
	runIn(t, sender, "sh", "-ec", `test -z "$(ip -4 neigh show dev vip0 nud all)"`)
}

func TestCompetingInterface(t *testing.T) {
	node, _ := newMacvlanNode(t)
	expect := func(vip, iface, want string) {
		t.Helper()
		err := node.Do(func() error {
			nic, err := net.InterfaceByName(iface)
			if err != nil {
				return err
			}
			if got := competingInterface(netip.MustParsePrefix(vip), nic); got != want {
				t.Errorf("%s on %s: got %q, want %q", vip, iface, got, want)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
	runIn(t, node, "ip", "route", "add", "default", "via", "10.1.0.2")
	expect("10.1.0.9/24", "eth0", "")
	expect("10.1.0.9/24", "vip0", "eth0")
	expect("10.1.0.9/32", "vip0", "eth0")
	expect("10.1.0.2/24", "vip0", "eth0")
	expect("10.1.0.9/28", "vip0", "")
	expect("10.2.0.9/24", "vip0", "")
	runIn(t, node, "ip", "addr", "add", "10.1.0.9/24", "dev", "vip0")
	expect("10.1.0.9/24", "vip0", "eth0")
	runIn(t, node, "sh", "-ec", "ip route add 10.1.0.0/24 dev vip0 table 7; ip rule add from 10.1.0.8/30 table 7")
	expect("10.1.0.9/24", "vip0", "")
	expect("10.1.0.10/24", "vip0", "")
}

// TestIsRejected checks that a rule on either machine is told from a daemon that is not running.
func TestIsRejected(t *testing.T) {
	sender, target := testns.New(t), testns.New(t)
	testns.Veth(t, sender, "eth0", "10.1.0.1/24", target, "eth0", "10.1.0.2/24")
	runIn(t, target, "nft", "table inet t { chain in { type filter hook input priority 0; tcp dport 1 reject; }; }")
	runIn(t, sender, "nft", "table inet t { chain out { type filter hook output priority 0; tcp dport 2 reject; }; }")
	runIn(t, sender, "ip", "link", "set", "lo", "up")
	for to, want := range map[string]bool{"10.1.0.2:1": true, "10.1.0.2:2": true, "10.1.0.2:3": false} {
		var got bool
		err := sender.Do(func() error { got = IsRejected(t.Context(), "eth0", netip.MustParseAddrPort(to)); return nil })
		if err != nil || got != want {
			t.Errorf("%s: got %t (%v), want %t", to, got, err, want)
		}
	}
}
