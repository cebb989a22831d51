//go:build integration

package ip

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

// newLab6 is like newLab, but also assigns IPv6 addresses in fd00:60::/64: ::11 and ::12 to the nodes, and ::9
// to the client.
func newLab6(t testing.TB) *lab {
	t.Helper()
	l := newLab(t)
	l.n1.addAddr6("eth0", "fd00:60::11/64", unix.IFA_F_NODAD)
	l.n2.addAddr6("eth0", "fd00:60::12/64", unix.IFA_F_NODAD)
	l.client.addAddr6("eth0", "fd00:60::9/64", unix.IFA_F_NODAD)
	return l
}

func (r *testNode) addAddr6(name, cidr string, flags int) {
	r.t.Helper()
	a, err := netlink.ParseAddr(cidr)
	r.must(err)
	a.Flags = flags
	r.must(r.nl.AddrAdd(r.dev(name), a))
}

// addrs6 returns the IPv6 virtual IPs on an interface, each followed by its flags.
func (r *testNode) addrs6(name string) []string {
	r.t.Helper()
	list, err := r.nl.AddrList(r.dev(name), netlink.FAMILY_V6)
	r.must(err)
	out := []string{}
	for _, a := range list {
		if !strings.HasPrefix(a.IP.String(), "fd00:60::2") {
			continue
		}
		s := a.IPNet.String()
		for i, flag := range []int{unix.IFA_F_TENTATIVE, unix.IFA_F_DADFAILED, unix.IFA_F_DEPRECATED} {
			if a.Flags&flag != 0 {
				s += []string{" tentative", " dadfailed", " deprecated"}[i]
			}
		}
		out = append(out, s)
	}
	return out
}

// sysctl writes a setting under /proc/sys/net in the node's namespace.
func (r *testNode) sysctl(path, value string) {
	r.t.Helper()
	r.runInside(func() error { return os.WriteFile("/proc/sys/net/"+path, []byte(value), 0o644) })
}

func (r *testNode) newAddress6(opt Options) *Address {
	r.t.Helper()
	if !opt.Prefix.IsValid() {
		opt.Prefix = netip.PrefixFrom(vip6, 64)
	}
	return r.newAddress(opt)
}

// ndpMessage is a captured neighbor discovery message, decoded independently of the code under test.
type ndpMessage struct {
	at                          time.Time
	ethTo, ethFrom              net.HardwareAddr
	from, to, target            netip.Addr
	icmpType, hopLimit          byte
	router, solicited, override bool // R, S and O flags of an advertisement
	option                      byte // type of the only option, or 0 if there is none
	hw                          net.HardwareAddr
	checksumOK                  bool
}

func parseNDPMessage(b []byte) (ndpMessage, bool) {
	if len(b) < 54+24 || b[20] != 58 || (b[54] != 135 && b[54] != 136) {
		return ndpMessage{}, false
	}
	addr := func(i int) netip.Addr { return netip.AddrFrom16([16]byte(b[i : i+16])) }
	m := ndpMessage{
		at:       time.Now(),
		ethTo:    bytes.Clone(b[:6]),
		ethFrom:  bytes.Clone(b[6:12]),
		hopLimit: b[21],
		from:     addr(22),
		to:       addr(38),
		icmpType: b[54],
		target:   addr(62),
	}
	m.router, m.solicited, m.override = b[58]&0x80 != 0, b[58]&0x40 != 0, b[58]&0x20 != 0
	end := 54 + int(binary.BigEndian.Uint16(b[18:]))
	if end > len(b) {
		return ndpMessage{}, false
	}
	if end == 54+32 && b[79] == 1 {
		m.option, m.hw = b[78], bytes.Clone(b[80:86])
	}
	m.checksumOK = checksum(b[22:54], b[54:end]) == 0
	return m, true
}

