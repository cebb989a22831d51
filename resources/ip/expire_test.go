//go:build integration

package ip

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// fakeLease simulates a node's lease for an expiring address.
type fakeLease struct{ until atomic.Int64 }

// grant issues a grant that lasts until expire is called. A short grant would be missed whenever the test
// process was not scheduled in time.
func (l *fakeLease) grant() { l.until.Store(int64(deadline.Now() + time.Hour)) }

// expire ends the grant.
func (l *fakeLease) expire() { l.until.Store(int64(deadline.Now())) }

func (l *fakeLease) options(o Options) Options {
	o.Lifetime, o.GrantedUntil = 2*time.Second, func() time.Duration { return time.Duration(l.until.Load()) }
	return o
}

// TestExpires checks that an address remains as long as grants extend it, and that the kernel removes it after
// the last one. A new grant restores it, unless it has been stopped.
func TestExpires(t *testing.T) {
	t.Parallel()
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, prefix := range map[string]string{"IPv4": "192.168.60.200/24", "IPv6": "fd00:60::200/64"} {
		g.Run(name, func(t *testing.T) {
			l, grants := newLab(t), &fakeLease{}
			l.n1.addAddr("eth0", ownAddr, "")
			p := netip.MustParsePrefix(prefix)
			a := l.n1.newAddress(grants.options(Options{Prefix: p, DAD: DADOff}))
			hasAddress := func() bool {
				found, err := a.ns.findAddrs(0, p.Addr())
				l.n1.must(err)
				return len(found) > 0
			}
			short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if err := a.Start(short, 1, false); err == nil || hasAddress() {
				t.Fatalf("Start without a grant returned %v with addresses %v, want an error and no VIP", err, l.n1.addrs("eth0"))
			}
			grants.grant()
			l.n1.must(a.Start(t.Context(), 1, false))
			for range 16 { // twice the lifetime in total
				pause(250 * time.Millisecond)
				grants.grant()
				a.Extend()
				l.n1.must(a.Monitor(t.Context()))
			}
			grants.expire()
			gone := func() bool { return !hasAddress() }
			wait.Until(t, time.Second, "it is there as long as it is extended", hasAddress)
			wait.Until(t, 20*time.Second, "it ends with its lifetime", gone)
			l.n1.must(a.Monitor(t.Context())) // Expiry is not a failure.
			if hasAddress() {
				t.Error("Monitor restored the VIP without a grant")
			}
			a.Extend()
			pause(50 * time.Millisecond)
			if hasAddress() {
				t.Error("Extend restored the VIP with an expired grant")
			}
			grants.grant()
			a.Extend()
			wait.Until(t, 20*time.Second, "a new grant brings it back", hasAddress)
			l.n1.must(a.Stop(t.Context()))
			grants.grant()
			a.Extend()
			pause(50 * time.Millisecond)
			if hasAddress() {
				t.Error("Extend restored the VIP after Stop")
			}
		})
	}
}

// TestExpiresOnceAdopted checks that an address with an infinite lifetime gets the configured lifetime when it
// is adopted.
func TestExpiresOnceAdopted(t *testing.T) {
	t.Parallel()
	l, grants := newLab(t), &fakeLease{}
	p := netip.MustParsePrefix("192.168.60.200/24")
	l.n1.must(l.n1.newAddress(Options{Prefix: p, DAD: DADOff}).Start(t.Context(), 1, false))
	grants.grant()
	l.n1.must(l.n1.newAddress(grants.options(Options{Prefix: p, DAD: DADOff})).Start(t.Context(), 1, true))
	grants.expire()
	wait.Until(t, 20*time.Second, "it ends", func() bool { return !l.n1.hasAddr("eth0", p.String()) })
}

// TestExpiringAddressFailsKernelDAD checks that a conflict names the other machine, although the kernel deletes an address
// with a lifetime instead of marking it.
func TestExpiringAddressFailsKernelDAD(t *testing.T) {
	t.Parallel()
	l, grants := newLab6(t), &fakeLease{}
	l.n2.addAddr6("eth0", "fd00:60::200/64", unix.IFA_F_NODAD)
	grants.grant()
	a := l.n1.newAddress6(grants.options(Options{DAD: DADKernel}))
	wantErr(t, a.Start(t.Context(), 1, false), "fd00:60::200 is already in use by "+l.n2.mac("eth0").String()+" on eth0"+a.expiredHint())
}

// TestKernelDADOutlastsLifetime checks that an address is extended while the kernel examines it, but only under a grant.
func TestKernelDADOutlastsLifetime(t *testing.T) {
	t.Parallel()
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, renewed := range map[string]bool{"lease is renewed": true, "lease ends": false} {
		g.Run(name, func(t *testing.T) {
			l, grants := newLab6(t), &fakeLease{}
			l.n1.sysctl("ipv6/conf/eth0/dad_transmits", "6") // one per second
			o := l.client.observeNDP("eth0", l.n1.mac("eth0"))
			grants.grant()
			a := l.n1.newAddress6(grants.options(Options{DAD: DADKernel}))
			started := make(chan error, 1)
			go func() { started <- a.Start(t.Context(), 1, false) }()
			wait.Until(t, time.Minute, "the address is added", func() bool { return len(l.n1.addrs6("eth0")) == 1 })
			if !renewed {
				grants.expire()
			}
			wait.Until(t, time.Minute, "Start returns", func() bool { a.Extend(); return len(started) > 0 })
			if !renewed {
				if err := <-started; err == nil || len(l.n1.addrs6("eth0")) > 0 {
					t.Errorf("Start returned %v with the addresses %q, want an error and no address", err, l.n1.addrs6("eth0"))
				}
				return
			}
			l.n1.must(<-started)
			wait.Until(t, time.Minute, "the extensions have not cut the detection short", func() bool { return len(o.messages(135)) >= 6 })
		})
	}
}
