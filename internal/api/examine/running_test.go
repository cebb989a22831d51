package examine

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

const runningTestConfig = `cluster: demo
nodes: {node1: {fence: []}, node2: {fence: []}, node3: {fence: []}}
groups:
  db:
    nodes: [node1, node2]
    resources:
      - {ip: 10.9.9.9/24, interface: eth0}
      - systemd: db.service
      - {filesystem: /srv, device: "server:/srv", type: nfs}
`

// TestFindRunningGroups checks that a group is adopted on the node where it is already running, and that the
// configuration is refused if the cluster would have to start a second instance or interrupt the group.
func TestFindRunningGroups(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(runningTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	const ip, db = ids.Resource("ip:10.9.9.9"), ids.Resource("systemd:db.service")
	type runs map[ids.Node][]ids.Resource
	for name, x := range map[string]struct {
		runs  runs
		owner ids.Node // owner of the group, which so far contains only the virtual IP
		at    ids.Node
		wrong string
	}{
		"nowhere":                        {},
		"on the second node":             {runs: runs{"node2": {db}}, at: "node2"},
		"with its address":               {runs: runs{"node2": {ip, db}}, at: "node2"},
		"the address alone":              {runs: runs{"node2": {ip}}, at: "node2"},
		"the address on both":            {runs: runs{"node1": {ip}, "node2": {ip}}, wrong: "ip:10.9.9.9 on node1; ip:10.9.9.9 on node2"},
		"the address inside and outside": {runs: runs{"node2": {ip}, "node3": {ip}}, wrong: "on every node except node2"},
		"the address only outside":       {runs: runs{"node3": {ip}}},
		"its address elsewhere":          {runs: runs{"node1": {ip}, "node2": {db}}, at: "node2", wrong: "on more than one node: ip:10.9.9.9 on node1; systemd:db.service on node2"},
		"twice":                          {runs: runs{"node1": {db}, "node2": {db}}, at: "node1", wrong: "on more than one node"},
		"on a node that is none of its":  {runs: runs{"node3": {db}}, wrong: "add node3 to its nodes"},
		"there, and on one of its":       {runs: runs{"node2": {db}, "node3": {db}}, at: "node2"},
		"new where the group is":         {runs: runs{"node1": {db}}, owner: "node1"},
		"new, and elsewhere":             {runs: runs{"node2": {db}}, owner: "node1", wrong: "picket group move db --to node2"},
	} {
		s := state.State{Format: state.Format}
		if x.owner != "" {
			old := *c.Config.Group("db")
			old.Resources = old.Resources[:1]
			s.Config.Groups = []state.GroupConfig{old}
			s.Groups = []state.Group{{Name: "db", Epoch: 7, LastEpoch: 7, Owner: ids.Incarnation{Node: x.owner}, Held: old.Resources}}
		}
		e := examineResults{responses: map[ids.Node]examineResponse{}}
		for _, n := range []ids.Node{"node1", "node2", "node3"} {
			e.responses[n] = examineResponse{Running: map[ids.Resource]bool{ip: false, db: false}}
			for _, r := range x.runs[n] {
				e.responses[n].Running[r] = true
			}
		}
		var v examineReport
		at := e.findExternallyStartedGroups(c, s, resourcesNotStartedByCluster(c.Config, s), &v)["db"]
		if wrong := strings.Join(v.refusals, "\n"); at != x.at || (wrong == "") != (x.wrong == "") || !strings.Contains(wrong, x.wrong) {
			t.Errorf("%s: got running node %q, refusals %q", name, at, wrong)
		}
		want := slices.Contains(x.runs["node1"], db) || slices.Contains(x.runs["node2"], db)
		if adopted := e.findAdoptedResources(&c.Config, resourcesNotStartedByCluster(c.Config, s)); (adopted[db] != "") != want {
			t.Errorf("%s: got adopted resources %v", name, adopted)
		}
		if len(v.notes) > 0 {
			t.Errorf("%s: notes %q", name, v.notes)
		}
	}
}

// TestUnstartedResources checks that the nodes are not searched for resources that the cluster runs, even if
// those move to another group, or for resources that may run on every node.
func TestUnstartedResources(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(runningTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	db := c.Config.Groups[0]
	if got := resourcesNotStartedByCluster(c.Config, state.State{})["db"]; len(got) != 2 {
		t.Errorf("new group: got unstarted resources %v, want 2", got)
	}
	for _, name := range []ids.Group{"db", "data"} {
		old := db
		old.Name = name
		s := state.State{
			Format: state.Format,
			Config: state.Config{Groups: []state.GroupConfig{old}},
			Groups: []state.Group{
				{Name: name, Epoch: 7, LastEpoch: 7, Owner: ids.Incarnation{Node: "node1"}, Held: old.Resources},
			},
		}
		if got := resourcesNotStartedByCluster(c.Config, s)["db"]; len(got) != 0 {
			t.Errorf("running group %s: got unstarted resources %v, want none", name, got)
		}
	}
}

// TestNoteUnknownRunState checks that a node gets a note if it cannot tell whether a resource is running.
func TestNoteUnknownRunState(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(runningTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	e, v := examineResults{responses: map[ids.Node]examineResponse{"node1": {}}}, examineReport{}
	e.findExternallyStartedGroups(c, state.State{}, map[ids.Group][]state.ResourceConfig{"db": c.Config.Groups[0].Resources[1:2]}, &v)
	if got := strings.Join(v.notes, "\n"); !strings.Contains(got, "c.yaml:8:9: on node1: picket cannot tell whether the resource is already running") {
		t.Errorf("notes %q", got)
	}
}

func TestDuplicateAddresses(t *testing.T) {
	present := examineResponse{Running: map[ids.Resource]bool{"ip:10.9.9.9": true}}
	e := examineResults{responses: map[ids.Node]examineResponse{"node1": present, "node2": present}}
	for options, want := range map[string]bool{"/24": true, "/32, announce: none": false, "/32, announce: bgp": false} {
		c, err := config.ParseCluster("c.yaml", []byte(strings.Replace(runningTestConfig, "/24", options, 1)))
		if err != nil {
			t.Fatal(err)
		}
		g := c.Config.Groups[0]
		conflict := e.findDuplicateAddresses(g, "node2", g.Resources)
		if (conflict != nil) != want {
			t.Errorf("%s: got the conflict %v, want one: %t", options, conflict, want)
		} else if want && !strings.Contains(conflict.fix, "except node2") {
			t.Errorf("the advice %q does not keep the address on the active node", conflict.fix)
		}
	}
}
