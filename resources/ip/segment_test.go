//go:build integration

package ip

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// TestFindNeighbor checks that a machine on the same segment is found although it is in another subnet.
func TestFindNeighbor(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "10.1.0.1/24", "")
	l.n2.addAddr("eth0", "10.2.0.1/32", "")
	l.n2.addAddr6("eth0", "fd00:2::1/64", unix.IFA_F_NODAD)
	mac := l.n2.mac("eth0").String()
	for addr, want := range map[string]string{"10.2.0.1": mac, "fd00:2::1": mac, "10.3.0.1": ""} {
		l.n1.runInside(func() error {
			got, err := FindNeighbor(t.Context(), "eth0", netip.MustParseAddr(addr))
			if got != want {
				t.Errorf("FindNeighbor(%s) = %q, want %q", addr, got, want)
			}
			return err
		})
	}
}

func TestAttachmentOf(t *testing.T) {
	l := newLab(t)
	l.n1.addAddr("eth0", "10.1.0.1/24", "")
	var eth0, lo Attachment
	l.n1.runInside(func() (err error) { eth0, err = AttachmentOf("eth0"); return err })
	l.n1.runInside(func() (err error) { lo, err = AttachmentOf("lo"); return err })
	if eth0.NoARP || !eth0.Carrier || eth0.MAC != l.n1.mac("eth0").String() || !slices.Equal(eth0.Addrs, []netip.Prefix{netip.MustParsePrefix("10.1.0.1/24")}) {
		t.Errorf("eth0 = %+v", eth0)
	}
	if subnet := netip.MustParsePrefix("10.1.0.0/24"); !lo.NoARP || lo.OtherSubnets[subnet] != "eth0" || eth0.OtherSubnets[subnet] != "" {
		t.Errorf("lo = %+v and eth0 = %+v, want NoARP and the subnet of eth0 only for lo", lo, eth0)
	}
}
