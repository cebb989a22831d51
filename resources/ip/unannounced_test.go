//go:build integration

package ip

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// TestAnnounceNoneSendsNothing checks that an address with "announce: none" is added and restored on an Ethernet
// interface without a probe or an announcement.
func TestAnnounceNoneSendsNothing(t *testing.T) {
	l := newLab(t)
	seen := l.client.observeARP("eth0")
	l.n2.addAddr("eth0", "192.168.60.200/32", "") // A probe would find this duplicate.
	a := l.n1.newAddress(Options{Prefix: netip.MustParsePrefix("192.168.60.200/32"), Announce: state.AnnounceNone, Refresh: time.Millisecond})
	mustStart(t, a)
	l.n1.removeAddr("eth0", "192.168.60.200/32")
	if err := a.Monitor(t.Context()); err != nil || !l.n1.hasAddr("eth0", "192.168.60.200/32") {
		t.Errorf("Monitor = %v with the addresses %q, want the address restored", err, l.n1.addrs("eth0"))
	}
	mustStop(t, a)
	if got := seen.packetsFrom(l.n1.mac("eth0")); len(got) > 0 {
		t.Errorf("the node sent %d ARP packets, want none", len(got))
	}
}

// TestAnnounceNoneOnLoopback checks that a host address on lo counts as running between its start and its stop.
func TestAnnounceNoneOnLoopback(t *testing.T) {
	for _, prefix := range []string{"192.0.2.80/32", "2001:db8::80/128"} {
		r := newTestNode(t)
		r.up("lo")
		c := state.IPResource{Prefix: netip.MustParsePrefix(prefix), Interface: "lo", Announce: state.AnnounceNone}
		present := func() (found bool) {
			pause(presenceMaxAge + time.Millisecond)
			r.runInside(func() (err error) {
				found, err = isPresent(t.Context(), state.ResourceConfig{IP: &c}, kind.Node{})
				return err
			})
			return found
		}
		a := r.newAddress(Options{Prefix: c.Prefix, Interface: c.Interface, Announce: c.Announce})
		mustStart(t, a)
		if err := a.Monitor(t.Context()); err != nil || !present() {
			t.Errorf("%s after Start: Monitor = %v, present = %v", prefix, err, present())
		}
		mustStop(t, a)
		if present() {
			t.Errorf("%s is present after Stop", prefix)
		}
	}
}

// TestAnnounceNoneWithForeignSubnet checks the warning about a prefix whose route would hide a subnet behind the router.
func TestAnnounceNoneWithForeignSubnet(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "192.168.60.11/24", "")
	for prefix, want := range map[string]bool{"192.168.60.200/24": false, "192.0.2.80/32": false, "192.0.2.81/24": true} {
		o := l.n1.newAddress(Options{Prefix: netip.MustParsePrefix(prefix), Announce: state.AnnounceNone}).Examine(t.Context())
		if (o != nil) != want || want && (!o.Works || !strings.HasSuffix(o.Text, "write 192.0.2.81/32")) {
			t.Errorf("%s: Examine = %+v, want a warning: %t", prefix, o, want)
		}
	}
}
