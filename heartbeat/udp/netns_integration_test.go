//go:build integration

package udp

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

// namespaceSystem opens sockets in another network namespace. Once a socket is open, it can be used from any
// namespace.
type namespaceSystem struct{ ns *testns.NS }

func (i namespaceSystem) Open(ctx context.Context, l Link, port uint16) (s socket, p netip.Prefix, err error) {
	err = i.ns.Do(func() error {
		s, p, err = linuxSystem{}.Open(ctx, l, port)
		return err
	})
	return s, p, err
}

func (i namespaceSystem) CheckLinkAddr(l Link) error {
	return i.ns.Do(func() error { return linuxSystem{}.CheckLinkAddr(l) })
}

// addrFamily generates test addresses. For example, host 2 on cable 1 is 10.1.0.2/24 in IPv4 and fd00:1::2/64
// in IPv6.
type addrFamily struct {
	name string
	cidr func(cable, host int) string
}

var families = []addrFamily{
	{"IPv4", func(c, h int) string { return fmt.Sprintf("10.%d.0.%d/24", c, h) }},
	{"IPv6", func(c, h int) string { return fmt.Sprintf("fd00:%d::%x/64", c, h) }},
	{"mixed", func(c, h int) string {
		if c == 1 {
			return fmt.Sprintf("10.%d.0.%d/24", c, h)
		}
		return fmt.Sprintf("fd00:%d::%x/64", c, h)
	}},
}

func (f addrFamily) link(name string, cable, host int) Link {
	return Link{name, netip.MustParsePrefix(f.cidr(cable, host)).Addr()}
}

// startNamespacePair starts two hosts in namespaces that are connected by two links. The NICs have different
// names on the two sides.
func startNamespacePair(t *testing.T, f addrFamily) (na, nb *testns.NS, a, b *testHost) {
	t.Helper()
	na, nb = testns.New(t), testns.New(t)
	if !tier.Slow {
		// Duplicate address detection delays each new IPv6 address by up to 2 s, so disable it.
		// TestSubnetAppears leaves it enabled. If /proc/sys is read-only, the test is merely slower.
		for _, ns := range []*testns.NS{na, nb} {
			_ = ns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0o644) })
		}
	}
	connectFirstLink(t, f, na, nb)
	testns.Veth(t, na, "eth1", f.cidr(2, 1), nb, "ens1", f.cidr(2, 2))
	la := []Link{f.link("eth0", 1, 1), f.link("eth1", 2, 1)}
	lb := []Link{f.link("ens0", 1, 2), f.link("ens1", 2, 2)}
	const interval = 50 * time.Millisecond
	a = startHost(t, hostConfig{name: "a", links: la, port: 6940, session: 100, start: 1, interval: interval, system: namespaceSystem{na}})
	b = startHost(t, hostConfig{name: "b", links: lb, port: 6940, session: 200, start: 1, interval: interval, system: namespaceSystem{nb}})
	a.setPeers(t, Peer{"b", lb})
	b.setPeers(t, Peer{"a", la})
	wait.Until(t, waitTimeout, "both links up on both sides", func() bool { return a.peer("b").Up == 2 && b.peer("a").Up == 2 })
	return na, nb, a, b
}

func connectFirstLink(t *testing.T, f addrFamily, na, nb *testns.NS) {
	t.Helper()
	testns.Veth(t, na, "eth0", f.cidr(1, 1), nb, "ens0", f.cidr(1, 2))
}

// TestLinkFailureAndRecovery checks that a link dies and recovers after each kind of failure, and that the
// other link is unaffected.
func TestLinkFailureAndRecovery(t *testing.T) {
	t.Parallel()
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			testLinkFailures(t, f)
		})
	}
}

