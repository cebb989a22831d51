//go:build integration

package ip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/kind"
)

const ownAddr = "192.168.60.11/24"

// watchLinks calls NotifyNetworkChange on kernel events for the named interfaces, as the daemon does.
func (r *testNode) watchLinks(names ...string) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // It is never unlocked, so the thread exits with this goroutine.
		err := netns.Set(r.ns)
		if err == nil {
			err = linkmon.Run(ctx, linkmon.Options{
				Interfaces: names,
				Logger:     slog.New(slog.DiscardHandler),
				OnEvent:    func(linkmon.Event) {},
				OnTouch:    NotifyNetworkChange,
			})
		}
		done <- err
	}()
	r.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	})
}

func (r *testNode) removeAddr(name, cidr string) {
	r.t.Helper()
	a, err := netlink.ParseAddr(cidr)
	r.must(err)
	r.must(r.nl.AddrDel(r.dev(name), a))
}

// removeAddrIfPresent is like removeAddr, but tolerates a missing address, which picket may be adding again at
// that moment.
func (r *testNode) removeAddrIfPresent(name, cidr string) {
	r.t.Helper()
	a, err := netlink.ParseAddr(cidr)
	r.must(err)
	if err := r.nl.AddrDel(r.dev(name), a); !errors.Is(err, unix.EADDRNOTAVAIL) {
		r.must(err)
	}
}

func (r *testNode) hasAddr(name, addr string) bool {
	return slices.ContainsFunc(r.addrs(name), func(s string) bool { return strings.HasPrefix(s, addr+" ") })
}

// sourceAddr returns the source address of a datagram that r sends to the client's address to.
func sourceAddr(r, client *testNode, to string) string {
	r.t.Helper()
	var far net.PacketConn
	client.runInside(func() (err error) { far, err = net.ListenPacket("udp4", to+":0"); return err })
	defer far.Close()
	send := func() error {
		near, err := net.Dial("udp4", far.LocalAddr().String())
		if err == nil {
			defer near.Close()
			_, err = near.Write([]byte("hello"))
		}
		return err
	}
	buf, last := make([]byte, 8), error(nil)
	for range 10 { // The route may be missing for a moment, and a datagram may be lost while it is new.
		r.runInside(func() error { last = send(); return nil })
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		if _, from, err := far.ReadFrom(buf); last == nil && err == nil {
			return from.(*net.UDPAddr).IP.String()
		}
	}
	return fmt.Sprint("nowhere: ", last)
}

// serveTCP makes a node accept connections on TCP port 7008.
func serveTCP(r *testNode) {
	var ln net.Listener
	r.runInside(func() (err error) { ln, err = net.Listen("tcp4", "0.0.0.0:7008"); return err })
	done := make(chan struct{})
	r.t.Cleanup(func() { ln.Close(); <-done })
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
}

// canConnect reports whether client can connect to serveTCP at addr.
func canConnect(client *testNode, addr string) (yes bool) {
	client.runInside(func() error {
		c, err := net.DialTimeout("tcp4", addr+":7008", 3*time.Second)
		if yes = err == nil; yes {
			c.Close()
		}
		return nil
	})
	return yes
}

// TestRestore checks that an address that another program removes is restored and reported to OnRestored, and
// that it is not restored after a stop.
func TestRestore(t *testing.T) {
	for _, c := range []struct{ name, prefix string }{{"IPv4", "192.168.60.200/24"}, {"IPv6", "fd00:60::200/64"}} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			restored := make(chan kind.Restored, 20)
			a := l.n1.newAddress(Options{Prefix: netip.MustParsePrefix(c.prefix), OnRestored: func(b kind.Restored) { restored <- b }})
			l.n1.watchLinks("eth0")
			mustStart(t, a)
			hasAddress := func() bool {
				list, err := l.n1.nl.AddrList(l.n1.dev("eth0"), netlink.FAMILY_ALL)
				l.n1.must(err)
				return slices.ContainsFunc(list, func(x netlink.Addr) bool { return x.IPNet.String() == c.prefix })
			}
			for n := 1; n <= 2; n++ {
				l.n1.removeAddr("eth0", c.prefix)
				if b := <-restored; b.Times != n || b.Interface != "eth0" || !hasAddress() {
					t.Fatalf("%+v, there: %v", b, hasAddress())
				}
			}
			if err := a.Monitor(t.Context()); err != nil {
				t.Error(err)
			}
			mustStop(t, a)
			NotifyNetworkChange()
			l.n1.addAddr("eth0", ownAddr, "") // This change is certain to produce an event.
			pause(50 * time.Millisecond)
			if hasAddress() {
				t.Error("the VIP was restored after Stop")
			}
			wantErr(t, a.Monitor(t.Context()), c.prefix+" is no longer on eth0")
		})
	}
}

