package ip

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
)

// TestConflictsMentionAddress checks that mentionedAddrs includes the address of every frame that
// conflictingMAC treats as a conflict. The shared socket relies on this to find the listeners.
func TestConflictsMentionAddress(t *testing.T) {
	own, foreign := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	for _, x := range []struct {
		speech              protocol
		addr, other, nobody netip.Addr
		say                 func(from, about netip.Addr, isRequest bool) (frame, error)
	}{
		{arpProtocol{}, netip.MustParseAddr("192.168.60.200"), netip.MustParseAddr("192.168.60.201"), netip.IPv4Unspecified(), func(from, about netip.Addr, isRequest bool) (frame, error) {
			return encodeARP(map[bool]arp.Operation{true: arp.OperationRequest, false: arp.OperationReply}[isRequest], foreign, from, make(net.HardwareAddr, 6), about)
		}},
		{ndpProtocol{}, netip.MustParseAddr("fd00:60::200"), netip.MustParseAddr("fd00:60::201"), netip.IPv6Unspecified(), func(from, about netip.Addr, isRequest bool) (frame, error) {
			if isRequest {
				return ndpProtocol{}.encode(foreign, from, allNodes, &ndp.NeighborSolicitation{TargetAddress: about})
			}
			return ndpProtocol{}.encode(foreign, from, allNodes, &ndp.NeighborAdvertisement{TargetAddress: about})
		}},
	} {
		conflicts := 0
		for _, from := range []netip.Addr{x.addr, x.other, x.nobody} {
			for _, about := range []netip.Addr{x.addr, x.other} {
				for _, isRequest := range []bool{true, false} {
					f, err := x.say(from, about, isRequest)
					if err != nil {
						t.Fatal(err)
					}
					named := slices.Contains(x.speech.mentionedAddrs(f.data), x.addr)
					if x.speech.conflictingMAC(f.data, own, x.addr) != nil {
						conflicts++
						if !named {
							t.Errorf("a packet from %s about %s (request: %t) conflicts with %s, but mentionedAddrs omits that address", from, about, isRequest, x.addr)
						}
					}
				}
			}
		}
		if conflicts < 4 {
			t.Errorf("%s: only %d conflicts were tested, want at least 4", x.speech.description(), conflicts)
		}
		for n := range 80 {
			x.speech.mentionedAddrs(make([]byte, n)) // A truncated frame must not cause a panic.
		}
	}
}

// checkConflictInvariants checks that if the arbitrary frame b is a conflict, it yields a valid hardware
// address and mentions addr, so that it reaches the listeners.
func checkConflictInvariants(t *testing.T, sp protocol, b []byte, own net.HardwareAddr, addr netip.Addr) {
	t.Helper()
	mac, named := sp.conflictingMAC(b, own, addr), slices.Contains(sp.mentionedAddrs(b), addr)
	if mac != nil && (len(mac) != 6 || !named) {
		t.Errorf("conflictingMAC = %x for %s, listed by mentionedAddrs: %t; want a 6-byte MAC address and true", mac, addr, named)
	}
}

func FuzzNeighbourMessages(f *testing.F) {
	own, other := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	q, _ := ndpProtocol{}.probeFrame(other, vip6)
	f.Add(q.data)
	a, _ := ndpProtocol{}.announcementFrames(other, vip6, true)
	f.Add(a[0].data)
	f.Fuzz(func(t *testing.T, b []byte) {
		checkConflictInvariants(t, ndpProtocol{}, b, own, vip6)
	})
}

// TestReserveSlot checks that repeated announcements on one interface are minAnnounceSpacing apart, and that
// the first one does not wait.
func TestReserveSlot(t *testing.T) {
	w := &sharedSocket{}
	if d := w.reserveAnnouncementSlot(); d != 0 {
		t.Errorf("the first reserveSlot() = %s, want 0", d)
	}
	far := time.Now().Add(time.Hour)
	w.nextSlot = far
	for i := range 3 {
		if d, next := w.reserveAnnouncementSlot(), far.Add(time.Duration(i+1)*minAnnounceSpacing); d <= 0 || !w.nextSlot.Equal(next) {
			t.Errorf("call %d: reserveSlot() = %s and nextSlot = %s, want a positive delay and %s", i, d, w.nextSlot, next)
		}
	}
	if d := (*sharedSocket)(nil).reserveAnnouncementSlot(); d != 0 {
		t.Errorf("reserveSlot() without a shared socket = %s, want 0", d)
	}
}
