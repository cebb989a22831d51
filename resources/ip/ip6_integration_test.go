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

// newLab6 is the lab with IPv6 addresses: the nodes have .11 and .12, the client .9 of fd00:60::/64.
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

// addrs6 lists where the service address is on an interface, with what the kernel says of it.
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

// sysctl sets a value of the node's network.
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

// ndpMessage is one neighbour discovery message as an observer read it off the wire, byte by byte.
type ndpMessage struct {
	at                          time.Time
	ethTo, ethFrom              net.HardwareAddr
	from, to, target            netip.Addr
	icmpType, hopLimit          byte
	router, solicited, override bool // flags of an advertisement: R, S, O
	option                      byte // type of the only option, 0 where there is none
	hw                          net.HardwareAddr
	checksumOK                  bool // the checksum is right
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

// checksum is RFC 8200 8.1 over the addresses and the message; 0 when it is right.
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

// observeNDP reads what reaches a node's interface from one hardware address about the service address.
func (r *testNode) observeNDP(name string, from net.HardwareAddr) *ndpObserver {
	r.t.Helper()
	o := &ndpObserver{}
	var conn *packet.Conn
	r.runInside(func() (err error) {
		l := r.dev(name).Attrs()
		conn, err = packet.Listen(&net.Interface{Index: l.Index, Name: name, HardwareAddr: l.HardwareAddr}, packet.Raw, unix.ETH_P_IPV6, nil)
		if err == nil {
			err = conn.SetPromiscuous(true) // solicited-node groups are not this host's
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

// messages returns the messages of one kind: 135 solicitations, 136 advertisements to all nodes.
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

// serveName6 answers datagrams to the service address, whether the node has it already or not. It is bound
// to that address: from a socket bound to none the answers would come from the node's own.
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

// queryName6 sends one datagram to the service address and returns who answers within 300 ms.
func queryName6(r *testNode) string { return queryName6Within(r, 300*time.Millisecond) }

// queryName6Within is like ask6, with another timeout.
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

// TestFailover6 moves an IPv6 address between two nodes: the client's neighbour cache must follow at
// once without the client sending anything, and the address must be served at once.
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
					t.Fatalf("after the stop %s has %q", names[from], got)
				}
				mustStart(t, to)
				began := time.Now()
				if d := cmp.Diff([]string{"fd00:60::200/64 deprecated"}, nodes[to].addrs6("eth0")); d != "" {
					t.Error(d)
				}
				wait.Until(t, 5*time.Second, "the new neighbour", func() bool { return bytes.Equal(cachedMAC6(l.client), nodes[to].mac("eth0")) })
				t.Logf("the client's neighbour moved to %s %v after the start returned", names[to], time.Since(began))
				if d := time.Since(began); tier.Slow && d > 500*time.Millisecond {
					t.Errorf("the burst did not move it: %v", d)
				}
				if got := queryName6Within(l.client, time.Minute); got != names[to] {
					t.Fatalf("%q answers, not %s", got, names[to])
				}
				if err := to.Monitor(t.Context()); err != nil {
					t.Fatal(err)
				}
				from, to = to, from
			}
		})
	}
}

// TestStartWaitsForLocalRoute: the first packet that a client sends after the start returned is answered, however
// slow the kernel is in making the address's route. (Without the wait, one start in three returned before.)
func TestStartWaitsForLocalRoute(t *testing.T) {
	l := newLab6(t)
	serveName6(l.n1, "n1")
	a := l.n1.newAddress6(Options{DAD: DADOff})
	for i := range 100 {
		mustStart(t, a)
		if !a.ns.hasLocalRoute(l.n1.link(a), vip6) {
			t.Fatalf("start %d returned before the address was served", i)
		}
		mustStop(t, a)
		if a.ns.hasLocalRoute(l.n1.link(a), vip6) {
			t.Fatalf("stop %d left a route", i)
		}
	}
	mustStart(t, a)
	if got := queryName6Within(l.client, time.Minute); got != "n1" {
		t.Errorf("%q answers", got)
	}
}

// link is the resource's interface as the node has it.
func (r *testNode) link(a *Address) link {
	r.t.Helper()
	l, err := a.ns.link("eth0", 0)
	r.must(err)
	return l
}

