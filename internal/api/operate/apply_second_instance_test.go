package operate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

func TestRestrictionsOfMovedResources(t *testing.T) {
	config := func(name ids.Group, resource ids.Resource) state.Config {
		return state.Config{Groups: []state.GroupConfig{{Name: name, Nodes: []ids.Node{"n1", "n2"}, Resources: []state.ResourceConfig{{ID: resource}}}}}
	}
	renamed := config("pg", "disk")
	split := state.Config{Groups: append(config("db", "address").Groups, renamed.Groups...)}
	for _, c := range []struct {
		name    string
		group   state.Group
		next    state.Config
		force   bool
		refusal string
	}{
		{name: "no request", next: renamed},
		{name: "unmanaged", group: state.Group{Unmanaged: true}, next: renamed, refusal: "group db is unmanaged"},
		{name: "unmanaged and forced", group: state.Group{Unmanaged: true}, next: renamed, force: true},
		{name: "unmanaged and unchanged", group: state.Group{Unmanaged: true}, next: config("db", "disk")},
		{name: "unmanaged and removed", group: state.Group{Unmanaged: true}, next: config("web", "address")},
		{name: "unmanaged and split", group: state.Group{Unmanaged: true}, next: split, refusal: "would not apply to group pg"},
		{name: "maintenance", group: state.Group{Epoch: 1, Owner: ids.Incarnation{Node: "n1"}}, next: renamed, refusal: "maintenance mode"},
		{name: "stopped", group: state.Group{Stopped: true, StoppedBy: "root"}, next: renamed, refusal: "group db is stopped"},
		{name: "banned", group: state.Group{Bans: []state.Ban{{Node: "n2"}}}, next: renamed, refusal: "banned from n2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.group.Name = "db"
			s := state.State{Config: config("db", "disk"), Groups: []state.Group{c.group}, Nodes: []state.Node{{Name: "n1", Maintenance: true}}}
			err := refuseSecondInstance(&s, &c.next, c.force)
			if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("got the refusal %v, want %q", err, c.refusal)
			}
		})
	}
}
