package ip

import (
	"bytes"
	"net"
	"net/netip"
	"testing"

	"github.com/mdlayher/ndp"
)

var vip6 = netip.MustParseAddr("fd00:60::200")

// TestNeighbourMessages checks which neighbor discovery messages count as conflicts.
func TestNeighbourMessages(t *testing.T) {
	own, other, third := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}, net.HardwareAddr{2, 0, 0, 0, 0, 3}
	nobody, stranger := netip.IPv6Unspecified(), netip.MustParseAddr("fd00:60::7")
	advert := func(target netip.Addr, hw net.HardwareAddr) ndp.Message {
		return &ndp.NeighborAdvertisement{TargetAddress: target, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: hw}}}
	}
	solicit := func(target netip.Addr) ndp.Message { return &ndp.NeighborSolicitation{TargetAddress: target} }
	for _, c := range []struct {
		name string
		hw   net.HardwareAddr
		from netip.Addr
		m    ndp.Message
		want net.HardwareAddr
	}{
		{"advertisement", other, vip6, advert(vip6, other), other},
		{"advertised by a proxy", other, stranger, advert(vip6, third), third},
		{"the owner asks for somebody", other, vip6, solicit(stranger), other},
		{"competing probe", other, nobody, solicit(vip6), other},
		{"probe for another address", other, nobody, solicit(stranger), nil},
		{"somebody asks for it", other, stranger, solicit(vip6), nil},
		{"advertisement of another", other, stranger, advert(stranger, other), nil},
		{"our own probe comes back", own, nobody, solicit(vip6), nil},
		{"our own advertisement comes back", own, vip6, advert(vip6, own), nil},
		{"a router", other, stranger, &ndp.RouterAdvertisement{}, nil},
	} {
		f, err := ndpProtocol{}.encode(c.hw, c.from, allNodes, c.m)
		if err != nil {
			t.Fatal(err)
		}
		if got := (ndpProtocol{}).conflictingMAC(f.data, own, vip6); !bytes.Equal(got, c.want) {
			t.Errorf("%s: %s, not %s", c.name, got, c.want)
		}
		for n := range f.data {
			if got := (ndpProtocol{}).conflictingMAC(f.data[:n], own, vip6); n < 54+24 && got != nil {
				t.Errorf("%s truncated to %d bytes: conflictingMAC = %s, want nil", c.name, n, got)
			}
		}
		f.data[21] = 254 // A forwarded message does not come from a neighbor.
		if got := (ndpProtocol{}).conflictingMAC(f.data, own, vip6); got != nil {
			t.Errorf("%s, forwarded: %s", c.name, got)
		}
	}
}
