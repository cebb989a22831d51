package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestDeadlineCovers(t *testing.T) {
	const web = "resources: [{ip: 192.168.60.200/24, interface: eth0}, {systemd: dns, clone: true}, {systemd: web}]"
	for _, c := range []struct{ group, wantCovered, wantText string }{
		{"proof: expiry, deadline_covers: services, " + web, "systemd:web.service", "but not from Unix sockets"},
		{"proof: replication, deadline_covers: services, resources: [{postgresql: 17/main, min_standbys: 0}]", "postgresql:17/main", "but not from Unix sockets"},
		{"proof: expiry, deadline_covers: addresses, " + web, "", "can still use the network"},
		{"proof: expiry, " + web, "", "can still use the network"},
		{"deadline_covers: services, " + web, "", "has no effect"},
		{"proof: expiry, deadline_covers: all, " + web, "", "use addresses or services"},
	} {
		f, err := ParseCluster("c.yaml", []byte(specimenNodes+"groups:\n  web: {nodes: [node1, node2], "+c.group+"}\n"))
		if text := fmt.Sprint(f.Warnings, err); !strings.Contains(text, c.wantText) {
			t.Errorf("%s: %q lacks %q", c.group, text, c.wantText)
		}
		if err != nil {
			continue
		}
		covered := ""
		for _, r := range f.Config.Group("web").Resources {
			if r.HasServiceDeadline() {
				covered += string(r.ID)
			}
		}
		if format, _ := state.RequiredFormat(&f.Config); covered != c.wantCovered || (format == 10) != (covered != "") {
			t.Errorf("%s: %q is covered in format %d, want %q", c.group, covered, format, c.wantCovered)
		}
	}
}
