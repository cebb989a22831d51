package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestUnwatchedInterfaces checks the refusal of interfaces whose carrier no node watches.
func TestUnwatchedInterfaces(t *testing.T) {
	for _, c := range []struct {
		interfaces int
		want       string // part of the error, or "" if there must be none
	}{
		{256, ""},
		{257, "use 257 interfaces, but picket watches only 256, so a group does not move if vlan256 or"},
		{400, "use 400 interfaces, but picket watches only 256, so a group does not move if vlan256 or"},
	} {
		text := "cluster: prod\nnodes: {node1: , node2: }\ngroups:\n"
		for i := range 200 {
			text += fmt.Sprintf("  g%d:\n    nodes: [node1, node2]\n    resources:\n", i)
			for j := range 2 {
				text += fmt.Sprintf("      - {ip: 10.%d.%d.9/24, interface: vlan%03d}\n", j, i, (399-2*i-j)%c.interfaces)
			}
		}
		_, err := ParseCluster("c.yaml", []byte(text))
		if (err != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%d interfaces: got %v, want %q", c.interfaces, err, c.want)
		}
	}
}
