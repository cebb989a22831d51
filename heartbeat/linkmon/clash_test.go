package linkmon

import (
	"net"
	"net/netip"
	"testing"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
)

func TestDetectClash(t *testing.T) {
	mine, other := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 9}
	a, b, none := netip.MustParseAddr("10.10.10.11"), netip.MustParseAddr("10.10.10.12"), netip.IPv4Unspecified()
	// These are the addresses of this machine's second NIC.
	second, c2 := net.HardwareAddr{2, 0, 0, 0, 0, 2}, netip.MustParseAddr("10.10.10.13")
	local := localAddrs{hw: mine, nicIPs: []netip.Addr{a}, hostMACs: []string{mine.String(), second.String()}, hostIPs: []netip.Addr{a, c2}}
	for _, c := range []struct {
		what string
		hw   net.HardwareAddr
		ip   netip.Addr
		want Clash
	}{
		{"a neighbour", other, b, Clash{}},
		{"a neighbour's probe", other, none, Clash{}},
		{"this NIC, heard again", mine, a, Clash{}},
		{"this NIC's probe", mine, none, Clash{}},
		{"our address", other, a, Clash{Addr: a, MAC: other.String()}},
		{"our MAC", mine, b, Clash{Addr: b, MAC: mine.String(), SameMAC: true}},
		{"our other NIC answers for this one", second, a, Clash{}},
		{"a NIC of ours with the same MAC", mine, c2, Clash{}},
	} {
		p, err := arp.NewPacket(arp.OperationRequest, c.hw, c.ip, make(net.HardwareAddr, 6), b)
		if err != nil {
			t.Fatal(err)
		}
		pb, err := p.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		f, err := (&ethernet.Frame{Destination: ethernet.Broadcast, Source: c.hw, EtherType: ethernet.EtherTypeARP, Payload: pb}).MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := detectClash(f, local); got != c.want || ok != (c.want != Clash{}) {
			t.Errorf("%s: %+v, %v", c.what, got, ok)
		}
		if filterAccepts(t, local, f) != (c.ip == a || c.hw.String() == mine.String()) {
			t.Errorf("%s: the packet filter returned the wrong verdict", c.what)
		}
		for n := range f { // a truncated frame must not cause a report or a panic
			if _, ok := detectClash(f[:n], local); ok && n < 42 {
				t.Errorf("%s: a frame truncated to %d bytes was reported as a conflict", c.what, n)
			}
		}
	}
}

// filterAccepts runs the socket filter on a frame, as the kernel would.
func filterAccepts(t *testing.T, local localAddrs, frame []byte) bool {
	t.Helper()
	raw, err := buildFilter(local)
	if err != nil {
		t.Fatal(err)
	}
	f, all := bpf.Disassemble(raw)
	vm, err := bpf.NewVM(f)
	if err != nil || !all {
		t.Fatal(err)
	}
	n, err := vm.Run(frame)
	if err != nil {
		t.Fatal(err)
	}
	return n > 0
}

func TestFilterOfManyAddresses(t *testing.T) {
	local := localAddrs{hw: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
	f := make([]byte, 60)
	for n := 1; n <= maxFilteredAddrs+1; n++ {
		a := netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)})
		local.nicIPs = append(local.nicIPs, a)
		copy(f[senderIPOffset:], a.AsSlice())
		if !filterAccepts(t, local, f) {
			t.Fatalf("the packet filter rejects frames for address %d", n)
		}
	}
	if raw, err := buildFilter(localAddrs{hw: local.hw, nicIPs: local.nicIPs[:maxFilteredAddrs]}); err != nil || len(raw) > 4096 {
		t.Errorf("%d instructions: %v", len(raw), err)
	}
}
