//go:build integration

package ping

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/integration/testns"
)

// setMTU sets the MTU of an interface.
func setMTU(t *testing.T, ns *testns.NS, name string, size int) {
	t.Helper()
	l, err := ns.Link.LinkByName(name)
	if err == nil {
		err = ns.Link.LinkSetMTU(l, size)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// newRoutedHosts returns a host with the addresses 192.0.2.11 and fd00:2::11, and its router. A second host,
// 198.51.100.2, is behind the router on a link with an MTU of 1400. groups is the first host's ping_group_range.
func newRoutedHosts(t *testing.T, groups string) (host, gateway *testns.NS) {
	t.Helper()
	a, router, far := testns.New(t), testns.New(t), testns.New(t)
	setNetSysctl(t, a, "ipv4/ping_group_range", groups)
	setNetSysctl(t, router, "ipv4/ip_forward", "1")
	for _, ns := range []*testns.NS{a, router} {
		setNetSysctl(t, ns, "ipv6/conf/default/accept_dad", "0")
	}
	testns.Veth(t, a, "eth0", "192.0.2.11/24", router, "near0", "192.0.2.1/24")
	a.AddrAdd(t, "eth0", "fd00:2::11/64")
	router.AddrAdd(t, "near0", "fd00:2::1/64")
	testns.Veth(t, router, "far0", "198.51.100.1/24", far, "eth0", "198.51.100.2/24")
	setMTU(t, router, "far0", 1400)
	for ns, via := range map[*testns.NS]string{a: "192.0.2.1", far: "198.51.100.1"} {
		if err := ns.Link.RouteAdd(&netlink.Route{Gw: net.ParseIP(via)}); err != nil {
			t.Fatal(err)
		}
	}
	return a, router
}

// TestFindMTUBlackHoles checks that silently dropped full-size packets are detected, and that neither a path
// that reports its MTU nor a host that never replies counts as a black hole.
func TestFindMTUBlackHoles(t *testing.T) {
	t.Parallel()
	for kind, groups := range map[string]string{"ping-socket": "0 0", "raw": "1 0"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a, router := newRoutedHosts(t, groups)
			v4 := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.2"), netip.MustParseAddr("192.0.2.99")}
			v6 := []netip.Addr{netip.MustParseAddr("fd00:2::1")}
			lost := func(to []netip.Addr) (list []netip.Addr) {
				t.Helper()
				if err := a.Do(func() (err error) { list, err = FindMTUBlackHoles(t.Context(), "eth0", to); return err }); err != nil {
					t.Fatal(err)
				}
				return list
			}
			if l := append(lost(v4), lost(v6)...); len(l) > 0 {
				t.Errorf("FindMTUBlackHoles = %v, want none", l)
			}
			setMTU(t, router, "near0", 1450) // the router now drops larger frames silently
			if l := lost(v4); !slices.Equal(l, v4[:1]) {
				t.Errorf("FindMTUBlackHoles = %v, want %v", l, v4[0])
			}
			if l := lost(v6); !slices.Equal(l, v6) {
				t.Errorf("FindMTUBlackHoles = %v, want %v", l, v6)
			}
		})
	}
}

// TestMeasurePathMTU checks the measured MTU of a direct path, of a path whose router reports a smaller MTU, and of
// a path that silently drops long packets.
func TestMeasurePathMTU(t *testing.T) {
	t.Parallel()
	for kind, groups := range map[string]string{"ping-socket": "0 0", "raw": "1 0"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a, router := newRoutedHosts(t, groups)
			check := func(to string, want PathMTU, wantErr error) {
				t.Helper()
				var got PathMTU
				err := a.Do(func() (err error) {
					got, err = MeasurePathMTU(t.Context(), "eth0", netip.Addr{}, netip.MustParseAddr(to), 0)
					return err
				})
				if got != want || !errors.Is(err, wantErr) {
					t.Errorf("MeasurePathMTU(%s) = %+v, %v; want %+v, %v", to, got, err, want, wantErr)
				}
			}
			check("192.0.2.1", PathMTU{Bytes: 1500}, nil)
			check("fd00:2::1", PathMTU{Bytes: 1500}, nil)
			check("198.51.100.2", PathMTU{Bytes: 1400}, nil)
			check("192.0.2.99", PathMTU{}, ErrNoReply)
			setMTU(t, router, "near0", 1450)
			// A veth interface accepts four more bytes than its MTU, to leave room for a VLAN tag.
			check("192.0.2.1", PathMTU{Bytes: 1454, BlackHole: true}, nil)
			check("fd00:2::1", PathMTU{Bytes: 1454, BlackHole: true}, nil)
		})
	}
}

// TestMeasurePathMTUAfterLostARPRequest checks that the measurement waits until the kernel has repeated an ARP request.
func TestMeasurePathMTUAfterLostARPRequest(t *testing.T) {
	t.Parallel()
	a, router := newRoutedHosts(t, "0 0")
	to := netip.MustParseAddr("192.0.2.2")
	var got PathMTU
	err := a.Do(func() error {
		k := openSocket(false, "eth0", netip.Addr{}, 0)
		if k.err != nil {
			return k.err
		}
		defer k.close()
		return k.writeRequest(echoRequest{to: to}, "eth0", minIPv4MTU) // No host has the address yet.
	})
	if err != nil {
		t.Fatal(err)
	}
	router.AddrAdd(t, "near0", "192.0.2.2/24")
	err = a.Do(func() (err error) {
		got, err = MeasurePathMTU(t.Context(), "eth0", netip.Addr{}, to, 0)
		return err
	})
	if want := (PathMTU{Bytes: 1500}); got != want || err != nil {
		t.Errorf("MeasurePathMTU = %+v, %v; want %+v", got, err, want)
	}
}
