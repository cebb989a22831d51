//go:build integration

package netif

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/integration/testns"
)

// TestNamesAndAddresses checks that an interface is found under each of its names, and that its addresses are
// found with their prefix lengths.
func TestNamesAndAddresses(t *testing.T) {
	ns, far := testns.New(t), testns.New(t)
	testns.Veth(t, ns, "eth0", "10.1.0.1/24", far, "eth0", "10.1.0.2/24")
	ns.AddrAdd(t, "eth0", "fd00:1::1/64")
	for name, altName := range map[string]string{"lo": "home", "eth0": "beats0"} {
		l, err := ns.Link.LinkByName(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := ns.Link.LinkAddAltName(l, altName); err != nil {
			t.Skipf("this kernel does not support alternative interface names: %v", err)
		}
	}
	if err := ns.Do(func() error {
		if got := Names(); len(got) != 1 || got[0] != "eth0" {
			t.Errorf("Names = %q, want only eth0", got)
		}
		nic, err := ns.Link.LinkByName("eth0")
		if err != nil {
			return err
		}
		mac, _ := net.ParseMAC("02:00:00:00:00:77")
		err = ns.Link.NeighSet(&netlink.Neigh{LinkIndex: nic.Attrs().Index, IP: net.IPv4(10, 1, 0, 77), HardwareAddr: mac,
			State: netlink.NUD_PERMANENT})
		if got := AddrsForMAC(mac.String()); err != nil || len(got) != 1 || got[0] != "10.1.0.77" || AddrsForMAC("02:00:00:00:00:78") != nil {
			t.Errorf("AddrsForMAC(%s) = %q (%v), want only 10.1.0.77, and nothing for an unknown MAC", mac, got, err)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	for _, tc := range []struct{ name, is, addr, want string }{
		{"eth0", "eth0", "10.1.0.1", "10.1.0.1/24"},
		{"beats0", "eth0", "::ffff:10.1.0.1", "10.1.0.1/24"},
		{"beats0", "eth0", "fd00:1::1", "fd00:1::1/64"},
		{"eth0", "eth0", "10.1.0.2", ""}, // in the subnet, but not assigned to this machine
		{"home", "lo", "127.0.0.1", "127.0.0.1/8"},
		{"lo", "lo", "127.9.9.9", "127.0.0.1/8"}, // the whole loopback subnet is local
		{"lo", "lo", "10.1.0.1", ""},
		{"eth1", "", "", ""},
	} {
		err := ns.Do(func() error {
			i, err := ByName(tc.name)
			if tc.is == "" {
				if err == nil {
					t.Errorf("interface %s was found, want an error", tc.name)
				}
				return nil
			}
			if err != nil {
				return err
			}
			p, err := FindPrefix(i, netip.MustParseAddr(tc.addr))
			if want, _ := netip.ParsePrefix(tc.want); p != want || i.Name != tc.is {
				t.Errorf("%s, %s: got interface %s with prefix %v, want %s with %v", tc.name, tc.addr, i.Name, p, tc.is, want)
			}
			return err
		})
		if err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