func testLinkFailures(t *testing.T, f addrFamily) {
	na, nb, a, b := startNamespacePair(t, f)
	mine, theirs := f.cidr(1, 1), f.cidr(1, 2)
	// The kernel removes IPv6 addresses when an interface goes down (keep_addr_on_down), so they must be added
	// again.
	up := func(n *testns.NS, nic, cidr string) {
		n.Up(t, nic)
		if strings.Contains(cidr, ":") {
			n.AddrAdd(t, nic, cidr)
		}
	}
	for _, tc := range []struct {
		name       string
		cut        func()
		mend       func()
		wantReason string // expected problem of a's eth0; empty if a cannot detect the cause
	}{
		{"own NIC down", func() { na.Down(t, "eth0") }, func() { up(na, "eth0", mine) }, "is down"},
		{"address away", func() { na.AddrDel(t, "eth0", mine) }, func() { na.AddrAdd(t, "eth0", mine) }, "does not have the address"},
		{"peer's NIC down", func() { nb.Down(t, "ens0") }, func() { up(nb, "ens0", theirs) }, ""},
		{"peer's address away", func() { nb.AddrDel(t, "ens0", theirs) }, func() { nb.AddrAdd(t, "ens0", theirs) }, ""},
		{"NIC deleted, made anew", func() { na.Del(t, "eth0") }, func() { connectFirstLink(t, f, na, nb) }, "does not exist"},
		{"other address instead", func() { na.AddrDel(t, "eth0", mine); na.AddrAdd(t, "eth0", f.cidr(1, 99)) },
			func() { na.AddrDel(t, "eth0", f.cidr(1, 99)); na.AddrAdd(t, "eth0", mine) }, "does not have the address"},
	} {
		tc.cut()
		a.NotifyInterfaceChanged("eth0") // as linkmon triggers for every change of the interface
		b.NotifyInterfaceChanged("ens0")
		wait.Until(t, waitTimeout, tc.name+": the link dies on both sides", func() bool {
			return a.linkState("b", "eth0") == heartbeat.LinkDead && b.linkState("a", "ens0") == heartbeat.LinkDead
		})
		if tc.wantReason != "" {
			wait.Until(t, waitTimeout, tc.name+": the reason is known", func() bool {
				return strings.Contains(a.Status()[0].Problem, tc.wantReason)
			})
		}
		if pa, pb := a.peer("b"), b.peer("a"); tier.Soak && (pa.Silent || pb.Silent || pa.Up != 1 || pb.Up != 1) {
			t.Errorf("%s: the failure affected the other link: %+v %+v", tc.name, pa, pb) // also fails if the process is starved of CPU
		}
		// Heartbeats that are sent while the link is down must arrive over the other link.
		markA, markB := a.Mark(), b.Mark()
		wait.Until(t, waitTimeout, tc.name+": the other link carries new beats", func() bool {
			pa, pb := a.peer("b"), b.peer("a")
			return pa.Beat.Seq > markB && pb.Beat.Seq > markA && !pa.Silent && !pb.Silent && pa.Up == 1 && pb.Up == 1
		})
		if sa, sb := a.Status()[1], b.Status()[1]; !sa.Open || !sb.Open || sa.SendErrors+sb.SendErrors != 0 {
			t.Errorf("%s: the failure affected the other link: %+v %+v", tc.name, sa, sb)
		}
		tc.mend()
		a.NotifyInterfaceChanged("eth0")
		took := wait.Until(t, waitTimeout, tc.name+": the link returns on both sides", func() bool {
			return a.peer("b").Up == 2 && b.peer("a").Up == 2
		})
		t.Logf("%s: the link recovered after %v", tc.name, took)
	}
}

// TestSubnetAppears checks that a path is created when a NIC appears after the service has started.
func TestSubnetAppears(t *testing.T) {
	t.Parallel()
	for _, f := range families[:2] {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			na, nb := testns.New(t), testns.New(t)
			la, lb := []Link{f.link("eth0", 1, 1)}, []Link{f.link("ens0", 1, 2)}
			const interval = 50 * time.Millisecond
			a := startHost(t, hostConfig{name: "a", links: la, port: 6940, session: 100, start: 1, interval: interval, system: namespaceSystem{na}})
			b := startHost(t, hostConfig{name: "b", links: lb, port: 6940, session: 200, start: 1, interval: interval, system: namespaceSystem{nb}})
			a.setPeers(t, Peer{"b", lb})
			b.setPeers(t, Peer{"a", la})
			if len(a.Paths()) != 0 {
				t.Errorf("Paths() = %v before the NIC exists, want none", a.Paths())
			}
			connectFirstLink(t, f, na, nb)
			wait.Until(t, waitTimeout, "the new link is up", func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
		})
	}
}

// TestAlternativeName checks that a link can refer to its NIC by an alternative name.
func TestAlternativeName(t *testing.T) {
	t.Parallel()
	f := families[0]
	na, nb := testns.New(t), testns.New(t)
	connectFirstLink(t, f, na, nb)
	l, err := na.Link.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	if err := na.Link.LinkAddAltName(l, "beats0"); err != nil {
		t.Skipf("this kernel does not support alternative interface names: %v", err)
	}
	la, lb := []Link{f.link("beats0", 1, 1)}, []Link{f.link("ens0", 1, 2)}
	const interval = 50 * time.Millisecond
	a := startHost(t, hostConfig{name: "a", links: la, port: 6940, session: 100, start: 1, interval: interval, system: namespaceSystem{na}})
	b := startHost(t, hostConfig{name: "b", links: lb, port: 6940, session: 200, start: 1, interval: interval, system: namespaceSystem{nb}})
	a.setPeers(t, Peer{"b", lb})
	b.setPeers(t, Peer{"a", la})
	wait.Until(t, waitTimeout, "the link is up", func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
}

// TestPeerWithoutNeighbour checks that a peer that does not answer ARP requests does not delay the heartbeats
// to a live peer, although its packets accumulate in the kernel.
func TestPeerWithoutNeighbour(t *testing.T) {
	t.Parallel()
	_, _, a, b := startNamespacePair(t, families[0])
	a.setPeers(t, Peer{"b", b.opts.Links}, Peer{"ghost", []Link{{"eth0", netip.MustParseAddr("10.1.0.200")}}})
	sent := func() uint64 { return a.Status()[0].Sent }
	from := sent()
	wait.Until(t, waitTimeout, "many packets to nobody", func() bool { a.Kick(); return sent() > from+300 })
	if v := b.peer("a"); tier.Soak && v.Up != 2 { // also fails if the process is starved of CPU
		t.Errorf("sending to an absent peer affected the live peer: %+v, want 2 links up", v)
	}
	mark := a.Mark()
	wait.Until(t, waitTimeout, "the living peer gets new beats on both links", func() bool {
		v := b.peer("a")
		return v.Beat.Seq > mark && v.Up == 2
	})
	wait.Until(t, waitTimeout, "a peer that never spoke is silent", func() bool {
		g := a.peer("ghost")
		return !g.Ever && g.Silent
	})
}
