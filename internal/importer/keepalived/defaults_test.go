package keepalived

import (
	"slices"
	"strings"
	"testing"
)

// TestSingleFileNodeOrder checks that, with only one file, the order of the nodes is inferred from state and
// priority, and that the report states this assumption and its effect.
func TestSingleFileNodeOrder(t *testing.T) {
	for _, x := range []struct{ lines, first, effect string }{
		{"priority 100", "node1", "moves back"},
		{"state MASTER\npriority 50", "node1", "moves back"},
		{"state BACKUP\npriority 120", "node1", "moves back"},
		{"state BACKUP\npriority 100\nnopreempt", "node1", "does not fail back"},
		{"state BACKUP\npriority 100", "node2", "moves back"},
		{"priority 90\nnopreempt", "node2", "does not fail back"},
	} {
		conf := "vrrp_instance web {\ninterface eth0\nvirtual_ipaddress { 10.0.0.1 }\n" + x.lines + "\n}\n"
		r, err := Import([]Source{{Path: confName, Text: []byte(conf)}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		reported := slices.ContainsFunc(findingTexts(r), func(s string) bool {
			return strings.Contains(s, "assumes that web prefers "+x.first+",") && strings.Contains(s, x.effect)
		})
		if r.Groups[0].Nodes[0] != x.first || !reported {
			t.Errorf("%q: nodes %v, findings %q", x.lines, r.Groups[0].Nodes, findingTexts(r))
		}
	}
}

// TestAddressInterface checks that the interface of a virtual IP is never guessed, and is never one that exists
// only while keepalived runs.
func TestAddressInterface(t *testing.T) {
	for _, x := range []struct{ lines, flag, want string }{
		{"virtual_ipaddress { 10.0.0.1 }", "", ""},
		{"virtual_ipaddress { 10.0.0.1 }", "ens4", "ens4"},
		{"interface ens3\nvirtual_ipaddress { 10.0.0.1 }", "ens4", "ens3"},
		{"interface ens3\nuse_vmac own0\nvirtual_ipaddress { 10.0.0.1 dev own0 }", "", "ens3"},
		{"interface ens3\nuse_vmac own0\nvirtual_ipaddress { 10.0.0.1 dev ens5 }", "", "ens5"},
	} {
		r, err := Import([]Source{{Path: confName, Text: []byte("vrrp_instance web {\n" + x.lines + "\n}\n")}}, Options{Interface: x.flag})
		if err != nil {
			t.Fatal(err)
		}
		_, nic, _ := strings.Cut(r.ClusterFile(), "interface: ")
		if strings.TrimSpace(nic) != x.want || r.HasLosses() != (x.want == "") {
			t.Errorf("%q: lacks %v\n%s", x.lines, r.HasLosses(), r.ClusterFile())
		}
	}
}
