//go:build integration

package ip

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

// rename gives an interface another name, as udev does; the kernel wants it down for that.
func (r *testNode) rename(from, to string) {
	r.t.Helper()
	r.down(from)
	r.must(r.nl.LinkSetName(r.dev(from), to))
	r.up(to)
}

// An interface has one name of its own and any number of others: the address is set, watched and removed by each.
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
				t.Errorf("left behind: %q", got)
			}
		}
		// Another life of the daemon finds it there.
		mustStart(t, a)
		next := l.n1.newAddress(opt)
		if err := next.Start(t.Context(), 2, true); err != nil {
			t.Error(err)
		}
		mustStop(t, next)
		mustStop(t, a)
	}
}

// An interface that gets another name while the address is on it: the monitor says so, and the stop finds the address
// all the same.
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
				t.Errorf("left behind: %v", x)
			}
		}
	}
}

// The cluster file names an interface that is not there, for an address that this machine has always had: the start
// fails for the interface, and the stop leaves the machine's address alone.
func TestMistypedInterface(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "192.168.60.200/24", "")
	a := l.n1.newAddress(Options{ProbeWait: -1, Interface: "eno1"})
	wantErr(t, a.Start(t.Context(), 1, false), "eno1 does not exist on this node")
	mustStop(t, a)
	if got := l.n1.addrs("eth0"); !slices.Contains(got, "192.168.60.200/24 eth0") {
		t.Errorf("the machine's own address is gone: %q", got)
	}
}

// What a look beforehand says is what the start says; an address that is where it belongs is fine.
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
	check(Options{Interface: "eth1"}, "", false) // it is about to change its interface, by picket's own doing
	mustStop(t, a)
	l.n1.addAddr("eth0", "192.168.60.200/24", "")
	check(Options{Interface: "eth1"}, "is on interface eth0 of this node but is configured for eth1", true)
	l.n1.down("eth1")
	check(Options{Interface: "eth1"}, "eth1 is down", false)
}
