package operate

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestRequiredTimes checks that the longest time of any node is used, and that a node which does not respond
// never shortens a current time.
func TestRequiredTimes(t *testing.T) {
	db, web := ids.Resource("script:/etc/init.d/db"), ids.Resource("ip:10.0.0.9")
	group := func(stop time.Duration) state.Config {
		return state.Config{
			Groups: []state.GroupConfig{{
				Name:  "db",
				Nodes: []ids.Node{"node1", "node2"},
				Resources: []state.ResourceConfig{
					{ID: db, StopTimeout: stop, Script: &state.ScriptResource{Path: "/etc/init.d/db"}},
					{ID: web, IP: &state.IPResource{}},
				},
			}},
		}
	}
	response := func(d time.Duration) examineResponse {
		return examineResponse{Times: map[ids.Resource]config.RequiredTimes{db: {Stop: d}}}
	}
	busy := response(0)
	busy.UnreadTimes = []ids.Resource{db}
	for _, c := range []struct {
		name    string
		answers map[ids.Node]examineResponse
		was     time.Duration
		want    time.Duration
	}{
		{
			"the longest",
			map[ids.Node]examineResponse{"node1": response(time.Minute), "node2": response(2 * time.Minute)},
			400 * time.Second,
			2 * time.Minute,
		},
		{"one is silent", map[ids.Node]examineResponse{"node1": response(time.Minute)}, 130 * time.Second, 2 * time.Minute},
		{"one is older", map[ids.Node]examineResponse{"node1": response(time.Minute), "node2": {}}, 0, time.Minute},
		{"both are busy", map[ids.Node]examineResponse{"node1": busy, "node2": busy}, 130 * time.Second, 2 * time.Minute},
		{"nobody says anything", nil, 130 * time.Second, 2 * time.Minute},
	} {
		e := examineResults{responses: c.answers}
		if got := e.requiredTimes(group(0), group(c.was))[db].Stop; got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestUnchangedConfigRequestsOnlyTimes checks that applying an unchanged configuration requests only timeouts
// from the nodes, so that a missing response is not reported.
func TestUnchangedConfigRequestsOnlyTimes(t *testing.T) {
	c := state.Config{
		Groups: []state.GroupConfig{{
			Name:  "db",
			Nodes: []ids.Node{"node1"},
			Resources: []state.ResourceConfig{
				{ID: "script:/etc/init.d/db", Script: &state.ScriptResource{Path: "/etc/init.d/db"}},
			},
		}},
	}
	nodes := []state.Node{{Name: "node1", Role: state.Member}}
	if q := buildExamineRequests(c, c, nodes, false)["node1"]; len(q.Times) != 1 || q.hasPrerequisiteChecks() {
		t.Errorf("unchanged configuration: got request %+v, want only the required times", q)
	}
	if q := buildExamineRequests(c, c, nodes, true)["node1"]; len(q.Times) != 1 || !q.hasPrerequisiteChecks() {
		t.Errorf("dry run: got request %+v, want the required times and prerequisite checks", q)
	}
}

// TestUnreadTimesWarnings checks that apply warns only if a busy node leaves a resource with the default stop timeout.
func TestUnreadTimesWarnings(t *testing.T) {
	const unit = "systemd:db.service"
	e := examineResults{responses: map[ids.Node]examineResponse{"node1": {UnreadTimes: []ids.Resource{unit}}}}
	for _, x := range []struct {
		name, setting string
		required      time.Duration
		want          int
	}{
		{"unknown", "", 0, 1},
		{"known from another node", "", time.Minute, 0},
		{"set in the file", "    stop_timeout: 5m\n", 0, 0},
	} {
		c, err := config.ParseCluster("c.yaml", []byte("cluster: prod\nnodes: [node1, node2]\ngroups:\n  db:\n    nodes: [node1, node2]\n"+
			x.setting+"    resources:\n      - systemd: db.service\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := e.unreadTimesWarnings(c, map[ids.Resource]config.RequiredTimes{unit: {Stop: x.required}}); len(got) != x.want {
			t.Errorf("%s: got %q, want %d warnings", x.name, got, x.want)
		}
	}
}
