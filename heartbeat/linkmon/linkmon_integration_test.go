//go:build integration

package linkmon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/netif"
)

// startMonitor runs a monitor in a namespace and returns its events.
func startMonitor(t *testing.T, ns *testns.NS, names ...string) <-chan Event {
	t.Helper()
	events := make(chan Event, 1000)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Options{
			Interfaces: names,
			Logger:     slog.New(slog.DiscardHandler),
			OnEvent:    func(e Event) { events <- e },
			ns:         &ns.Handle,
		})
	}()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(5 * time.Second):
			t.Error("the monitor did not stop within 5s")
		}
	})
	return events
}

func TestCarrierAndAddresses(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	events := startMonitor(t, a, "eth0", "eth9")
	has := func(e Event, p string) bool { return slices.Contains(e.Addrs, netip.MustParsePrefix(p)) }
	awaitEvent(t, events, "eth0", "the first state", func(e Event) bool { return e.Present && e.Up && e.Carrier && has(e, "10.1.0.1/24") })
	awaitEvent(t, events, "eth9", "an absent interface", func(e Event) bool { return !e.Present && !e.Up && !e.Carrier })

	began := time.Now()
	b.Down(t, "far0")
	awaitEvent(t, events, "eth0", "carrier loss by the far end", func(e Event) bool { return e.Up && !e.Carrier })
	t.Logf("carrier loss was reported after %v", time.Since(began))
	b.Up(t, "far0")
	awaitEvent(t, events, "eth0", "carrier return", func(e Event) bool { return e.Up && e.Carrier })

	a.AddrAdd(t, "eth0", "10.1.0.9/24")
	awaitEvent(t, events, "eth0", "a new address", func(e Event) bool { return has(e, "10.1.0.9/24") && has(e, "10.1.0.1/24") })
	a.AddrDel(t, "eth0", "10.1.0.1/24")
	awaitEvent(t, events, "eth0", "a lost address", func(e Event) bool { return !has(e, "10.1.0.1/24") })

	a.Down(t, "eth0")
	awaitEvent(t, events, "eth0", "down", func(e Event) bool { return e.Present && !e.Up && !e.Carrier })
	a.Del(t, "eth0")
	awaitEvent(t, events, "eth0", "gone", func(e Event) bool { return !e.Present && len(e.Addrs) == 0 })
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	awaitEvent(t, events, "eth0", "back with another index", func(e Event) bool { return e.Carrier && has(e, "10.1.0.1/24") })
	testns.Veth(t, a, "eth9", "10.2.0.1/24", b, "far9", "10.2.0.2/24")
	awaitEvent(t, events, "eth9", "an interface that did not exist at start", func(e Event) bool { return e.Carrier && has(e, "10.2.0.1/24") })
}

// TestEventBurst checks that the final state is reported after a rapid series of changes.
func TestEventBurst(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	events := startMonitor(t, a, "eth0")
	for range 150 {
		b.Down(t, "far0")
		b.Up(t, "far0")
	}
	b.Down(t, "far0")
	a.AddrAdd(t, "eth0", "10.1.0.77/24")
	mark := netip.MustParsePrefix("10.1.0.77/24")
	awaitEvent(t, events, "eth0", "the last state", func(e Event) bool { return !e.Carrier && slices.Contains(e.Addrs, mark) })
}

