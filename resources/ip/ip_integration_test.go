//go:build integration

package ip

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

func mustStart(t *testing.T, a *Address) {
	t.Helper()
	if err := a.Start(t.Context(), 1, false); err != nil {
		t.Fatalf("start: %v", err)
	}
}

func mustStop(t *testing.T, a *Address) {
	t.Helper()
	if err := a.Stop(t.Context()); err != nil {
		t.Fatalf("stop: %v", err)
	}
}

func wantErr(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || err.Error() != want {
		t.Fatalf("got error\n  %v\nwant\n  %s", err, want)
	}
}

// cachedMAC returns the hardware address that a node's neighbor cache has for the IPv4 virtual IP, or nil.
func cachedMAC(r *testNode) net.HardwareAddr {
	list, err := r.nl.NeighList(r.dev("eth0").Attrs().Index, netlink.FAMILY_V4)
	r.must(err)
	for _, n := range list {
		if n.IP.String() == vip.String() && len(n.HardwareAddr) == 6 {
			return n.HardwareAddr
		}
	}
	return nil
}

// serveName makes a node reply to every datagram on UDP port 7007 with name.
func serveName(r *testNode, name string) {
	var c net.PacketConn
	r.runInside(func() (err error) { c, err = net.ListenPacket("udp4", "0.0.0.0:7007"); return err })
	done := make(chan struct{})
	r.t.Cleanup(func() { c.Close(); <-done })
	go func() {
		defer close(done)
		buf := make([]byte, 64)
		for {
			_, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = c.WriteTo([]byte(name), from)
		}
	}()
}

// TestFailover checks that when the address moves between two nodes, the client's neighbor cache follows
// immediately without the client sending anything, even within the locktime of an earlier move.
func TestFailover(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	serveName(l.n1, "n1")
	serveName(l.n2, "n2")
	// Only the initial burst can update the cache.
	a1, a2 := l.n1.newAddress(Options{Refresh: -1}), l.n2.newAddress(Options{Refresh: -1})
	mustStart(t, a1)
	wait.Until(t, 5*time.Second, "an answer of n1", func() bool { return queryName(l.client) == "n1" })
	if got := cachedMAC(l.client); !bytes.Equal(got, l.n1.mac("eth0")) {
		t.Fatalf("the client's ARP cache has %s for %s, want the MAC address of n1", got, vip)
	}
	from, to := a1, a2
	nodes := map[*Address]*testNode{a1: l.n1, a2: l.n2}
	names := map[*Address]string{a1: "n1", a2: "n2"}
	for range 4 {
		mustStop(t, from)
		if got := nodes[from].addrs("eth0"); len(got) != 0 {
			t.Fatalf("addresses of %s after Stop = %q, want none", names[from], got)
		}
		mustStart(t, to)
		began := time.Now()
		wait.Until(t, 5*time.Second, "the new neighbour", func() bool { return bytes.Equal(cachedMAC(l.client), nodes[to].mac("eth0")) })
		t.Logf("the client's ARP cache switched to %s %v after Start returned", names[to], time.Since(began))
		if d := time.Since(began); tier.Soak && d > 500*time.Millisecond {
			t.Errorf("the announcement burst did not update the client's ARP cache: the update took %v, want at most 500ms", d)
		}
		if got := queryNameWithin(l.client, time.Minute); got != names[to] {
			t.Fatalf("the VIP is served by %q, want %s", got, names[to])
		}
		if err := to.Monitor(t.Context()); err != nil {
			t.Fatal(err)
		}
		from, to = to, from
	}
}

