package linkmon

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// TestOnlyRefreshesAreIgnored checks which address notifications cause the interface to be read again.
func TestOnlyRefreshesAreIgnored(t *testing.T) {
	addrs := []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64"), netip.MustParsePrefix("fd00::2/64")}
	m := monitor{indexes: []int{2}, reported: []Event{{Addrs: addrs, Tentative: addrs[2:]}}}
	for _, c := range []struct {
		addr           string
		flags          int
		added, ignored bool
	}{
		{"10.0.0.1/24", 0, true, true},
		{"fd00::1/64", 0, true, true},
		{"10.0.0.1/24", 0, false, false},
		{"10.0.0.1/32", 0, true, false},
		{"fd00::1/64", unix.IFA_F_DADFAILED, true, false},
		{"fd00::2/64", 0, true, false},
	} {
		n, _ := netlink.ParseIPNet(c.addr)
		if got := m.isRefresh(netlink.AddrUpdate{LinkAddress: *n, LinkIndex: 2, Flags: c.flags, NewAddr: c.added}); got != c.ignored {
			t.Errorf("%+v: isRefresh() = %t", c, got)
		}
	}
}
