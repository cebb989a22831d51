//go:build integration

package ip

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
)

const vipPrefix = "192.168.60.200/24"

// startExpiring starts an address on n1 whose lifetime and lease grant outlast the test.
func startExpiring(t *testing.T, l *lab, o Options) *Address {
	t.Helper()
	grants := &fakeLease{}
	grants.grant()
	o = grants.options(o)
	o.Lifetime = time.Hour
	a := l.n1.newAddress(o)
	mustStart(t, a)
	return a
}

// settle returns once the announcer has served the pending requests to extend and to announce the address.
func settle(t *testing.T, a *Address) {
	t.Helper()
	wait.Until(t, time.Minute, "an idle announcer", func() bool { return len(a.announcer.extendNow)+len(a.announcer.announceNow) == 0 })
	_ = a.checkAndRepairViaAnnouncer(t.Context(), nil)
}

func wantUnhealthy(t *testing.T, a *Address, want string) {
	t.Helper()
	if err := a.Monitor(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("Monitor returned %v, want an error that contains %q", err, want)
	}
}

// wantNoAnnouncement requests announcements of an address on n1, and fails if the client receives one.
func wantNoAnnouncement(t *testing.T, l *lab, a *Address) {
	t.Helper()
	o := l.client.observeARP("eth0")
	a.Announce()
	settle(t, a)
	pause(burstInterval)
	if got := o.packetsFrom(l.n1.mac("eth0")); len(got) > 0 {
		t.Errorf("the node announced an address that it does not have: %v", got)
	}
}

// TestExtensionDoesNotRestore checks that a lease grant does not bring back an address whose repair was refused.
func TestExtensionDoesNotRestore(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		prepare func(*lab, *Address)
		want    string
	}{
		"conflict":  {Options{}, func(l *lab, _ *Address) { l.n2.addAddr("eth0", vipPrefix, "") }, "is already in use"},
		"unmanaged": {Options{MayRepair: func() bool { return false }}, func(*lab, *Address) {}, "is no longer on eth0"},
		"moved": {Options{}, func(l *lab, _ *Address) {
			l.n1.plug(l.sw, "eth1", "p3")
			l.n1.addAddr("eth1", vipPrefix, "")
		}, "eth1"},
		"limit": {Options{}, func(_ *lab, a *Address) {
			for a.removals.allow(time.Now()) {
			}
		}, "has stopped restoring it"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			a := startExpiring(t, l, c.options)
			c.prepare(l, a)
			l.n1.removeAddr("eth0", vipPrefix)
			wantUnhealthy(t, a, c.want)
			a.Extend()
			settle(t, a)
			if l.n1.hasAddr("eth0", vipPrefix) {
				t.Fatal("the extension restored the address")
			}
			wantUnhealthy(t, a, c.want)
		})
	}
}

// TestRemovedAddressReturns checks that a removed address is not announced, that it gets its lifetime again if an
// administrator adds it, and that it is restored once that is allowed.
func TestRemovedAddressReturns(t *testing.T) {
	l := newLab(t)
	var may atomic.Bool
	a := startExpiring(t, l, Options{MayRepair: may.Load})
	remove := func() {
		l.n1.removeAddr("eth0", vipPrefix)
		wantUnhealthy(t, a, "is no longer on eth0")
	}
	remove()
	wantNoAnnouncement(t, l, a)
	l.n1.addAddr("eth0", vipPrefix, "")
	a.Extend()
	settle(t, a)
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil || len(found) != 1 || found[0].flags&unix.IFA_F_PERMANENT != 0 {
		t.Errorf("got %v, %v, want an address with a lifetime", found, err)
	}
	remove()
	may.Store(true)
	if err := a.Monitor(t.Context()); err != nil || !l.n1.hasAddr("eth0", vipPrefix) {
		t.Errorf("the address was not restored: %v", err)
	}
}

// TestExpiredAddressIsNotAnnounced checks that a former owner does not draw clients away from the next one. Expiry is
// not a removal, so a grant restores the address even in maintenance mode.
func TestExpiredAddressIsNotAnnounced(t *testing.T) {
	t.Parallel()
	l, grants := newLab(t), &fakeLease{}
	grants.grant()
	a := l.n1.newAddress(grants.options(Options{MayRepair: func() bool { return false }}))
	l.n1.watchLinks("eth0")
	mustStart(t, a)
	pause(a.opt.Lifetime)
	wait.Until(t, time.Minute, "expiry", func() bool { return !l.n1.hasAddr("eth0", vipPrefix) })
	wantNoAnnouncement(t, l, a)
	o := l.client.observeARP("eth0")
	wait.Until(t, time.Minute, "the address and its announcement", func() bool {
		a.Extend()
		return l.n1.hasAddr("eth0", vipPrefix) && len(o.packetsFrom(l.n1.mac("eth0"))) > 0
	})
}

// TestNewHardwareAddressIsAnnounced checks that clients need not wait for a refresh after a bridge or bond has taken
// another hardware address.
func TestNewHardwareAddressIsAnnounced(t *testing.T) {
	l := newLab(t)
	o := l.client.observeARP("eth0")
	l.n1.watchLinks("eth0")
	mustStart(t, l.n1.newAddress(Options{Refresh: -1, ProbeWait: -1}))
	wait.Until(t, 10*time.Second, "the first burst", func() bool { return len(o.packetsFrom(l.n1.mac("eth0"))) == 2*burstCount })
	hw := net.HardwareAddr{2, 0, 0, 0, 0, 77}
	l.n1.must(l.n1.nl.LinkSetHardwareAddr(l.n1.dev("eth0"), hw))
	wait.Until(t, 10*time.Second, "a burst from the new hardware address", func() bool {
		NotifyNetworkChange()
		return len(o.packetsFrom(hw)) >= 2*burstCount
	})
}

func TestFailedExtensionIsLoggedOnce(t *testing.T) {
	l := newLab(t)
	var log logBuffer
	a := startExpiring(t, l, Options{Logger: log.logger()})
	l.n1.must(l.n1.nl.LinkDel(l.n1.dev("eth0")))
	for range 3 {
		a.Extend()
		settle(t, a)
	}
	if n := strings.Count(log.String(), "failed to extend"); n != 1 {
		t.Errorf("the failure was logged %d times, want once:\n%s", n, log.String())
	}
}

// TestConflictAdviceIsEnclosed checks that the status, which appends "on node2", cannot turn the error into advice to
// power off the healthy node.
func TestConflictAdviceIsEnclosed(t *testing.T) {
	l, grants := newLab(t), &fakeLease{}
	grants.grant()
	l.n2.addAddr("eth0", vipPrefix, "")
	err := l.n1.newAddress(grants.options(Options{ProbeWait: 5 * time.Second})).Start(t.Context(), 1, false)
	if err == nil || !strings.Contains(err.Error(), "power it off") || !strings.HasSuffix(err.Error(), ")") {
		t.Errorf("got %v, want a conflict whose advice is in parentheses", err)
	}
}