// TestNoRestoreWhileUnmanaged checks that a removed address is not restored while MayRepair returns false.
func TestNoRestoreWhileUnmanaged(t *testing.T) {
	l := newLab(t)
	var may atomic.Bool
	a := l.n1.newAddress(Options{ProbeWait: -1, MayRepair: may.Load})
	mustStart(t, a)
	l.n1.removeAddr("eth0", "192.168.60.200/24")
	wantErr(t, a.Monitor(t.Context()), "192.168.60.200/24 is no longer on eth0")
	if l.n1.hasAddr("eth0", "192.168.60.200/24") {
		t.Error("the VIP was restored while the resource was unmanaged")
	}
	may.Store(true)
	if err := a.Monitor(t.Context()); err != nil || !l.n1.hasAddr("eth0", "192.168.60.200/24") {
		t.Errorf("afterwards: %v", err)
	}
	mustStop(t, a)
}

// TestMonitorRestores checks that without a kernel event, the next health check restores the address and
// announces it again.
func TestMonitorRestores(t *testing.T) {
	l := newLab(t)
	o := l.client.observeARP("eth0")
	a := l.n1.newAddress(Options{ProbeWait: -1, Refresh: -1})
	mustStart(t, a)
	sent := func() int { return len(o.packetsFrom(l.n1.mac("eth0"))) }
	wait.Until(t, 5*time.Second, "the announcements of the start", func() bool { return sent() == 2*burstCount })
	l.n1.removeAddr("eth0", "192.168.60.200/24")
	if err := a.Monitor(t.Context()); err != nil || !l.n1.hasAddr("eth0", "192.168.60.200/24") {
		t.Fatalf("%v: %q", err, l.n1.addrs("eth0"))
	}
	wait.Until(t, 5*time.Second, "new announcements", func() bool { return sent() == 4*burstCount })
	mustStop(t, a)
}

// TestFlush checks that "ip address flush", which repeats until it finds no address, counts as a single
// removal.
func TestFlush(t *testing.T) {
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skipf("needs ip(8): %v", err)
	}
	l := newLab(t)
	var restored atomic.Int64
	a := l.n1.newAddress(Options{DAD: DADOff, OnRestored: func(kind.Restored) { restored.Add(1) }})
	l.n1.watchLinks("eth0")
	mustStart(t, a)
	l.n1.runInside(func() error {
		return exec.Command("ip", "address", "flush", "dev", "eth0").Run()
	})
	wait.Until(t, 5*time.Second, "the address", func() bool { return restored.Load() > 0 && l.n1.hasAddr("eth0", "192.168.60.200/24") })
	if n := restored.Load(); n > 2 { // A busy machine may need a second round.
		t.Errorf("the VIP was restored %d times, want at most 2", n)
	}
	mustStop(t, a)
}

