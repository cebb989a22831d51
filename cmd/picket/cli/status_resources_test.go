package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestGroupResources checks the resource lists at 80 columns. The first group comes from an older daemon, which reports
// no addresses.
func TestGroupResources(t *testing.T) {
	running := control.ReasonText{Code: "GROUP_RUNS", Text: "running"}
	s := control.Status{Groups: []control.GroupStatus{
		{Name: "old", Wanted: "started", State: "running", Owner: "node1", Reason: running, Addresses: []string{"192.0.2.1"},
			Resources: []control.ResourceStatus{{ID: "ip:192.0.2.1", Kind: "ip"}, {ID: "systemd:nginx.service", Kind: "systemd"}}},
		{Name: "db", Wanted: "started", State: "failed", Addresses: []string{"192.0.2.2"},
			Resources: []control.ResourceStatus{{ID: "ocf:vip", Kind: "ocf"},
				{ID: "filesystem:/srv", Kind: "filesystem", Failure: &control.ResourceFailure{Node: "node2", Text: "no such device"}}}},
		{Name: "hosting", Wanted: "started", State: "running", Owner: "node2", Reason: running},
	}}
	for i := range 200 {
		s.Groups[2].Addresses = append(s.Groups[2].Addresses, fmt.Sprintf("2001:db8:1234:5678::%x", i+1))
	}
	render := func(all bool) string {
		var b strings.Builder
		renderGroups(&b, s, all)
		text := colorize(fitToWidth(b.String(), defaultWidth), nil)
		checkConsoleText(t, text)
		return text
	}
	checkGolden(t, "status_resources.txt", render(false))
	if n := strings.Count(render(true), "2001:db8:"); n != 200 {
		t.Errorf("--all lists %d of 200 addresses", n)
	}
}
