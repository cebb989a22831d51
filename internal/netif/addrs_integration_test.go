//go:build integration

package netif

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
)

// TestAddrReaderAgreesWithLibrary compares a list that spans several netlink messages with that of netlink.AddrList.
func TestAddrReaderAgreesWithLibrary(t *testing.T) {
	ns := testns.New(t)
	lo, err := ns.Link.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	network := func(text string) *net.IPNet {
		n, err := netlink.ParseIPNet(text)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	added := []netlink.Addr{
		{IPNet: network("10.1.0.1/24"), Label: "lo:pk"},
		{IPNet: network("10.1.0.1/16"), Flags: unix.IFA_F_NOPREFIXROUTE},
		{IPNet: network("10.1.0.2/24"), ValidLft: 3600, PreferedLft: 3600},
		{IPNet: network("10.2.0.1/32"), Peer: network("10.3.0.0/24")},
		{IPNet: network("fd00:1::1/64"), Flags: unix.IFA_F_NODAD},
		{IPNet: network("fd00:2::1/128"), Peer: network("fd00:3::1/64"), Flags: unix.IFA_F_NODAD},
	}
	for i := range 1000 {
		added = append(added, netlink.Addr{IPNet: network(fmt.Sprintf("10.9.%d.%d/32", i/250, i%250))})
	}
	for i := range added {
		if err := ns.Link.AddrAdd(lo, &added[i]); err != nil {
			t.Fatalf("%v: %v", added[i], err)
		}
	}
	var r AddrReader
	if err := ns.Do(func() error { return r.Open(netns.None(), 0) }); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	want, wantErr := ns.Link.AddrList(nil, netlink.FAMILY_ALL)
	got, err := r.List()
	if err := errors.Join(err, wantErr); err != nil || len(got) != len(want) || len(got) < len(added) {
		t.Fatalf("got %d addresses, want %d; error %v", len(got), len(want), err)
	}
	for i, w := range want {
		if g := got[i]; netip.PrefixFrom(g.IP, g.Bits).String() != w.IPNet.String() || g.Index != w.LinkIndex || g.Flags != w.Flags || g.Label != w.Label {
			t.Errorf("address %d is %+v, want %#v", i, g, w)
		}
	}
}
