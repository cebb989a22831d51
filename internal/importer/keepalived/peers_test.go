package keepalived

import (
	"fmt"
	"strings"
	"testing"
)

// TestInferredNodes checks that a single file yields one node for each machine, however many addresses it has.
func TestInferredNodes(t *testing.T) {
	type unicast struct{ nic, src, peers string }
	var vlans []unicast
	for i := 1; i <= 200; i++ {
		vlans = append(vlans, unicast{fmt.Sprint("eth0.", i), fmt.Sprintf("10.0.%d.2", i), fmt.Sprintf("10.0.%d.3", i)})
	}
	for _, x := range []struct {
		name      string
		instances []unicast
		want      string
		assumes   bool
	}{
		{"2 VLANs", vlans[:2], "10.0.1.3", true},
		{"3 VLANs", vlans[:3], "10.0.1.3", true},
		{"16 VLANs", vlans[:16], "10.0.1.3", true},
		{"200 VLANs", vlans, "10.0.1.3", true},
		{"dual stack", []unicast{{"eth0", "", "10.0.1.3"}, {"eth0", "", "fd00::3"}, {"eth0", "", "fe80::3"}}, "10.0.1.3", true},
		{"dual stack in one list", []unicast{{"eth0", "10.0.1.2", "10.0.1.3 fd00::3"}}, "10.0.1.3", true},
		{"two subnets on one interface", []unicast{{"eth0", "", "10.0.1.3"}, {"eth0", "", "10.0.2.3"}}, "10.0.1.3", true},
		{"longest list", []unicast{vlans[0], {"eth1", "", "10.0.2.3 10.0.3.3"}}, "10.0.2.3 10.0.3.3", true},
		{"two partners on one network", []unicast{{"eth0", "", "10.0.1.3"}, {"eth0", "", "10.0.1.4"}}, "10.0.1.3 10.0.1.4", false},
		{"own address and duplicates", []unicast{{"eth0", "10.0.1.2", "10.0.1.2 10.0.1.3 10.0.1.3"}}, "10.0.1.3", false},
	} {
		t.Run(x.name, func(t *testing.T) {
			var text []byte
			for k, i := range x.instances {
				text = fmt.Appendf(text, "vrrp_instance v%d {\ninterface %s\nvirtual_router_id %[1]d\nvirtual_ipaddress { 10.0.%[1]d.1/24 }\n", k+1, i.nic)
				if i.src != "" {
					text = fmt.Appendf(text, "unicast_src_ip %s\n", i.src)
				}
				text = fmt.Appendf(text, "unicast_peer {\n%s\n}\n}\n", strings.ReplaceAll(i.peers, " ", "\n"))
			}
			r, err := Import([]Source{{Path: confName, Text: text}}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			checkValid(t, r)
			var hosts []string
			for _, n := range r.Nodes[1:] {
				hosts = append(hosts, n.Host)
			}
			if got := strings.Join(hosts, " "); got != x.want {
				t.Errorf("the other nodes are %s, want %s", got, x.want)
			}
			if got := strings.Contains(fmt.Sprint(r.Findings), "addresses on other networks"); got != x.assumes {
				t.Errorf("the report states the assumption: %v, want %v", got, x.assumes)
			}
		})
	}
}