// checksum computes the checksum of RFC 8200 8.1 over the addresses and the message. The result is 0 for a
// valid message.
func checksum(addrs, msg []byte) uint16 {
	var sum uint32
	for _, part := range [][]byte{addrs, {0, 0, byte(len(msg) >> 8), byte(len(msg)), 0, 0, 0, 58}, msg} {
		for i := 0; i+1 < len(part); i += 2 {
			sum += uint32(binary.BigEndian.Uint16(part[i:]))
		}
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

type ndpObserver struct {
	mu   sync.Mutex
	list []ndpMessage
}

// observeNDP captures the neighbor discovery messages about the virtual IP that reach an interface from the
// hardware address from.
func (r *testNode) observeNDP(name string, from net.HardwareAddr) *ndpObserver {
	r.t.Helper()
	o := &ndpObserver{}
	var conn *packet.Conn
	r.runInside(func() (err error) {
		l := r.dev(name).Attrs()
		conn, err = packet.Listen(&net.Interface{Index: l.Index, Name: name, HardwareAddr: l.HardwareAddr}, packet.Raw, unix.ETH_P_IPV6, nil)
		if err == nil {
			err = conn.SetPromiscuous(true) // This host has not joined the solicited-node group.
		}
		return err
	})
	done := make(chan struct{})
	r.t.Cleanup(func() { conn.Close(); <-done })
	go func() {
		defer close(done)
		buf := make([]byte, 2048)
		for {
			n, _, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			if m, ok := parseNDPMessage(buf[:n]); ok && m.target == vip6 && bytes.Equal(m.ethFrom, from) {
				o.mu.Lock()
				o.list = append(o.list, m)
				o.mu.Unlock()
			}
		}
	}()
	return o
}

// messages returns the captured messages of one ICMPv6 type: 135 for solicitations, or 136 for advertisements
// to all nodes.
func (o *ndpObserver) messages(kind byte) []ndpMessage {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []ndpMessage
	for _, m := range o.list {
		if m.icmpType == kind && (kind == 135 || m.to == netip.MustParseAddr("ff02::1")) {
			out = append(out, m)
		}
	}
	return out
}

func cachedMAC6(r *testNode) net.HardwareAddr {
	list, err := r.nl.NeighList(r.dev("eth0").Attrs().Index, netlink.FAMILY_V6)
	r.must(err)
	for _, n := range list {
		if n.IP.String() == vip6.String() && len(n.HardwareAddr) == 6 {
			return n.HardwareAddr
		}
	}
	return nil
}

// serveName6 replies with name to datagrams for the IPv6 virtual IP. It binds to that address even if the node
// does not have it yet, because an unbound socket would reply from the node's own address.
func serveName6(r *testNode, name string) {
	var c net.PacketConn
	free := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1) })
	}}
	r.runInside(func() (err error) {
		c, err = free.ListenPacket(context.Background(), "udp6", "["+vip6.String()+"]:7007")
		return err
	})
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

// queryName6 sends one datagram to the IPv6 virtual IP, and returns the name of the node that replies within
// 300 ms, or "".
func queryName6(r *testNode) string { return queryName6Within(r, 300*time.Millisecond) }

// queryName6Within is like queryName6 with the given timeout.
func queryName6Within(r *testNode, timeout time.Duration) string {
	var c net.Conn
	r.runInside(func() (err error) { c, err = net.Dial("udp6", "["+vip6.String()+"]:7007"); return err })
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(timeout))
	buf := make([]byte, 64)
	if _, err := c.Write([]byte("who")); err != nil {
		return ""
	}
	n, _ := c.Read(buf)
	return string(buf[:n])
}