// TestRestoreLimit checks that Monitor fails once the address has been removed more than maxRepairs times.
func TestRestoreLimit(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	mustStart(t, a)
	for range maxRepairs {
		l.n1.removeAddr("eth0", "192.168.60.200/24")
		if err := a.Monitor(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	l.n1.removeAddr("eth0", "192.168.60.200/24")
	wantErr(t, a.Monitor(t.Context()), "192.168.60.200/24 is no longer on eth0: another program removed it more than 10 times within 10m, so picket has stopped restoring it")
	mustStop(t, a)
}

// TestNoRestoreAfterConflict checks that a removed address is not restored if another machine has taken it.
func TestNoRestoreAfterConflict(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{})
	mustStart(t, a)
	l.n1.removeAddr("eth0", "192.168.60.200/24")
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	wantErr(t, a.Monitor(wait.Context(t, time.Minute)), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestInterfaceReturns checks that the address is restored on an interface that vanishes and returns, as when
// its driver is reloaded.
func TestInterfaceReturns(t *testing.T) {
	l := newLab(t)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	l.n1.watchLinks("eth0")
	mustStart(t, a)
	l.n1.must(l.n1.nl.LinkDel(l.n1.dev("eth0")))
	wantErr(t, a.Monitor(t.Context()), "eth0 does not exist on this node")
	l.n1.plug(l.sw, "eth0", "p1")
	wait.Until(t, 5*time.Second, "the address on the new interface", func() bool { return l.n1.hasAddr("eth0", "192.168.60.200/24") })
	wait.Until(t, 5*time.Second, "a good monitor", func() bool { return a.Monitor(t.Context()) == nil })
	mustStop(t, a)
	if got := l.n1.addrs("eth0"); len(got) != 0 {
		t.Errorf("addresses after Stop = %q, want none", got)
	}
}

// TestSourceAddress checks that the node's outgoing traffic uses its own address, in whichever order addresses
// are removed and added again.
func TestSourceAddress(t *testing.T) {
	for _, c := range []struct{ name, own, service string }{
		{"as the network", ownAddr, "192.168.60.200/24"},
		{"a host address", ownAddr, "192.168.60.200/32"},
		{"in a larger network", "192.168.0.11/16", "192.168.60.200/24"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			own, _, _ := strings.Cut(c.own, "/")
			l.n1.addAddr("eth0", c.own, "")
			l.n1.addAddr("eth0", "192.168.60.21/32", "") // a virtual IP of another program
			a := l.n1.newAddress(Options{ProbeWait: -1, Prefix: netip.MustParsePrefix(c.service)})
			l.n1.watchLinks("eth0")
			mustStart(t, a)
			check := func(when string) {
				t.Helper()
				wait.Until(t, 5*time.Second, when, func() bool { return sourceAddr(l.n1, l.client, "192.168.60.9") == own })
				serves := func() bool { return l.n1.hasAddr("eth0", c.service) && canConnect(l.client, "192.168.60.200") }
				wait.Until(t, 5*time.Second, when+", the service", serves)
			}
			serveTCP(l.n1)
			check("at first")
			l.n1.removeAddr("eth0", c.own) // Remove only the node's own address, as systemd-networkd does on a carrier change.
			l.n1.addAddr("eth0", c.own, "")
			check("after its own was set again")
			l.n1.removeAddr("eth0", c.own) // Remove both addresses, as ifdown does.
			l.n1.removeAddrIfPresent("eth0", c.service)
			wait.Until(t, 5*time.Second, "the service address", func() bool { return l.n1.hasAddr("eth0", c.service) })
			l.n1.addAddr("eth0", c.own, "")
			check("after all were flushed")
			mustStop(t, a)
			if l.n1.hasAddr("eth0", c.service) || !l.n1.hasAddr("eth0", c.own) {
				t.Errorf("addresses after Stop = %q, want the node's own address without the VIP", l.n1.addrs("eth0"))
			}
		})
	}
}

// TestSourceAddressWithSecondInterface checks that the node's outgoing traffic uses its own address when the
// virtual IP is on a second interface on the same segment.
func TestSourceAddressWithSecondInterface(t *testing.T) {
	l := newLab(t)
	l.n1.plug(l.sw, "eth1", "p1b")
	waitForForwarding(t, l.sw, "p1b")
	l.n1.addAddr("eth0", ownAddr, "")
	a := l.n1.newAddress(Options{Interface: "eth1"})
	mustStart(t, a)
	serveTCP(l.n1)
	l.n1.removeAddr("eth0", ownAddr)
	wait.Until(t, 5*time.Second, "a connection by the way that is left", func() bool { return canConnect(l.client, "192.168.60.200") })
	l.n1.addAddr("eth0", ownAddr, "")
	if got := sourceAddr(l.n1, l.client, "192.168.60.9"); got != "192.168.60.11" {
		t.Errorf("from %s", got)
	}
	wait.Until(t, 5*time.Second, "a connection", func() bool { return canConnect(l.client, "192.168.60.200") })
	mustStop(t, a)
}

// TestNoOwnAddress checks that two virtual IPs on an interface without an address of the node's own stay in
// order and are reachable, and that an own address that is added later ends up first.
func TestNoOwnAddress(t *testing.T) {
	l := newLab(t)
	first := l.n1.newAddress(Options{ProbeWait: -1})
	second := l.n1.newAddress(Options{ProbeWait: -1, Prefix: netip.MustParsePrefix("192.168.60.201/24")})
	l.n1.watchLinks("eth0")
	mustStart(t, first)
	mustStart(t, second)
	serveName(l.n1, "n1")
	wait.Until(t, 5*time.Second, "an answer", func() bool { return queryName(l.client) == "n1" })
	NotifyNetworkChange()
	pause(20 * time.Millisecond)
	if got := l.n1.addrs("eth0"); !slices.Equal(got, []string{"192.168.60.200/24 eth0:picket", "192.168.60.201/24 eth0:picket"}) {
		t.Errorf("%q", got)
	}
	l.n1.addAddr("eth0", ownAddr, "")
	wait.Until(t, 5*time.Second, "the node's own in front", func() bool { return l.n1.addrs("eth0")[0] == ownAddr+" eth0" })
	if got := sourceAddr(l.n1, l.client, "192.168.60.9"); got != "192.168.60.11" {
		t.Errorf("from %s", got)
	}
}

// TestProbeIgnoresOwnReply checks that a reply from this machine's other interface (arp_ignore 0) is not a
// conflict.
func TestProbeIgnoresOwnReply(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.n1.plug(l.sw, "eth1", "p1b")
	l.n1.addAddr("eth1", "192.168.60.200/24", "")
	waitForForwarding(t, l.sw, "p1b")
	a := l.n1.newAddress(Options{})
	probe := func(wait time.Duration) error {
		link, err := a.linkForStart()
		l.n1.must(err)
		v, err := newAnnouncer(a, link)
		l.n1.must(err)
		defer v.close()
		return v.probeForConflict(t.Context(), wait)
	}
	o := l.client.observeARP("eth0")
	if err := probe(2 * time.Second); err != nil {
		t.Error(err)
	}
	if len(o.packetsFrom(l.n1.mac("eth0"))) == 0 {
		t.Error("no ARP probe was sent")
	}
	l.n2.addAddr("eth0", "192.168.60.200/24", "")
	wantErr(t, probe(time.Minute), "192.168.60.200 is already in use by "+l.n2.mac("eth0").String()+" on eth0")
}

// TestLateAnnouncement checks that a late announcement from a node that has released the address is not a
// conflict, because that node does not reply to the next probe.
func TestLateAnnouncement(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		l := newLab(t)
		o, o6 := l.client.observeARP("eth0"), l.client.observeNDP("eth0", l.n1.mac("eth0"))
		opt := Options{Prefix: netip.MustParsePrefix(p), ProbeWait: 500 * time.Millisecond}
		a, former := l.n1.newAddress(opt), l.n2.newAddress(opt)
		link, err := former.linkForStart()
		l.n2.must(err)
		v, err := newAnnouncer(former, link)
		l.n2.must(err)
		res := make(chan error)
		go func() { res <- a.Start(t.Context(), 1, false) }()
		asked := func() bool { return len(o.packetsFrom(l.n1.mac("eth0")))+len(o6.messages(135)) > 0 }
		wait.Until(t, 5*time.Second, "the probe", asked)
		l.n2.must(v.announce())
		if err := <-res; err != nil {
			t.Error(err)
		}
		v.close()
	}
}