func TestConflict(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	o := l.client.observeARP("eth0")
	a := l.n1.newAddress(Options{ProbeWait: time.Hour}) // The reply must end the wait.
	ctx := wait.Context(t, time.Minute)
	err := a.Start(ctx, 1, false)
	wantErr(t, err, "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
	if ctx.Err() != nil {
		t.Error("Start waited until its deadline despite the conflicting reply")
	}
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Fatalf("remaining addresses = %q, want none", got)
	}
	wait.Until(t, 5*time.Second, "the probe", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 0 })
	for _, h := range o.packetsFrom(l.n1.mac("eth0")) {
		if h.Operation != arp.OperationRequest || h.SenderIP != unspecifiedIP || h.TargetIP != vip || !bytes.Equal(h.TargetHardwareAddr, zeroMAC) {
			t.Errorf("the node sent a packet other than an ARP probe: %+v", h)
		}
	}
	mustStop(t, a)
	if got := queryName(l.client); got != "" {
		t.Logf("%s answers", got)
	}
	if err := a.Monitor(t.Context()); err == nil || err.Error() != "192.168.60.200/24 is no longer on eth0" {
		t.Errorf("monitor: %v", err)
	}
}

// TestNothingConfiguredDuringProbe checks that the address is added neither while the probe waits nor after the
// start is canceled.
func TestNothingConfiguredDuringProbe(t *testing.T) {
	l := newLab(t)
	o := l.client.observeARP("eth0")
	a := l.n1.newAddress(Options{ProbeWait: time.Minute})
	ctx, cancel := context.WithCancel(t.Context())
	res := make(chan error)
	go func() { res <- a.Start(ctx, 1, false) }()
	wait.Until(t, 5*time.Second, "the probe", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 0 })
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Errorf("addresses were configured before the probe ended: %q", got)
	}
	cancel()
	if err := <-res; err == nil || !strings.Contains(err.Error(), "was interrupted") {
		t.Errorf("start: %v", err)
	}
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Errorf("addresses were configured after Start was canceled: %q", got)
	}
}

// TestAnnouncements checks the frames on the wire: both ARP forms with the correct targets, an immediate burst,
// the refreshes, and that nothing is sent after the stop.
func TestAnnouncements(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	o := l.client.observeARP("eth0")
	hw := l.n1.mac("eth0")
	a := l.n1.newAddress(Options{Refresh: 150 * time.Millisecond})
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "6 pairs", func() bool { return len(o.packetsFrom(hw)) >= 13 })
	list := o.packetsFrom(hw)
	if p := list[0]; p.SenderIP != unspecifiedIP || p.TargetIP != vip {
		t.Errorf("the first packet is not an ARP probe: %+v", p)
	}
	for i, h := range list[1:13] {
		want, target := arp.OperationRequest, zeroMAC
		if i%2 == 1 {
			want, target = arp.OperationReply, hw
		}
		if h.Operation != want || !bytes.Equal(h.TargetHardwareAddr, target) || h.SenderIP != vip || h.TargetIP != vip ||
			!bytes.Equal(h.ethTo, ethernet.Broadcast) {
			t.Errorf("packet %d is not the expected announcement: sent to %s, %+v", i, h.ethTo, h.Packet)
		}
	}
	if d := list[5].at.Sub(list[1].at); tier.Soak && (d < 150*time.Millisecond || d > 600*time.Millisecond) {
		t.Errorf("the announcement burst took %v, want about 200ms", d)
	}
	mustStop(t, a)
	l.n1.addAddr("eth0", ownAddr, "")
	canConnect(l.n1, "192.168.60.9") // The resulting ARP request shows that the observer has read all earlier packets.
	wait.Until(t, time.Minute, "the ARP request", func() bool {
		return slices.ContainsFunc(o.packetsFrom(hw), func(h arpPacket) bool { return h.TargetIP != vip })
	})
	announced := func() int {
		return len(slices.DeleteFunc(o.packetsFrom(hw), func(h arpPacket) bool { return h.TargetIP != vip }))
	}
	n := announced()
	a.Announce() // This does nothing, because the address is stopped.
	pause(400 * time.Millisecond)
	if got := announced(); got != n {
		t.Errorf("got %d announcements after Stop, want 0", got-n)
	}
}

func TestAnnounceAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	o := l.client.observeARP("eth0")
	hw := l.n1.mac("eth0")
	a := l.n1.newAddress(Options{Refresh: -1, ProbeWait: -1})
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "the first burst", func() bool { return len(o.packetsFrom(hw)) == 6 })
	a.Announce()
	wait.Until(t, 5*time.Second, "the second burst", func() bool { return len(o.packetsFrom(hw)) == 12 })
	pause(300 * time.Millisecond)
	if got := len(o.packetsFrom(hw)); got != 12 {
		t.Errorf("got %d packets without refresh, want 12", got)
	}
}

// TestLinkRecreated checks that announcements resume on an interface that was deleted and recreated with
// another index.
func TestLinkRecreated(t *testing.T) {
	l := newLab(t)
	var log logBuffer
	a := l.n1.newAddress(Options{Refresh: 20 * time.Millisecond, Logger: log.logger()})
	mustStart(t, a)
	l.n1.must(l.n1.nl.LinkDel(l.n1.dev("eth0")))
	wait.Until(t, 5*time.Second, "a word in the log", func() bool { return strings.Contains(log.String(), "failed to announce") })
	wantErr(t, a.Monitor(t.Context()), "eth0 does not exist on this node")
	l.n1.plug(l.sw, "eth0", "p1")
	o := l.client.observeARP("eth0")
	wait.Until(t, 5*time.Second, "announcements from the new interface", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 2 })
	if n := strings.Count(log.String(), "failed to announce"); n > 2 {
		t.Errorf("the announcement failure was logged %d times, want at most 2:\n%s", n, log.String())
	}
}

// TestAdoptExisting checks that an address left by an earlier daemon process is adopted, and is removed by the
// stop.
func TestAdoptExisting(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, cidr, label string
		adopt             bool
		log               string
		want              []string
	}{
		{"adopted", "192.168.60.200/24", "", true, "", []string{"192.168.60.200/24 eth0"}},
		{"ours by its label", "192.168.60.200/24", "eth0:picket", false, "", []string{"192.168.60.200/24 eth0:picket"}},
		{"other prefix length", "192.168.60.200/32", "eth0:picket", false, "different prefix length", []string{"192.168.60.200/24 eth0:picket"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			o := l.client.observeARP("eth0")
			l.n1.addAddr("eth0", c.cidr, c.label)
			var log logBuffer
			a := l.n1.newAddress(Options{Logger: log.logger()})
			if err := a.Start(t.Context(), 1, c.adopt); err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(c.want, l.n1.addrs("eth0")); d != "" {
				t.Error(d)
			}
			if got := log.String(); (c.log == "" && strings.Contains(got, "WARN")) || !strings.Contains(got, c.log) {
				t.Errorf("log:\n%s", got)
			}
			wait.Until(t, 5*time.Second, "announcements", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 4 })
			mustStart(t, a) // A second start changes nothing.
			mustStop(t, a)
			if got := l.n1.addrs("eth0"); len(got) != 0 {
				t.Errorf("remaining addresses = %q, want none", got)
			}
		})
	}
}

// TestMachineAddressIsKept checks that an interface's only address, which picket did not add, is neither
// adopted by Start nor removed by Stop, whatever its prefix length. Others must report it until it is gone.
func TestMachineAddressIsKept(t *testing.T) {
	for _, cidr := range []string{"192.168.60.200/24", "192.168.60.200/32"} {
		l := newLab(t)
		l.n1.addAddr("eth0", cidr, "")
		a := l.n1.newAddress(Options{ProbeWait: -1})
		if err := a.Start(t.Context(), 1, false); err == nil || !strings.HasPrefix(err.Error(), cidr+" is already on interface eth0 of this node") {
			t.Fatal(err)
		}
		mustStop(t, a)
		l.n1.must(a.StopOwn(t.Context(), true))
		if d := cmp.Diff([]string{cidr + " eth0"}, l.n1.addrs("eth0")); d != "" {
			t.Error(d)
		}
		if got := a.Others(t.Context(), true); got != cidr+" is on eth0" {
			t.Errorf("%q", got)
		}
		addr, _ := netlink.ParseAddr(cidr)
		l.n1.must(l.n1.nl.AddrDel(l.n1.dev("eth0"), addr))
		mustStart(t, a)
		mustStop(t, a)
		if got := a.Others(t.Context(), true); got != "" {
			t.Errorf("%q", got)
		}
		l.n1.addAddr("eth0", cidr, "eth0:picket") // as if left by an unknown earlier process
		l.n1.must(a.StopOwn(t.Context(), false))
		if got := l.n1.addrs("eth0"); len(got) != 0 {
			t.Errorf("remaining addresses = %q, want none", got)
		}
	}
}

