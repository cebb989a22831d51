//go:build integration

package ip

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/integration/wait"
)

// inheritedLifetime exceeds the lifetime of startExpiring, so that an extension shows without any waiting.
const inheritedLifetime = 10 * time.Hour

// inherit returns the address as a restarted daemon on n1 has it.
func inherit(l *lab, grants *fakeLease, o Options) *Address {
	o = grants.options(o)
	o.Lifetime = inheritedLifetime
	a := l.n1.newAddress(o)
	a.Inherit()
	return a
}

// extendInherited returns once an inherited address has handled a lease grant, which it has when it accepts the next.
func extendInherited(t *testing.T, a *Address) {
	t.Helper()
	for range 2 {
		a.Extend()
		wait.Until(t, time.Minute, "the grant is accepted", func() bool { return len(a.inheritance.Load().extendNow) == 0 })
	}
}

// remainingLifetime returns 0 if n1 does not have the address.
func remainingLifetime(l *lab, a *Address) time.Duration {
	list, err := l.n1.nl.AddrList(l.n1.dev("eth0"), netlink.FAMILY_ALL)
	l.n1.must(err)
	for _, f := range list {
		if f.IPNet.String() == a.opt.Prefix.String() {
			return time.Duration(f.ValidLft) * time.Second
		}
	}
	return 0
}

// TestInheritedAddressIsExtended checks that a grant, and nothing else, extends an address that has not been adopted yet.
func TestInheritedAddressIsExtended(t *testing.T) {
	for _, prefix := range []string{vipPrefix, "fd00:60::200/64"} {
		l, grants, o := newLab(t), &fakeLease{}, Options{Prefix: netip.MustParsePrefix(prefix), DAD: DADOff}
		l.n1.must(startExpiring(t, l, o).Close())
		a := inherit(l, grants, o)
		if extendInherited(t, a); remainingLifetime(l, a) > time.Hour {
			t.Errorf("%s was extended without a grant", prefix)
		}
		grants.grant()
		if extendInherited(t, a); remainingLifetime(l, a) <= time.Hour {
			t.Errorf("%s was not extended", prefix)
		}
		a.Extend()
		l.n1.must(a.Stop(t.Context()))
		if a.inheritance.Load() != nil || remainingLifetime(l, a) != 0 {
			t.Errorf("%s is still present or being extended after its stop", prefix)
		}
	}
}

// TestInheritanceClaimsNothing checks that only a start adds an address, or gives a lifetime to a permanent one.
func TestInheritanceClaimsNothing(t *testing.T) {
	for _, permanent := range []bool{false, true} {
		l, grants := newLab(t), &fakeLease{}
		if grants.grant(); permanent {
			l.n1.addAddr("eth0", vipPrefix, "")
		}
		a := inherit(l, grants, Options{})
		before := remainingLifetime(l, a)
		if extendInherited(t, a); remainingLifetime(l, a) != before {
			t.Errorf("the lifetime changed from %v to %v", before, remainingLifetime(l, a))
		}
	}
}

// TestRemovalOutlivesTheProcess checks that restarts in maintenance mode restore an expired address but not a removed one.
func TestRemovalOutlivesTheProcess(t *testing.T) {
	l, grants := newLab(t), &fakeLease{}
	grants.grant()
	var managed atomic.Bool
	o := Options{RunDir: t.TempDir(), MayRepair: managed.Load}
	a := startExpiring(t, l, o)
	remove := func() {
		l.n1.removeAddr("eth0", vipPrefix)
		wantUnhealthy(t, a, "is no longer on eth0")
	}
	expire := func() {
		l.n1.must(a.Close())
		l.n1.removeAddr("eth0", vipPrefix)
	}
	restart := func(when string, want bool) {
		t.Helper()
		l.n1.must(a.Close())
		a = inherit(l, grants, o)
		extendInherited(t, a)
		l.n1.must(a.Start(t.Context(), 1, true))
		a.Extend()
		if settle(t, a); l.n1.hasAddr("eth0", vipPrefix) != want {
			t.Fatalf("%s: present = %t, want %t", when, !want, want)
		}
	}
	expire()
	restart("after expiry", true)
	remove()
	restart("after a removal", false)
	restart("at the second restart", false)
	wantNoAnnouncement(t, l, a)

	l.n1.addAddr("eth0", vipPrefix, "")
	a.Extend()
	settle(t, a)
	expire()
	restart("after the operator has added it and it has expired", true)

	l.n1.must(a.Close())
	a = inherit(l, grants, o)
	extendInherited(t, a)
	grants.expire()
	extendInherited(t, a) // No extension is in progress after this.
	l.n1.removeAddr("eth0", vipPrefix)
	NotifyNetworkChange()
	wait.Until(t, time.Minute, "the removal is noticed", a.mustStayRemoved)
	grants.grant()
	restart("after a removal before the adoption", false)

	managed.Store(true)
	restart("once the group is managed", true)
}
