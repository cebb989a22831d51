package ip

import (
	"bytes"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/mdlayher/arp"
)

var (
	vip           = netip.MustParseAddr("192.168.60.200")
	unspecifiedIP = netip.IPv4Unspecified()
	zeroMAC       = make(net.HardwareAddr, 6)
)

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		prefix, dev, want string
	}{
		{"fe80::1/64", "eth0", "link-local"},
		{"ff02::1/64", "eth0", "not a host address"},
		{"::1/128", "eth0", "not a host address"},
		{"2001:db8::1/0", "eth0", "prefix length 0"},
		{"::ffff:192.168.60.200/120", "eth0", "has an unsupported form"},
		{"", "eth0", "write it as 192.168.60.200/24"},
		{"224.0.0.1/24", "eth0", "not a host address"},
		{"0.0.0.0/0", "eth0", "not a host address"},
		{"192.168.60.200/0", "eth0", "prefix length 0"},
		{"192.168.60.200/24", "", "is invalid: use 1 to 15 bytes"},
		{"192.168.60.200/24", "../../../etc/pas", "is invalid: use 1 to 15 bytes"},
		{"192.168.60.200/24", "eth0:1", "is invalid: use 1 to 15 bytes"},
	} {
		p, _ := netip.ParsePrefix(c.prefix)
		if c.prefix == "::ffff:192.168.60.200/120" {
			p = netip.PrefixFrom(netip.MustParseAddr("::ffff:192.168.60.200"), 120)
		}
		if _, err := New(Options{Prefix: p, Interface: c.dev}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s on %s: %v", c.prefix, c.dev, err)
		}
	}
}

// TestPolicyOptions checks that New rejects IPv6-only options for an IPv4 address, and an unsupported detection
// policy.
func TestPolicyOptions(t *testing.T) {
	v4, v6 := netip.MustParsePrefix("192.168.60.200/24"), netip.MustParsePrefix("fd00:60::200/64")
	for _, c := range []struct {
		opt  Options
		want string
	}{
		{Options{Prefix: v4, DAD: DADKernel}, "does not perform duplicate address detection for IPv4"},
		{Options{Prefix: v4, Source: true}, "'source' applies only to IPv6"},
		{Options{Prefix: v6, DAD: "optimistic"}, "use probe, kernel or off"},
	} {
		c.opt.Interface = "eth0"
		if _, err := New(c.opt); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.opt, err)
		}
	}
}

// TestConflictPackets checks which ARP packets count as conflicts (RFC 5227 2.1.1).
func TestConflictPackets(t *testing.T) {
	own := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	other := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	third := netip.MustParseAddr("192.168.60.7")
	for _, c := range []struct {
		name   string
		op     arp.Operation
		hw     net.HardwareAddr
		ip, to netip.Addr
		want   net.HardwareAddr
	}{
		{"reply", arp.OperationReply, other, vip, unspecifiedIP, other},
		{"announcement", arp.OperationRequest, other, vip, vip, other},
		{"the owner asks for somebody", arp.OperationRequest, other, vip, third, other},
		{"competing probe", arp.OperationRequest, other, unspecifiedIP, vip, other},
		{"probe for another address", arp.OperationRequest, other, unspecifiedIP, third, nil},
		{"somebody asks for it", arp.OperationRequest, other, third, vip, nil},
		{"our own probe comes back", arp.OperationRequest, own, unspecifiedIP, vip, nil},
		{"our own address comes back", arp.OperationReply, own, vip, vip, nil},
	} {
		f, err := encodeARP(c.op, c.hw, c.ip, zeroMAC, c.to)
		if err != nil {
			t.Fatal(err)
		}
		frame := f.data
		if got := (arpProtocol{}).conflictingMAC(frame, own, vip); !bytes.Equal(got, c.want) {
			t.Errorf("%s: %s, not %s", c.name, got, c.want)
		}
		for n := range frame[:41] {
			if got := (arpProtocol{}).conflictingMAC(frame[:n], own, vip); got != nil {
				t.Errorf("%s truncated to %d bytes: conflictingMAC = %s, want nil", c.name, n, got)
			}
		}
	}
}

func FuzzConflict(f *testing.F) {
	own := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	frame, _ := encodeARP(arp.OperationReply, net.HardwareAddr{2, 0, 0, 0, 0, 2}, vip, zeroMAC, unspecifiedIP)
	f.Add(frame.data)
	f.Fuzz(func(t *testing.T, b []byte) {
		checkConflictInvariants(t, arpProtocol{}, b, own, vip)
	})
}