// TestPreconfiguredVIPIsAdopted checks that a virtual IP that the network configuration added alongside the
// machine's own address is adopted, and is removed by the stop.
func TestPreconfiguredVIPIsAdopted(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "192.168.60.11/24", "")
	l.n1.addAddr("eth0", "192.168.60.200/24", "")
	var log logBuffer
	a := l.n1.newAddress(Options{ProbeWait: -1, Logger: log.logger()})
	if got := a.Others(t.Context(), true); got != "" {
		t.Errorf("Others() = %s, want no conflicting address", got)
	}
	mustStart(t, a)
	if !strings.Contains(log.String(), "code=RESOURCE_ALREADY_ACTIVE") {
		t.Errorf("log:\n%s", log.String())
	}
	mustStop(t, a)
	if d := cmp.Diff([]string{"192.168.60.11/24 eth0"}, l.n1.addrs("eth0")); d != "" {
		t.Error(d)
	}
}

func TestLabel(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{Label: "longer-than-fits", ProbeWait: -1})
	mustStart(t, a)
	if d := cmp.Diff([]string{"192.168.60.200/24 eth0"}, l.n1.addrs("eth0")); d != "" {
		t.Error(d)
	}
}

// TestLinkFailures checks the errors that Start and Monitor return for an unusable interface.
func TestLinkFailures(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	both := func(want string) {
		t.Helper()
		wantErr(t, a.Monitor(t.Context()), want)
		wantErr(t, a.Start(t.Context(), 1, false), want)
		if err := a.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	l.sw.down("p1")
	wait.Until(t, 5*time.Second, "no carrier", func() bool { return l.n1.dev("eth0").Attrs().RawFlags&unix.IFF_LOWER_UP == 0 })
	wantErr(t, a.Start(t.Context(), 1, false), "eth0 has no carrier")
	l.n1.down("eth0")
	both("eth0 is down")
	l.n1.must(l.n1.nl.LinkDel(l.n1.dev("eth0")))
	both("eth0 does not exist on this node")
}

// TestCarrierLost checks that a lost carrier does not fail the health check. The leader, which knows whether a
// better node exists, decides whether the address moves.
func TestCarrierLost(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	mustStart(t, a)
	l.sw.down("p1")
	wait.Until(t, 5*time.Second, "no carrier", func() bool { return l.n1.dev("eth0").Attrs().RawFlags&unix.IFF_LOWER_UP == 0 })
	if err := a.Monitor(t.Context()); err != nil {
		t.Error(err)
	}
	mustStop(t, a)
}

// TestOtherInterface checks that Start names another interface on which something else has added the address,
// and that Stop leaves it there. Stop must remove such an address if it has picket's label.
func TestOtherInterface(t *testing.T) {
	l := newLab(t)
	l.n1.plug(l.sw, "eth1", "p1b")
	wait.Until(t, 5*time.Second, "carrier", func() bool { return l.n1.dev("eth1").Attrs().OperState == netlink.OperUp })
	l.n1.addAddr("eth1", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{ProbeWait: -1})
	mustStop(t, a)
	wantErr(t, a.Start(t.Context(), 1, false),
		"192.168.60.200 is on interface eth1 of this node but is configured for eth0: remove the address, or correct 'interface' in the cluster configuration")
	mustStop(t, a)
	if d := cmp.Diff([]string{"192.168.60.200/24 eth1"}, l.n1.addrs("eth1")); d != "" {
		t.Errorf("Stop changed an address on another interface (-want +got): %s", d)
	}
	addr, _ := netlink.ParseAddr("192.168.60.200/24")
	l.n1.must(l.n1.nl.AddrDel(l.n1.dev("eth1"), addr))
	l.n1.addAddr("eth1", "192.168.60.200/24", "eth1:picket") // as if picket added it before the configured interface changed
	mustStop(t, a)
	if got := l.n1.addrs("eth1"); len(got) != 0 {
		t.Errorf("remaining addresses = %q, want none", got)
	}
}

// TestStopFailsOnUnlabeledAddress checks that Stop fails if the address is on another interface whose name is
// too long for a label, so that its origin is unknown.
func TestStopFailsOnUnlabeledAddress(t *testing.T) {
	l := newLab(t)
	l.n1.plug(l.sw, "enp129s0f0np1", "p1b")
	l.n1.addAddr("enp129s0f0np1", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{ProbeWait: -1})
	wantErr(t, a.Stop(t.Context()),
		"192.168.60.200 is still on enp129s0f0np1: remove it with: ip addr del 192.168.60.200/24 dev enp129s0f0np1")
}

// TestSecondaries checks that removing the first address of a subnet keeps the others.
func TestSecondaries(t *testing.T) {
	l := newLab(t)
	first := l.n1.newAddress(Options{ProbeWait: -1})
	second := l.n1.newAddress(Options{ProbeWait: -1, Prefix: netip.MustParsePrefix("192.168.60.201/24")})
	mustStart(t, first)
	mustStart(t, second)
	mustStop(t, first)
	if err := second.Monitor(t.Context()); err != nil {
		t.Error(err)
	}
	mustStop(t, second)
}

// TestLoopback checks that an address works on an interface without ARP, where it is neither probed nor
// announced.
func TestLoopback(t *testing.T) {
	r := newTestNode(t)
	r.up("lo")
	a := r.newAddress(Options{Interface: "lo", Refresh: 10 * time.Millisecond})
	mustStart(t, a)
	if err := a.Monitor(t.Context()); err != nil {
		t.Error(err)
	}
	mustStop(t, a)
}

func TestClosed(t *testing.T) {
	r := newTestNode(t)
	a := r.newAddress(Options{})
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a.Announce()
	for _, err := range []error{a.Start(t.Context(), 1, false), a.Stop(t.Context()), a.Monitor(t.Context())} {
		wantErr(t, err, "the resource is closed")
	}
}

// TestStartLatency logs the duration of a start, excluding the probe wait, and of a stop.
func TestStartLatency(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	var starts, stops []time.Duration
	for range 100 {
		began := time.Now()
		mustStart(t, a)
		starts = append(starts, time.Since(began))
		began = time.Now()
		mustStop(t, a)
		stops = append(stops, time.Since(began))
	}
	slices.Sort(starts)
	slices.Sort(stops)
	t.Logf("start without probe wait: p50 %v p99 %v; stop: p50 %v p99 %v", starts[50], starts[98], stops[50], stops[98])
}

// BenchmarkStart measures a start, excluding the probe wait, followed by a stop.
func BenchmarkStart(b *testing.B) {
	l := newLab(b)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	for b.Loop() {
		if err := a.Start(context.Background(), 1, false); err != nil {
			b.Fatal(err)
		}
		if err := a.Stop(context.Background()); err != nil {
			b.Fatal(err)
		}
	}
}

// queryName sends one datagram to the IPv4 virtual IP, and returns the name of the node that replies within 300
// ms, or "".
func queryName(r *testNode) string { return queryNameWithin(r, 300*time.Millisecond) }

// queryNameWithin is like queryName with the given timeout.
func queryNameWithin(r *testNode, timeout time.Duration) string {
	var c net.Conn
	r.runInside(func() (err error) { c, err = net.Dial("udp4", vip.String()+":7007"); return err })
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(timeout))
	buf := make([]byte, 64)
	if _, err := c.Write([]byte("who")); err != nil {
		return ""
	}
	n, _ := c.Read(buf)
	return string(buf[:n])
}