// TestFailover6 checks that when an IPv6 address moves between two nodes, the client's neighbor cache follows
// immediately without the client sending anything, and that the address is reachable immediately.
func TestFailover6(t *testing.T) {
	t.Parallel()
	for _, policy := range []DAD{DADProbe, DADOff} {
		t.Run(string(policy), func(t *testing.T) {
			l := newLab6(t)
			serveName6(l.n1, "n1")
			serveName6(l.n2, "n2")
			from, to := l.n1.newAddress6(Options{DAD: policy}), l.n2.newAddress6(Options{DAD: policy})
			nodes := map[*Address]*testNode{from: l.n1, to: l.n2}
			names := map[*Address]string{from: "n1", to: "n2"}
			mustStart(t, from)
			wait.Until(t, 5*time.Second, "an answer of n1", func() bool { return queryName6(l.client) == "n1" })
			for range 4 {
				mustStop(t, from)
				if got := nodes[from].addrs6("eth0"); len(got) != 0 {
					t.Fatalf("addresses of %s after Stop = %q, want none", names[from], got)
				}
				mustStart(t, to)
				began := time.Now()
				if d := cmp.Diff([]string{"fd00:60::200/64 deprecated"}, nodes[to].addrs6("eth0")); d != "" {
					t.Error(d)
				}
				wait.Until(t, 5*time.Second, "the new neighbour", func() bool { return bytes.Equal(cachedMAC6(l.client), nodes[to].mac("eth0")) })
				t.Logf("the client's neighbor cache switched to %s %v after Start returned", names[to], time.Since(began))
				if d := time.Since(began); tier.Soak && d > 500*time.Millisecond {
					t.Errorf("the announcement burst did not update the client's neighbor cache: the update took %v, want at most 500ms", d)
				}
				if got := queryName6Within(l.client, time.Minute); got != names[to] {
					t.Fatalf("the VIP is served by %q, want %s", got, names[to])
				}
				if err := to.Monitor(t.Context()); err != nil {
					t.Fatal(err)
				}
				from, to = to, from
			}
		})
	}
}

// TestStartWaitsForLocalRoute checks that the first packet after Start returns is answered, however slowly the
// kernel creates the local route. Without the wait, about one start in three returns too early.
func TestStartWaitsForLocalRoute(t *testing.T) {
	l := newLab6(t)
	serveName6(l.n1, "n1")
	a := l.n1.newAddress6(Options{DAD: DADOff})
	for i := range 100 {
		mustStart(t, a)
		if !a.ns.hasLocalRoute(l.n1.link(a), vip6) {
			t.Fatalf("start %d returned before the local route existed", i)
		}
		mustStop(t, a)
		if a.ns.hasLocalRoute(l.n1.link(a), vip6) {
			t.Fatalf("stop %d did not remove the local route", i)
		}
	}
	mustStart(t, a)
	if got := queryName6Within(l.client, time.Minute); got != "n1" {
		t.Errorf("%q answers", got)
	}
}

// link returns the current state of eth0 in the namespace of a.
func (r *testNode) link(a *Address) link {
	r.t.Helper()
	l, err := a.ns.link("eth0", 0)
	r.must(err)
	return l
}

