//go:build integration

package linkmon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/integration/testns"
)

// TestWatchClashes checks that a directly connected machine with the same IP address is reported with its MAC
// address.
func TestWatchClashes(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.9.0.1/24", b, "eth0", "10.9.0.1/24")
	l, err := b.Link.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	want := Clash{Interface: "eth0", Addr: netip.MustParseAddr("10.9.0.1"), MAC: l.Attrs().HardwareAddr.String(), AnswersProbes: true}
	got := make(chan Clash, 100)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- WatchAddrConflicts(ctx, ClashOptions{Interface: "eth0", Logger: slog.New(slog.DiscardHandler), OnClash: func(c Clash) { got <- c }, inNamespace: a.Do})
	}()
	select {
	case c := <-got:
		if c != want {
			t.Errorf("%+v, not %+v", c, want)
		}
	case <-time.After(5 * time.Second):
		t.Error("the address conflict was not reported")
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// connectToBridge connects a new NIC of ns to the bridge br0 in the namespace sw.
func connectToBridge(t *testing.T, sw, ns *testns.NS, name, addr, port string) {
	t.Helper()
	testns.Veth(t, ns, name, addr, sw, port, "10.8.0.1/32")
	p, err := sw.Link.LinkByName(port)
	if err != nil {
		t.Fatal(err)
	}
	br, err := sw.Link.LinkByName("br0")
	if err == nil {
		err = sw.Link.LinkSetMaster(p, br)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestOwnSecondNICIsNotAClash checks that two NICs of one machine on the same segment, which answer for each
// other (arp_ignore 0), are not reported, while another machine still is.
func TestOwnSecondNICIsNotAClash(t *testing.T) {
	t.Parallel()
	a, other, sw := testns.New(t), testns.New(t), testns.New(t)
	if err := sw.Link.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}); err != nil {
		t.Skipf("needs a bridge: %v", err)
	}
	sw.Up(t, "br0")
	connectToBridge(t, sw, a, "eth0", "10.9.0.1/24", "p0")
	connectToBridge(t, sw, a, "eth1", "10.9.0.2/24", "p1")
	got := make(chan Clash, 100)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- WatchAddrConflicts(ctx, ClashOptions{
			Interface:   "eth0",
			Logger:      slog.New(slog.DiscardHandler),
			OnClash:     func(c Clash) { got <- c },
			inNamespace: a.Do,
		})
	}()
	select {
	case c := <-got:
		t.Errorf("the conflict %+v was reported for this machine's own interface", c)
	case <-time.After(initialProbes * initialProbeInterval): // long enough for the initial probes
	}
	connectToBridge(t, sw, other, "eth0", "10.9.0.1/24", "p2")
	l, err := other.Link.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	err = other.Do(func() error { // trigger an ARP request, which reveals the sender's address
		c, err := net.Dial("udp4", "10.9.0.2:9")
		if err == nil {
			defer c.Close()
			_, err = c.Write([]byte("hello"))
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	select {
	case c := <-got:
		if c.MAC != l.Attrs().HardwareAddr.String() {
			t.Errorf("the conflict %+v was reported for this machine's own interface", c)
		}
	case <-time.After(2 * probeInterval):
		t.Error("the address conflict was not reported")
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestProxyARPIsNotAClash checks that a gateway's reply for this machine's address is ignored, unlike its requests and the
// replies of other machines.
func TestProxyARPIsNotAClash(t *testing.T) {
	t.Parallel()
	a, router := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.9.0.1/32", router, "eth0", "10.9.0.254/24")
	l, err := a.Link.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	index, gateway := l.Attrs().Index, net.IPv4(10, 9, 0, 254)
	gatewayMAC, otherMAC := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	if err := errors.Join(
		a.Link.RouteAdd(&netlink.Route{LinkIndex: index, Gw: gateway, Flags: int(netlink.FLAG_ONLINK), Table: 100}),
		a.Link.NeighAdd(&netlink.Neigh{LinkIndex: index, IP: gateway, HardwareAddr: gatewayMAC, State: netlink.NUD_PERMANENT}),
	); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		op   arp.Operation
		from net.HardwareAddr
		want bool
	}{{arp.OperationReply, gatewayMAC, true}, {arp.OperationRequest, gatewayMAC, false}, {arp.OperationReply, otherMAC, false}} {
		p, err := arp.NewPacket(c.op, c.from, netip.MustParseAddr("10.9.0.1"), l.Attrs().HardwareAddr, netip.IPv4Unspecified())
		if err != nil {
			t.Fatal(err)
		}
		payload, _ := p.MarshalBinary()
		frame, _ := (&ethernet.Frame{Destination: ethernet.Broadcast, Source: c.from, EtherType: ethernet.EtherTypeARP, Payload: payload}).MarshalBinary()
		if got := (ClashOptions{inNamespace: a.Do}).isProxyReply(frame, localAddrs{index: index}); got != c.want {
			t.Errorf("%v from %v: isProxyReply = %v", c.op, c.from, got)
		}
	}
}
