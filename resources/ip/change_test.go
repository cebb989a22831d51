//go:build integration

package ip

import (
	"errors"
	"net/netip"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// TestConcurrentChanges checks that each of many concurrent address changes takes effect and gets its own
// result.
func TestConcurrentChanges(t *testing.T) {
	l := newLab(t)
	s := l.n1.newAddress(Options{}).ns
	eth, err := s.link("eth0", 0)
	if err != nil {
		t.Fatal(err)
	}
	const n = 3 * 64
	addr := func(i int) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 77, 1, byte(1 + i)}), 32)
	}
	all := func(do func(i int) error) {
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				if err := do(i); err != nil {
					t.Errorf("address %d: %v", i, err)
				}
			})
		}
		wg.Wait()
	}
	all(func(i int) error { return s.addAddress(eth, addr(i), addrConfig{label: "eth0:picket"}) })
	all(func(i int) error { // Remove the odd addresses and add the even ones again, which must fail with EEXIST.
		if i%2 == 1 {
			return s.removeAddress(eth.index, addr(i))
		}
		if err := s.applyChange(newAddRequest(eth.index, addr(i), addrConfig{}), addrConfig{}); !errors.Is(err, unix.EEXIST) {
			return errors.Join(errors.New("set twice"), err)
		}
		return nil
	})
	found, err := s.cache.get(0)
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if got, want := len(found[addr(i).Addr()]), 1-i%2; got != want {
			t.Errorf("address %d is configured %d times, want %d", i, got, want)
		}
	}
}

// TestListDuringChanges checks that listing addresses succeeds while many are added and removed. A dump that is
// interrupted by every change would fail a stop, which must verify that its address is gone.
func TestListDuringChanges(t *testing.T) {
	l := newLab(t)
	s := l.n1.newAddress(Options{}).ns
	eth, err := s.link("eth0", 0)
	if err != nil {
		t.Fatal(err)
	}
	addr := func(i int) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 77, byte(1 + i/250), byte(1 + i%250)}), 32)
	}
	for i := range 500 { // With this many addresses, a dump spans several packets.
		if err := s.addAddress(eth, addr(i), addrConfig{}); err != nil {
			t.Fatal(err)
		}
	}
	var wg sync.WaitGroup
	for worker := range 32 {
		wg.Go(func() {
			for i := range 20 {
				p := addr(500 + worker*20 + i)
				if err := errors.Join(s.addAddress(eth, p, addrConfig{}), s.removeAddress(eth.index, p)); err != nil {
					t.Error(err)
				}
				if found, err := s.findAddrs(0, p.Addr()); err != nil || len(found) > 0 {
					t.Errorf("findAddrs(%s) after removal = %v, %v; want no addresses", p, found, err)
				}
			}
		})
	}
	wg.Wait()
}
