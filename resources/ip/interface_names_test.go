//go:build integration

package ip

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

// rename renames an interface, as udev does. The kernel requires the interface to be down for that.
func (r *testNode) rename(from, to string) {
	r.t.Helper()
	r.down(from)
	r.must(r.nl.LinkSetName(r.dev(from), to))
	r.up(to)
}

// TestAlternativeName checks that an address can be started, monitored, adopted and stopped through an
// alternative name of its interface.
func TestAlternativeName(t *testing.T) {
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		l := newLab(t)
		l.n1.must(l.n1.nl.LinkAddAltName(l.n1.dev("eth0"), "svc0"))
		opt := Options{ProbeWait: -1, Interface: "svc0", Prefix: netip.MustParsePrefix(p), DAD: DADOff}
		a := l.n1.newAddress(opt)
		for range 2 {
			mustStart(t, a)
			if err := a.Monitor(t.Context()); err != nil {
				t.Error(err)
			}
			mustStop(t, a)
			if got := l.n1.addrs("eth0"); slices.ContainsFunc(got,
				func(s string) bool { return netip.MustParsePrefix(p).Addr().String() == s[:len(p)-3] }) {
				t.Errorf("the VIP was not removed; addresses: %q", got)
			}
		}
		// A restarted daemon adopts the address.
		mustStart(t, a)
		next := l.n1.newAddress(opt)
		if err := next.Start(t.Context(), 2, true); err != nil {
			t.Error(err)
		}
		mustStop(t, next)
		mustStop(t, a)
	}
}

// TestRenamed checks that after the interface is renamed, Monitor fails and Stop still removes the address.
func TestRenamed(t *testing.T) {
	for _, p := range []string{"192.168.60.200/24", "fd00:60::200/64"} {
		l := newLab(t)
		a := l.n1.newAddress(Options{ProbeWait: -1, Prefix: netip.MustParsePrefix(p), DAD: DADOff})
		mustStart(t, a)
		l.n1.rename("eth0", "lan0")
		wantErr(t, a.Monitor(t.Context()), "eth0 does not exist on this node")
		mustStop(t, a)
		addrs, err := l.n1.nl.AddrList(l.n1.dev("lan0"), netlink.FAMILY_ALL)
		l.n1.must(err)
		for _, x := range addrs {
			if x.IP.String() == netip.MustParsePrefix(p).Addr().String() {
				t.Errorf("the VIP was not removed: %v", x)
			}
		}
	}
}

// TestMistypedInterface checks a configuration that names a nonexistent interface for an address that the
// machine has always had. Start must fail because of the interface, and Stop must leave the address in place.
func TestMistypedInterface(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{ProbeWait: -1, Interface: "eno1"})
	wantErr(t, a.Start(t.Context(), 1, false), "eno1 does not exist on this node")
	mustStop(t, a)
	if got := l.n1.addrs("eth0"); !slices.Contains(got, "192.168.60.200/24 eth0") {
		t.Errorf("Stop removed the node's own address; remaining addresses: %q", got)
	}
}

// TestExamine checks that Examine reports the same problems as Start, and accepts an address that picket has
// already started.
func TestExamine(t *testing.T) {
	l := newLab(t)
	l.n1.plug(l.sw, "eth1", "p1b")
	check := func(opt Options, want string, sure bool) {
		t.Helper()
		opt.ProbeWait = -1
		o := l.n1.newAddress(opt).Examine(t.Context())
		if (o == nil) != (want == "") || o != nil && (!strings.Contains(o.Text, want) || o.Sure != sure) {
			t.Errorf("%+v, want %q", o, want)
		}
	}
	check(Options{}, "", false)
	check(Options{Interface: "eno1"}, "eno1 does not exist on this node: correct 'interface'", true)
	a := l.n1.newAddress(Options{ProbeWait: -1})
	mustStart(t, a)
	check(Options{}, "", false)
	check(Options{Interface: "eth1"}, "", false) // picket added the address and is about to move it to another interface.
	mustStop(t, a)
	l.n1.addAddr("eth0", "192.168.60.200/24", "")
	check(Options{Interface: "eth1"}, "is on interface eth0 of this node but is configured for eth1", true)
	l.n1.down("eth1")
	check(Options{Interface: "eth1"}, "eth1 is down", false)
}