// TestOverflow checks that the monitor subscribes again and catches up after the kernel has dropped
// notifications (ENOBUFS).
func TestOverflow(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	log := &testlog.Log{}
	hold, blocked := make(chan struct{}), make(chan struct{}, 1)
	events := make(chan Event, 1000)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	first := true
	go func() {
		done <- Run(ctx, Options{
			Interfaces: []string{"eth0"},
			Logger:     slog.New(slog.NewTextHandler(log, nil)),
			ns:         &a.Handle,
			buffer:     1,
			OnEvent: func(e Event) {
				if first {
					first = false
					blocked <- struct{}{}
					<-hold
				}
				events <- e
			},
		})
	}()
	<-blocked
	// While OnEvent is blocked, generate more notifications than the channel and the socket can hold.
	for i := range 600 {
		addr := fmt.Sprintf("10.9.%d.%d/32", i/250, i%250+1)
		a.AddrAdd(t, "eth0", addr)
		a.AddrDel(t, "eth0", addr)
	}
	a.AddrAdd(t, "eth0", "10.1.0.77/24")
	close(hold)
	mark := netip.MustParsePrefix("10.1.0.77/24")
	awaitEvent(t, events, "eth0", "the state after the overflow", func(e Event) bool { return slices.Contains(e.Addrs, mark) })
	wait.Until(t, 5*time.Second, "an overflow, or nothing is tested", func() bool {
		return strings.Contains(log.String(), "subscribing again")
	})
	b.Down(t, "far0")
	awaitEvent(t, events, "eth0", "a change after the overflow", func(e Event) bool { return !e.Carrier })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// interruptedList is an address list that the kernel never completes.
type interruptedList struct{}

func (interruptedList) List() ([]netif.Addr, error) { return nil, netlink.ErrDumpInterrupted }
func (interruptedList) Close()                      {}

// TestInterruptedAddressList checks that a change of the link is reported although the addresses cannot be listed, and that no
// address is reported as lost.
func TestInterruptedAddressList(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	working, err := openReader(a.Handle)
	if err != nil {
		t.Fatal(err)
	}
	defer working.close()
	interrupted := &reader{working.links, interruptedList{}}
	m := &monitor{
		opts:     Options{Interfaces: []string{"eth0"}, OnEvent: func(Event) {}},
		reported: make([]Event, 1), indexes: make([]int, 1), hasReported: make([]bool, 1),
	}
	if err := m.readAll(interrupted); err == nil || m.hasReported[0] {
		t.Fatalf("the first read returned %v and reported %+v, although no addresses are known", err, m.reported[0])
	}
	wait.Until(t, 20*time.Second, "a complete read", func() bool { return m.readAll(working) == nil && !m.addrsOutdated })
	a.Down(t, "eth0")
	err = m.readAll(interrupted)
	if e := m.reported[0]; err != nil || e.Up || !slices.Contains(e.Addrs, netip.MustParsePrefix("10.1.0.1/24")) || !m.addrsOutdated {
		t.Errorf("got %+v, error %v, outdated %t; want a link that is down, its previous address, and another read", e, err, m.addrsOutdated)
	}
}

// TestDuplicateAddress checks that an IPv6 address that another machine has is reported first as tentative and
// then as a duplicate, with an error that explains the fix.
func TestDuplicateAddress(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "fd00:1::1/64", b, "far0", "fd00:1::2/64")
	events := startMonitor(t, a, "eth0")
	one, two, three := netip.MustParsePrefix("fd00:1::1/64"), netip.MustParsePrefix("fd00:1::2/64"), netip.MustParsePrefix("fd00:1::3/64")
	awaitEvent(t, events, "eth0", "a good address", func(e Event) bool {
		return slices.Contains(e.Addrs, one) && !slices.Contains(e.Tentative, one) && e.CheckAddrUsable(one.Addr()) == nil
	})
	awaitEvent(t, startMonitor(t, b, "far0"), "far0", "the far end's address", func(e Event) bool {
		return slices.Contains(e.Addrs, two) && len(e.Tentative) == 0
	})
	// The monitor reads the current state, so it may miss a state that lasts only until the far end answers the
	// first probe. The test therefore keeps the address tentative until it gives the address back to the far
	// end.
	setProbes := func(n string) {
		t.Helper()
		if err := a.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/eth0/dad_transmits", []byte(n), 0o644) }); err != nil {
			t.Skipf("needs a writable /proc/sys/net: %v", err)
		}
	}
	setProbes("200")
	b.AddrDel(t, "far0", two.String())
	a.AddrAdd(t, "eth0", two.String())
	awaitEvent(t, events, "eth0", "the tentative address", func(e Event) bool {
		err := e.CheckAddrUsable(two.Addr())
		return slices.Contains(e.Tentative, two) && err != nil && strings.Contains(err.Error(), "is tentative")
	})
	far, err := b.Link.LinkByName("far0")
	if err == nil {
		ip := &net.IPNet{IP: two.Addr().AsSlice(), Mask: net.CIDRMask(two.Bits(), 128)}
		err = b.Link.AddrAdd(far, &netlink.Addr{IPNet: ip, Flags: unix.IFA_F_NODAD})
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitEvent(t, events, "eth0", "the duplicate", func(e Event) bool {
		err := e.CheckAddrUsable(two.Addr())
		return slices.Contains(e.Duplicate, two) && !slices.Contains(e.Tentative, two) && err != nil &&
			strings.HasPrefix(err.Error(), "another machine on eth0 also has the address fd00:1::2")
	})
	setProbes("1")
	a.AddrAdd(t, "eth0", three.String())
	awaitEvent(t, events, "eth0", "an address that nobody has", func(e Event) bool {
		return slices.Contains(e.Addrs, three) && e.CheckAddrUsable(three.Addr()) == nil
	})
	err = a.Do(func() error { return CheckAddrUsable("eth0", two.Addr()) })
	if err == nil || !strings.Contains(err.Error(), "ip addr del fd00:1::2/64 dev eth0") {
		t.Errorf("CheckAddrUsable = %v, want an error that suggests ip addr del", err)
	}
}

// TestAlternativeName checks that an interface can be monitored under an alternative name, even one that is
// added or removed later.
func TestAlternativeName(t *testing.T) {
	t.Parallel()
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.1.0.1/24", b, "far0", "10.1.0.2/24")
	events := startMonitor(t, a, "svc0")
	awaitEvent(t, events, "svc0", "an absent interface", func(e Event) bool { return !e.Present })
	l, err := a.Link.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Link.LinkAddAltName(l, "svc0"); err != nil {
		t.Skipf("this kernel does not support alternative interface names: %v", err)
	}
	awaitEvent(t, events, "svc0", "its new name", func(e Event) bool { return e.Present && e.Carrier && len(e.Addrs) > 0 })
	if err := a.Link.LinkDelAltName(l, "svc0"); err != nil {
		t.Fatal(err)
	}
	awaitEvent(t, events, "svc0", "the loss of its name", func(e Event) bool { return !e.Present })
}