// TestConflict6: the holder of the address is named by its MAC under either policy, nothing is left
// behind, and what was sent claimed nothing.
func TestConflict6(t *testing.T) {
	t.Parallel()
	for _, policy := range []DAD{DADProbe, DADKernel} {
		t.Run(string(policy), func(t *testing.T) {
			l := newLab6(t)
			l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
			o := l.client.observeNDP("eth0", l.n1.mac("eth0"))
			a := l.n1.newAddress6(Options{DAD: policy, ProbeWait: time.Hour}) // The answer must end the wait.
			ctx := wait.Context(t, time.Minute)
			wantErr(t, a.Start(ctx, 1, false), "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
			if ctx.Err() != nil {
				t.Error("the answer did not end the wait")
			}
			if got := l.n1.addrs6("eth0"); len(got) != 0 {
				t.Fatalf("left behind: %q", got)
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

// TestDADOff: without a question a duplicate goes unseen; that is what `off` means.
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

// TestKernelDAD: the start returns when the kernel has asked, not before, and gives up with its time.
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
		t.Errorf("a start that is cut short: %v", err)
	}
	if got := l.n1.addrs6("eth0"); len(got) != 0 {
		t.Errorf("left behind: %q", got)
	}
	began := time.Now()
	mustStart(t, a)
	t.Logf("the kernel's detection took %v", time.Since(began))
	if d := cmp.Diff([]string{"fd00:60::200/64 deprecated"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
	if got := queryName6Within(l.client, time.Minute); got != "n1" {
		t.Errorf("%q answers", got)
	}
}

// TestProbeRetransmits: whoever did not hear the first question answers the next one.
func TestProbeRetransmits(t *testing.T) {
	t.Parallel()
	l := newLab6(t)
	o, o6 := l.client.observeARP("eth0"), l.client.observeNDP("eth0", l.n1.mac("eth0"))
	a, a6 := l.n1.newAddress(Options{ProbeWait: 5 * time.Second}), l.n1.newAddress6(Options{ProbeWait: 5 * time.Second})
	res, res6 := make(chan error), make(chan error)
	go func() { res <- a.Start(t.Context(), 1, false) }()
	go func() { res6 <- a6.Start(t.Context(), 1, false) }()
	wait.Until(t, 5*time.Second, "the probes", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) > 0 && len(o6.messages(135)) > 0 })
	l.n2.addAddr("eth0", "192.168.60.200/24", "") // neither says anything by itself
	l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	wantErr(t, <-res, "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
	wantErr(t, <-res6, "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestProbeRace: another host that asks for the address at the same time is a conflict too; its
// question goes to a group that this host hears only because the probe joined it. A host that has not asked yet when
// it hears this one's question gives way. The kernel asks after a random part of router_solicitation_delay seconds.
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
			l.n1.runInside(func() error { // a veth hears every group: whether the card was told of this one is asked for
				b, err := os.ReadFile("/proc/thread-self/net/dev_mcast")
				if !strings.Contains(string(b), "3333ff000200") {
					t.Errorf("the solicited-node group was not joined:\n%s", b)
				}
				return err
			})
			l.n2.addAddr6("eth0", "fd00:60::200/64", 0) // the kernel of n2 asks
			if c.taken {
				wantErr(t, <-res, "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
				return
			}
			if err := <-res; err != nil {
				t.Error(err)
			}
			if d := cmp.Diff([]string{"fd00:60::200/64 tentative dadfailed"}, l.n2.addrs6("eth0")); d != "" {
				t.Errorf("the other host goes on with it: %s", d)
			}
		})
	}
}

// TestAnnouncements6 looks at every byte on the wire that matters: the probe of RFC 4862 5.4.2, the
// unsolicited advertisements of RFC 4861 7.2.6, a burst, refreshes, nothing after the stop.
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
	if d := list[2].at.Sub(list[0].at); tier.Slow && (d < 150*time.Millisecond || d > 600*time.Millisecond) {
		t.Errorf("the burst took %v, not about 200 ms", d)
	}
	l.n1.sysctl("ipv6/conf/eth0/forwarding", "1")
	wait.Until(t, 5*time.Second, "an announcement as a router", func() bool { n := o.messages(136); return n[len(n)-1].router })
	mustStop(t, a)
	n := len(o.messages(136))
	a.Announce() // not started: nothing
	pause(400 * time.Millisecond)
	if got := len(o.messages(136)); got != n {
		t.Errorf("%d messages after the stop", got-n)
	}
}

// TestSource: what the node sends by itself comes from its own address unless the configuration says
// otherwise (RFC 6724 5, rule 3).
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
		t.Errorf("the node speaks from %s", got)
	}
	mustStop(t, a)
	b := l.n1.newAddress6(Options{DAD: DADOff, Source: true})
	mustStart(t, b)
	if got := from(l.n1); got != "fd00:60::200" { // the longest match wins now (rule 8)
		t.Errorf("with source: true the node speaks from %s", got)
	}
	if d := cmp.Diff([]string{"fd00:60::200/64"}, l.n1.addrs6("eth0")); d != "" {
		t.Error(d)
	}
}

// TestDuplicateAtMonitor: an address that the kernel calls a duplicate is on the interface and served
// by nobody: the monitor says so, and a start sets it anew once it is free.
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

// TestIPv6Disabled: an interface without IPv6 is one clear sentence, at the start and at the monitor.
func TestIPv6Disabled(t *testing.T) {
	l := newLab6(t)
	a := l.n1.newAddress6(Options{})
	mustStart(t, a)
	l.n1.sysctl("ipv6/conf/eth0/disable_ipv6", "1") // the kernel drops every address
	want := "IPv6 is disabled on eth0: enable it with: sysctl -w net.ipv6.conf.eth0.disable_ipv6=0"
	wantErr(t, a.Monitor(t.Context()), want)
	mustStop(t, a)
	wantErr(t, a.Start(t.Context(), 1, false), want)
	l.n1.sysctl("ipv6/conf/eth0/disable_ipv6", "0")
	mustStart(t, a)
}

// TestAdoptExisting6: what is there is adopted, and set anew where its prefix length differs; /128 is a length
// as any other, and taking the address away keeps the node's own with its network.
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
		t.Errorf("left behind: %q", got)
	}
}

// Where a network manager keeps the route of the subnet, a service address is served by that, and leaves none behind.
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
		t.Errorf("the routes after the stop: %v, %v", left, err)
	}
}
