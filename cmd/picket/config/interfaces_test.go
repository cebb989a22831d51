package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestUnwatchedInterfaces checks the warning about interfaces whose carrier no node watches.
func TestUnwatchedInterfaces(t *testing.T) {
	for _, c := range []struct {
		groups, interfaces int
		want               string // part of the only warning about interfaces, or "" if there must be none
	}{
		{64, 64, ""},
		{200, 64, ""},
		{65, 65, "use 65 interfaces, but picket watches only 64, so a group does not move if vlan064 or"},
		{200, 100, "use 100 interfaces, but picket watches only 64, so a group does not move if vlan064 or"},
	} {
		text := "cluster: prod\nnodes: {node1: , node2: }\ngroups:\n"
		for i := range c.groups {
			text += fmt.Sprintf("  g%d: {nodes: [node1, node2], resources: [{ip: 10.0.%[1]d.9/24, interface: vlan%03d}]}\n",
				i, (c.groups-1-i)%c.interfaces)
		}
		parsed, err := ParseCluster("c.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(parsed.Warnings, func(w string) bool { return !strings.Contains(w, "interfaces") })
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%d groups on %d interfaces: got %q, want %q", c.groups, c.interfaces, got, c.want)
		}
	}
}
