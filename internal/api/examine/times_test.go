package examine

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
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

// timesInspector reports the given times for every resource. If it is slow, it does so only for a patient request.
type timesInspector struct {
	fakeInspector
	times config.RequiredTimes
	slow  bool
}

func (w timesInspector) LeastTimes(ctx context.Context, _ state.ResourceConfig) (config.RequiredTimes, bool) {
	if end, ok := ctx.Deadline(); w.slow && ok && time.Until(end) < examineLocalTimeout {
		return config.RequiredTimes{Unread: "timed out"}, true
	}
	return w.times, true
}

// TestUnreadTimeouts checks that a timeout which no node has read never becomes the short default.
func TestUnreadTimeouts(t *testing.T) {
	const agent, unit, minute = "ocf: heartbeat:apache", "systemd: db.service", 70 * time.Second
	readable := &timesInspector{times: config.RequiredTimes{Start: time.Minute, Stop: time.Minute}}
	slow := &timesInspector{times: readable.times, slow: true}
	broken := &timesInspector{times: config.RequiredTimes{Unread: "no answer from systemd"}}
	for name, x := range map[string]struct {
		resource     string
		node2, node3 *timesInspector // nil if the node does not respond
		force        bool
		refusal      string
		stop         time.Duration
	}{
		"read late":                   {resource: agent, node2: slow, node3: slow, stop: minute},
		"read by one node":            {resource: unit, node2: broken, node3: readable, stop: minute},
		"read by the node that is up": {resource: unit, node3: readable, stop: minute},
		"unreadable":                  {resource: unit, node2: broken, node3: broken, refusal: "node2: no answer from systemd"},
		"unreadable or silent":        {resource: agent, node3: broken, refusal: "'stop_timeout: 5m'"},
		"no node responds":            {resource: agent, refusal: "none of the group's nodes responded"},
		"set in the file":             {resource: unit + ", stop_timeout: 5m", node2: broken, stop: 5 * time.Minute},
		"forced":                      {resource: unit, node2: broken, force: true, stop: unknownTimeout + 10*time.Second},
		"the same everywhere":         {resource: "script: /etc/init.d/db", stop: minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := config.ParseCluster("c.yaml", []byte("cluster: prod\nnodes: [node1, node2, node3]\ngroups:\n  db:\n    nodes: [node2, node3]\n"+
					"    resources:\n      - {"+x.resource+"}\n"))
				if err != nil {
					t.Fatal(err)
				}
				s, calls := state.State{Format: state.Format}, map[ids.Node]cluster.CallMux{}
				answer := func(to ids.Node, method string, body []byte) ([]byte, error) {
					return calls[to].Dispatch(t.Context(), "node1", method, body)
				}
				examiners := map[ids.Node]*Examiner{}
				for n, inspector := range map[ids.Node]*timesInspector{"node1": readable, "node2": x.node2, "node3": x.node3} {
					s.Nodes, calls[n] = append(s.Nodes, state.Node{Name: n, Role: state.Member}), cluster.CallMux{}
					if inspector != nil {
						examiners[n] = NewExaminer(ExaminerOptions{Cluster: &clustertest.Cluster{Name: n, Answer: answer}, Resources: inspector,
							Observer: clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }), Log: slog.New(slog.DiscardHandler)}, calls[n])
					}
				}
				slices.SortFunc(s.Nodes, func(a, b state.Node) int { return cmp.Compare(a.Name, b.Name) })
				_, err = examiners["node1"].ExamineConfig(t.Context(), &c, s, control.Operation{Force: x.force}, &control.Answer{})
				if x.refusal != "" {
					clustertest.RequireError(t, err, x.refusal)
				} else if got := c.Config.Groups[0].Resources[0].StopTimeout; err != nil || got != x.stop {
					t.Errorf("the stop timeout is %v (%v), want %v", got, err, x.stop)
				}
			})
		})
	}
}

// TestShortDefaultIsReported checks that an active configuration with a stop timeout that was never read raises a problem.
func TestShortDefaultIsReported(t *testing.T) {
	const id = "systemd:db.service"
	times := config.RequiredTimes{Start: time.Minute, Stop: time.Minute}
	for name, x := range map[string]struct {
		setting string
		read    config.RequiredTimes
		want    int
	}{
		"never read":      {want: 1},
		"read":            {read: times},
		"set in the file": {setting: "    stop_timeout: 10s\n"},
	} {
		c, err := config.ParseCluster("c.yaml", []byte("cluster: prod\nnodes: [node1, node2]\ngroups:\n  db:\n    nodes: [node1, node2]\n"+
			x.setting+"    resources:\n      - systemd: db.service\n"))
		if err != nil {
			t.Fatal(err)
		}
		c.ApplyRequiredTimes(map[ids.Resource]config.RequiredTimes{id: x.read})
		node := &clustertest.Cluster{Name: "node1"}
		node.SetState(state.State{Format: state.Format, Revision: 1, Config: c.Config, Nodes: []state.Node{{Name: "node1", Role: state.Member}}})
		r := NewExaminer(ExaminerOptions{Cluster: node, Resources: timesInspector{times: times}, Log: slog.New(slog.DiscardHandler)}, cluster.CallMux{})
		list := c.Config.Groups[0].Resources
		synctest.Test(t, func(t *testing.T) { r.examineLocal(t.Context(), examineRequest{Resources: list, Times: list}) })
		if got := r.Conditions(); len(got) != x.want {
			t.Errorf("%s: got %+v, want %d conditions", name, got, x.want)
		}
	}
}
