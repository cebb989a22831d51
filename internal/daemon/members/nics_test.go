package members

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
)

// TestCheckLinks checks that a link's address must be on the NIC that the link names, by any of that NIC's
// names. Otherwise the error must say where the address is and which NICs exist.
func TestCheckLinks(t *testing.T) {
	a := netip.MustParseAddr
	nics := []nic{
		{name: "lo", addrs: []netip.Addr{a("127.0.0.1")}, loopback: true},
		{
			name:     "enp3s0f0",
			altNames: []string{"eno1", "svc0"},
			addrs:    []netip.Addr{a("192.168.60.11"), a("fe80::1"), a("fd00::1")},
		},
		{name: "eth1", addrs: []netip.Addr{a("10.10.10.11")}},
		{name: "eth2"},
	}
	for _, c := range []struct {
		name, links, confirm string
		want, note           string // the links with primary interface names, and a substring of the note
		wrong, right         string // a substring of the error, and the links that it suggests
	}{
		{name: "as it is", links: "enp3s0f0=192.168.60.11 eth1=10.10.10.11", want: "enp3s0f0=192.168.60.11 eth1=10.10.10.11"},
		{name: "loopback", links: "lo=127.9.0.4", want: "lo=127.9.0.4"},
		{name: "the host's name", links: "eth1=127.0.1.1", wrong: "127.0.1.1 is a loopback address"},
		{name: "loopback on a NIC", links: "eth1=127.0.0.1", wrong: "use an address from enp3s0f0 (192.168.60.11, fd00::1), eth1 (10.10.10.11)"},
		{name: "another name", links: "svc0=192.168.60.11", want: "enp3s0f0=192.168.60.11", note: "svc0 is an alternative name of enp3s0f0"},
		{name: "two names of one", links: "svc0=192.168.60.11 enp3s0f0=fd00::1", wrong: "enp3s0f0 is given twice"},
		{name: "changed round", links: "eth1=192.168.60.11 enp3s0f0=10.10.10.11", wrong: "192.168.60.11 is on enp3s0f0, not on eth1; 10.10.10.11 is on eth1, not on enp3s0f0", right: "enp3s0f0=192.168.60.11 eth1=10.10.10.11"},
		{name: "no such NIC", links: "eth0=192.168.60.11", wrong: "192.168.60.11 is on enp3s0f0, not on eth0, which this machine does not have", right: "enp3s0f0=192.168.60.11"},
		{name: "no such NIC or address", links: "eth0=192.168.60.12", wrong: "no interface eth0: it has enp3s0f0 (192.168.60.11, fd00::1), eth1 (10.10.10.11), eth2 (if eth0=192.168.60.12 will be configured later, add --allow-missing 192.168.60.12)"},
		{name: "no such address", links: "eth1=10.10.10.11 enp3s0f0=192.168.60.12", wrong: "no interface on this machine has the address 192.168.60.12"},
		{name: "it comes later", links: "eth2=10.0.0.1", confirm: "10.0.0.1", want: "eth2=10.0.0.1", note: "eth2 does not currently have the address 10.0.0.1; the daemon will wait for it"},
		{name: "the NIC comes later", links: "eth7=10.0.0.1", confirm: "10.0.0.1", want: "eth7=10.0.0.1", note: "the daemon will wait for it"},
		{name: "confirmed, but elsewhere", links: "eth2=10.10.10.11", confirm: "10.10.10.11", wrong: "10.10.10.11 is on eth1, not on eth2", right: "eth1=10.10.10.11"},
		{name: "one NIC for both", links: "eth1=10.10.10.11 eth2=192.168.60.11 enp3s0f0=fd00::1", wrong: "192.168.60.11 is on enp3s0f0, not on eth2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var links []config.Link
			for _, l := range strings.Fields(c.links) {
				ifc, addr, _ := strings.Cut(l, "=")
				links = append(links, config.Link{Interface: ifc, Addr: a(addr)})
			}
			var confirmed []netip.Addr
			if c.confirm != "" {
				confirmed = append(confirmed, a(c.confirm))
			}
			join := func(links []config.Link) string {
				var out []string
				for _, l := range links {
					out = append(out, l.String())
				}
				return strings.Join(out, " ")
			}
			got, notes, err := checkLinks(links, confirmed, nics)
			if all := strings.Join(notes, "; "); join(got) != c.want || !strings.Contains(all, c.note) ||
				(c.note == "") != (all == "") {
				t.Errorf("%s, %q", join(got), all)
			}
			var wrong *config.LinksError
			switch errors.As(err, &wrong); {
			case c.wrong == "" && err != nil, c.wrong != "" && (wrong == nil || !strings.Contains(wrong.Text, c.wrong)):
				t.Errorf("error %v", err)
			case wrong != nil && join(wrong.Right) != c.right:
				t.Errorf("wrong suggested links: %q", join(wrong.Right))
			}
		})
	}
}