// TestConflict6 checks, for both detection policies, that a conflict names the other machine's hardware
// address, leaves nothing configured and sends no advertisement.
func TestConflict6(t *testing.T) {
	t.Parallel()
	for _, policy := range []DAD{DADProbe, DADKernel} {
		t.Run(string(policy), func(t *testing.T) {
			l := newLab6(t)
			l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
			o := l.client.observeNDP("eth0", l.n1.mac("eth0"))
			a := l.n1.newAddress6(Options{DAD: policy, ProbeWait: time.Hour}) // The reply must end the wait.
			ctx := wait.Context(t, time.Minute)
			wantErr(t, a.Start(ctx, 1, false), "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
			if ctx.Err() != nil {
				t.Error("Start waited until its deadline despite the conflicting reply")
			}
			if got := l.n1.addrs6("eth0"); len(got) != 0 {
				t.Fatalf("remaining addresses = %q, want none", got)
			}
			wait.Until(t, 5*time.Second, "the probe", func() bool { return len(o.messages(135)) > 0 })
			if got := o.messages(136); len(got) != 0 {
				t.Errorf("advertised: %+v", got)
			}
			mustStop(t, a)
			wantErr(t, a.Monitor(t.Context()), "fd00:60::200/64 is no longer on eth0")
		})
	}
}

// TestDADOff checks that with DADOff no probe is sent and a duplicate goes undetected.
func TestDADOff(t *testing.T) {
	l := newLab6(t)
	l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	o := l.client.observeNDP("eth0", l.n1.mac("eth0"))
	mustStart(t, l.n1.newAddress6(Options{DAD: DADOff}))
	wait.Until(t, 5*time.Second, "the announcements", func() bool { return len(o.messages(136)) >= 3 })
	if got := o.messages(135); len(got) != 0 {
		t.Errorf("asked: %+v", got)
	}
}

// TestKernelDAD checks that Start returns only after the kernel has finished duplicate address detection, and
// that it gives up when its context ends.
func TestKernelDAD(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	serveName6(l.n1, "n1")
	a := l.n1.newAddress6(Options{DAD: DADKernel})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	gaveUp := make(chan error, 1)
	go func() { gaveUp <- a.Start(ctx, 1, false) }()
	wait.Until(t, 5*time.Second, "the kernel's question", func() bool { return len(l.n1.addrs6("eth0")) == 1 })
	cancel()
	if err := <-gaveUp; err == nil || !strings.Contains(err.Error(), "duplicate address detection for fd00:60::200 on eth0 did not finish") {
		t.Errorf("canceled Start = %v, want an error that duplicate address detection did not finish", err)
	}
	if got := l.n1.addrs6("eth0"); len(got) != 0 {
		t.Errorf("remaining addresses = %q, want none", got)
	}
	began := time.Now()
	mustStart(t, a)
	t.Logf("the kernel's duplicate address detection took %v", time.Since(began))
	if d := cmp.Diff([]string{"fd00:60::200/64 deprecated"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
	if got := queryName6Within(l.client, time.Minute); got != "n1" {
		t.Errorf("%q answers", got)
	}
}

// TestProbeRetransmits checks that a machine that missed the first probe is detected by the next one.
func TestProbeRetransmits(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	o, o6 := l.client.observeARP("eth0"), l.client.observeNDP("eth0", l.n1.mac("eth0"))
	a, a6 := l.n1.newAddress(Options{ProbeWait: 5 * time.Second}), l.n1.newAddress6(Options{ProbeWait: 5 * time.Second})
	res, res6 := make(chan error), make(chan error)
	go func() { res <- a.Start(t.Context(), 1, false) }()
	go func() { res6 <- a6.Start(t.Context(), 1, false) }()
	wait.Until(t, 5*time.Second, "the probes", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 0 && len(o6.messages(135)) > 0 })
	l.n2.addAddr("eth0", "192.168.60.200/24", "") // Neither address is announced.
	l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	wantErr(t, <-res, "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
	wantErr(t, <-res6, "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestProbeRace checks that another host that probes for the address at the same time is a conflict. Its probe
// goes to a multicast group that this host receives only because it joined the group for its own probe. A host
// that has not yet probed when it receives this host's probe gives up instead. The kernel probes after a random
// fraction of router_solicitation_delay seconds.
func TestProbeRace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		delay string
		taken bool
	}{"it asks at once": {"0", true}, "it is asked first": {"3600", false}} {
		t.Run(name, func(t *testing.T) {
			l := newLab6(t)
			l.n2.sysctl("ipv6/conf/eth0/router_solicitation_delay", c.delay)
			a := l.n1.newAddress6(Options{ProbeWait: 5 * time.Second})
			o := l.client.observeNDP("eth0", l.n1.mac("eth0"))
			res := make(chan error)
			go func() { res <- a.Start(t.Context(), 1, false) }()
			wait.Until(t, 5*time.Second, "the probe", func() bool { return len(o.messages(135)) > 0 })
			l.n1.runInside(func() error { // A veth receives every group, so check explicitly that this one was joined.
				b, err := os.ReadFile("/proc/thread-self/net/dev_mcast")
				if !strings.Contains(string(b), "3333ff000200") {
					t.Errorf("the solicited-node group was not joined:\n%s", b)
				}
				return err
			})
			l.n2.addAddr6("eth0", "fd00:60::200/64", 0) // The kernel of n2 probes for the address.
			if c.taken {
				wantErr(t, <-res, "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
				return
			}
			if err := <-res; err != nil {
				t.Error(err)
			}
			if d := cmp.Diff([]string{"fd00:60::200/64 tentative dadfailed"}, l.n2.addrs6("eth0")); d != "" {
				t.Errorf("the other host's duplicate address detection did not fail (-want +got): %s", d)
			}
		})
	}
}

// TestAnnouncements6 checks the frames on the wire: the probe (RFC 4862 5.4.2), the burst and the refreshes of
// unsolicited advertisements (RFC 4861 7.2.6), and that nothing is sent after the stop.
func TestAnnouncements6(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	hw := l.n1.mac("eth0")
	o := l.client.observeNDP("eth0", hw)
	a := l.n1.newAddress6(Options{Refresh: 150 * time.Millisecond})
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "6 announcements", func() bool { return len(o.messages(136)) >= 6 })
	asked := o.messages(135)
	if len(asked) != 1 {
		t.Fatalf("%d solicitations: %+v", len(asked), asked)
	}
	if p := asked[0]; !p.from.IsUnspecified() || p.to != netip.MustParseAddr("ff02::1:ff00:200") || p.ethTo.String() != "33:33:ff:00:02:00" ||
		p.hopLimit != 255 || p.option != 0 || !p.checksumOK || !asked[0].at.Before(o.messages(136)[0].at) {
		t.Errorf("probe: %+v", p)
	}
	list := o.messages(136)
	for i, m := range list[:6] {
		if m.from != vip6 || m.ethTo.String() != "33:33:00:00:00:01" || m.hopLimit != 255 || m.router || m.solicited || !m.override ||
			m.option != 2 || !bytes.Equal(m.hw, hw) || !m.checksumOK {
			t.Errorf("announcement %d: %+v", i, m)
		}
	}
	if d := list[2].at.Sub(list[0].at); tier.Soak && (d < 150*time.Millisecond || d > 600*time.Millisecond) {
		t.Errorf("the announcement burst took %v, want about 200ms", d)
	}
	l.n1.sysctl("ipv6/conf/eth0/forwarding", "1")
	wait.Until(t, 5*time.Second, "an announcement as a router", func() bool { n := o.messages(136); return n[len(n)-1].router })
	mustStop(t, a)
	n := len(o.messages(136))
	a.Announce() // This does nothing, because the address is stopped.
	pause(400 * time.Millisecond)
	if got := len(o.messages(136)); got != n {
		t.Errorf("got %d neighbor advertisements after Stop, want 0", got-n)
	}
}

// TestSource checks that the node's outgoing traffic uses its own address unless Options.Source is set (RFC
// 6724 5, rule 3).
func TestSource(t *testing.T) {
	from := func(r *testNode) string {
		var c net.Conn
		r.runInside(func() (err error) { c, err = net.Dial("udp6", "[fd00:60::209]:9"); return err })
		defer c.Close()
		return c.LocalAddr().(*net.UDPAddr).IP.String()
	}
	l := newLab6(t)
	a := l.n1.newAddress6(Options{DAD: DADOff})
	mustStart(t, a)
	if got := from(l.n1); got != "fd00:60::11" {
		t.Errorf("source address = %s, want fd00:60::11", got)
	}
	mustStop(t, a)
	b := l.n1.newAddress6(Options{DAD: DADOff, Source: true})
	mustStart(t, b)
	if got := from(l.n1); got != "fd00:60::200" { // Now the longest matching prefix wins (rule 8).
		t.Errorf("source address with source: true = %s, want fd00:60::200", got)
	}
	if d := cmp.Diff([]string{"fd00:60::200/64"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
}

// TestDuplicateAtMonitor checks that Monitor reports an address that is on the interface but failed the
// kernel's duplicate address detection, and that Start adds it again once it is free.
func TestDuplicateAtMonitor(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	l.n1.addAddr6("eth0", "fd00:60::200/64", 0)
	a := l.n1.newAddress6(Options{})
	want := "fd00:60::200/64 on eth0 is unusable because another machine has the address (duplicate address detection failed)"
	wait.Until(t, 5*time.Second, "the duplicate", func() bool { err := a.Monitor(t.Context()); return err != nil && err.Error() == want })
	other, _ := netlink.ParseAddr("fd00:60::200/64")
	l.n2.must(l.n2.nl.AddrDel(l.n2.dev("eth0"), other))
	if err := a.Start(t.Context(), 1, true); err != nil {
		t.Fatal(err)
	}
	if err := a.Monitor(t.Context()); err != nil {
		t.Error(err)
	}
	if d := cmp.Diff([]string{"fd00:60::200/64 deprecated"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
}

// TestIPv6Disabled checks that Start and Monitor return the same clear error for an interface on which IPv6 is
// disabled.
func TestIPv6Disabled(t *testing.T) {
	l := newLab6(t)
	a := l.n1.newAddress6(Options{})
	mustStart(t, a)
	l.n1.sysctl("ipv6/conf/eth0/disable_ipv6", "1") // The kernel removes all IPv6 addresses.
	want := "IPv6 is disabled on eth0: enable it with: sysctl -w net.ipv6.conf.eth0.disable_ipv6=0"
	wantErr(t, a.Monitor(t.Context()), want)
	mustStop(t, a)
	wantErr(t, a.Start(t.Context(), 1, false), want)
	l.n1.sysctl("ipv6/conf/eth0/disable_ipv6", "0")
	mustStart(t, a)
}

// TestAdoptExisting6 checks that an existing IPv6 address is added again if its prefix length differs and is
// otherwise adopted, and that a /128 address is served and removed like any other.
func TestAdoptExisting6(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	serveName6(l.n1, "n1")
	l.n1.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	var log logBuffer
	a := l.n1.newAddress6(Options{Prefix: netip.PrefixFrom(vip6, 128), Logger: log.logger()})
	mustStart(t, a)
	if d := cmp.Diff([]string{"fd00:60::200/128 deprecated"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
	if !strings.Contains(log.String(), "different prefix length") {
		t.Errorf("log:\n%s", log.String())
	}
	wait.Until(t, 5*time.Second, "an answer", func() bool { return queryName6(l.client) == "n1" })
	l.n1.must(a.Start(t.Context(), 1, true))
	mustStop(t, a)
	if got := l.n1.addrs6("eth0"); len(got) != 0 {
		t.Errorf("remaining addresses = %q, want none", got)
	}
}

// TestNoRouteIsLeft6 checks that a virtual IP uses the subnet route that a network manager maintains, and
// leaves no route of its own behind.
func TestNoRouteIsLeft6(t *testing.T) {
	l := newLab(t)
	l.client.addAddr6("eth0", "fd00:60::9/64", unix.IFA_F_NODAD)
	l.n1.addAddr6("eth0", "fd00:60::11/64", unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)
	subnet, err := netlink.ParseIPNet("fd00:60::/64")
	l.n1.must(err)
	route := &netlink.Route{LinkIndex: l.n1.dev("eth0").Attrs().Index, Dst: subnet, Priority: 100}
	l.n1.must(l.n1.nl.RouteAdd(route))

	a := l.n1.newAddress(Options{Prefix: netip.PrefixFrom(vip6, 64)})
	mustStart(t, a)
	serveName6(l.n1, "n1")
	wait.Until(t, 5*time.Second, "the service", func() bool { return queryName6(l.client) == "n1" })
	mustStop(t, a)
	left, err := l.n1.nl.RouteListFiltered(netlink.FAMILY_V6, route, netlink.RT_FILTER_DST)
	if err != nil || len(left) != 1 || left[0].Priority != 100 {
		t.Errorf("routes after Stop = %v, %v; want only the existing route with priority 100", left, err)
	}
}
