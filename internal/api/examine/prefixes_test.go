package examine

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/ip"
)

func TestPrefixWarnings(t *testing.T) {
	for _, c := range []struct{ vip, own, want string }{
		{"192.168.60.200/2", "192.168.60.11/24 192.168.70.11/24", "write 192.168.60.200/24"},
		{"192.168.60.200/2", "192.168.60.11/24 192.168.60.200/2", "write 192.168.60.200/24"},
		{"192.168.60.200/28", "192.168.60.11/24", "write 192.168.60.200/24"},
		{"192.168.61.200/16", "192.168.60.11/24", "check the address"},
		{"fd00::200/48", "fd00::11/64", "write fd00::200/64"},
		{"192.168.60.200/24", "192.168.0.11/16 192.168.60.11/24", ""},
		{"192.168.60.200/32", "192.168.60.11/24", ""},
		{"192.168.60.200/24", "192.168.60.11/32", ""},
		{"10.0.0.200/8", "192.168.60.11/24", ""},
		{"192.168.60.200/2", "", ""},
	} {
		eth0 := ip.Attachment{Carrier: true}
		for addr := range strings.FieldsSeq(c.own) {
			eth0.Addrs = append(eth0.Addrs, netip.MustParsePrefix(addr))
		}
		response := examineResponse{Interfaces: map[string]ip.Attachment{"eth0": eth0}}
		e := examineResults{responses: map[ids.Node]examineResponse{"b": response, "c": response}}
		got := e.prefixWarnings(segmentTestConfig(t, "a, b, c", "ip: '"+c.vip+"'"), state.Config{})
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s on %s: got %q, want %q", c.vip, c.own, got, c.want)
		}
	}
}

// TestWrongInterfaceWarning gives eth1 the subnet 10.10.0.0/16, and puts the virtual IP on eth0.
func TestWrongInterfaceWarning(t *testing.T) {
	for _, c := range []struct {
		vip, own string
		warns    bool
	}{
		{"10.10.0.200/16", "192.168.60.11/24", true},
		{"10.10.0.200/32", "192.168.60.11/24", true},
		{"10.10.0.200/24", "192.168.60.11/24", false},
		{"10.10.0.200/16", "10.10.0.12/16", false},
		{"10.20.0.200/16", "192.168.60.11/24", false},
	} {
		eth0 := ip.Attachment{Carrier: true, Addrs: []netip.Prefix{netip.MustParsePrefix(c.own)},
			OtherSubnets: map[netip.Prefix]string{netip.MustParsePrefix("10.10.0.0/16"): "eth1"}}
		e := examineResults{responses: map[ids.Node]examineResponse{"b": {Interfaces: map[string]ip.Attachment{"eth0": eth0}}}}
		got := strings.Join(e.prefixWarnings(segmentTestConfig(t, "a, b, c", "ip: '"+c.vip+"'"), state.Config{}), "")
		if (got != "") != c.warns || strings.Contains(got, "write 'interface: eth1'") != c.warns {
			t.Errorf("%s beside %s: got %q", c.vip, c.own, got)
		}
	}
}
