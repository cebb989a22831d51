package members

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
)

// TestFindLinks checks that links are selected only if the choice is unambiguous, and that the error otherwise
// lists the flags to choose from.
func TestFindLinks(t *testing.T) {
	for name, c := range map[string]struct{ has, cluster, want string }{
		"one address":          {"ens3=10.0.0.5/24", "", "[ens3=10.0.0.5]"},
		"IPv6 beside it":       {"ens3=10.0.0.5/24 ens3=fd00::5/64", "", "[ens3=10.0.0.5]"},
		"IPv6 alone":           {"ens3=fd00::5/64", "", "[ens3=fd00::5]"},
		"two NICs":             {"ens3=10.0.0.5/24 docker0=172.17.0.1/16", "", "choosing from: --link ens3=10.0.0.5 --link docker0=172.17.0.1"},
		"a service address":    {"ens3=10.0.0.5/24 ens3=10.0.0.200/32", "", "has 2 addresses"},
		"no network":           {"", "", "for example --link"},
		"join beside a bridge": {"docker0=172.17.0.1/16 ens3=10.0.0.5/24", "10.0.0.4", "[ens3=10.0.0.5]"},
		"join by two nodes":    {"ens3=10.0.0.5/24", "10.0.0.3 10.0.0.4", "[ens3=10.0.0.5]"},
		"join over two links":  {"ens3=10.0.0.5/24 ens4=fd00::5/64", "10.0.0.4 fd00::4", "[ens3=10.0.0.5 ens4=fd00::5]"},
		"join lacks a link":    {"ens3=10.0.0.5/24", "10.0.0.4 10.1.0.4", "no route to 10.1.0.4"},
		"join across a router": {"docker0=172.17.0.1/16 ens3=10.0.0.5/32", "10.9.0.4", "[ens3=10.0.0.5] <nil>"},
		"one link is routed":   {"ens3=10.0.0.5/24 ens4=10.1.0.5/24", "10.9.0.4 10.1.0.4", "[ens4=10.1.0.5 ens3=10.0.0.5] <nil>"},
		"one route for both":   {"ens3=10.0.0.5/24", "10.9.0.4 10.9.1.4", "[ens3=10.0.0.5] <nil>"},
		"the route's source":   {"ens3=10.0.0.200/32 ens3=10.0.0.5/32", "10.9.0.4", "[ens3=10.0.0.5] <nil>"},
		"unnumbered interface": {"dummy0=10.0.0.5/32", "10.9.0.4", "ens3, which leads to 10.9.0.4, has 0 addresses"},
		"join has a choice":    {"ens3=10.0.0.5/24 ens3=10.0.0.200/24", "10.0.0.4", "2 addresses in the subnet of 10.0.0.4"},
		"join over one NIC":    {"ens3=10.0.0.5/24 ens3=10.1.0.5/24", "10.0.0.4 10.1.0.4", "only one link"},
	} {
		var all nic
		for word := range strings.FieldsSeq(c.has) {
			name, prefix, _ := strings.Cut(word, "=")
			p := netip.MustParsePrefix(prefix)
			all.candidates = append(all.candidates, linkCandidate{Link: config.Link{Interface: name, Addr: p.Addr()}, subnet: p, dynamic: true})
		}
		var cluster []netip.AddrPort
		for a := range strings.FieldsSeq(c.cluster) {
			cluster = append(cluster, netip.AddrPortFrom(netip.MustParseAddr(a), config.DefaultPort))
		}
		links, notes, err := autoSelectLinks(cluster, []nic{all}, func(dst netip.Addr) (string, netip.Addr, bool) {
			return "ens3", netip.MustParseAddr("10.0.0.5"), netip.MustParsePrefix("10.9.0.0/16").Contains(dst)
		})
		if got := fmt.Sprint(links, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if err == nil && (len(notes) != len(links) || !strings.Contains(notes[0], "DHCP")) {
			t.Errorf("%s: got notes %q, want one per link, the first mentioning DHCP", name, notes)
		}
	}
}
