package examine

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/internal/report/status/statustest"
	"github.com/picket-ha/picket/resources/postgresql"
)

// TestListenChecks checks which virtual IPs concern a database, and what apply makes of a node's forecast for them.
func TestListenChecks(t *testing.T) {
	const (
		bare = "  web: {nodes: [node1, node2], resources: [{postgresql: 15/main, min_standbys: 0}]}\n"
		app  = "  app: {nodes: [node1, node2], with: web, resources: [{ip: 10.2.0.9/24, interface: eth1}]}\n"
	)
	db := strings.Replace(bare, "}]", "}, {ip: 10.1.0.50/24, interface: eth0}]", 1)
	moved := strings.Replace(db, ".50", ".51", 1)
	for name, c := range map[string]struct {
		groups, asked            string
		closed, locked           bool
		refused, warns, restarts bool
	}{
		"unchanged":                      {groups: db},
		"colocated group":                {groups: db + app},
		"new address":                    {groups: moved, asked: "[10.1.0.51/24]", restarts: true},
		"exposed address":                {groups: moved, asked: "[10.1.0.51/24]", closed: true, refused: true},
		"read-only sysctl":               {groups: moved, asked: "[10.1.0.51/24]", locked: true, restarts: true},
		"only a colocated group":         {groups: bare + app, asked: "[10.2.0.9/24]", restarts: true},
		"only a colocated group, closed": {groups: bare + app, asked: "[10.2.0.9/24]", closed: true, warns: true},
	} {
		s := statustest.NewScene(t, parseGroups(t, db)...)
		s.ReportReplica("postgresql:15/main", state.Copy{Node: "node1", Is: state.CopyReady, Origin: "a", Primary: true})
		s.ReportReplica("postgresql:15/main", state.Copy{Node: "node2", Is: state.CopyBusy, Why: "it is being copied"}).GrantAndStart("web", "node1")
		next := s.State.Config
		next.Groups = parseGroups(t, c.groups)
		requests, results, asked := map[ids.Node]examineRequest{}, examineResults{responses: map[ids.Node]examineResponse{}}, ""
		addListenChecks(requests, &next, &s.State.Config)
		for n, q := range requests {
			check := q.Listeners[0]
			f := postgresql.ListenForecast{Unbound: []netip.Addr{check.VirtualIPs[0].Addr()}}
			if asked = fmt.Sprint(check.VirtualIPs); c.closed {
				f = postgresql.ListenForecast{Closed: f.Unbound}
			}
			if c.locked {
				f.LockedSysctl = "/proc/sys/net/ipv4/ip_nonlocal_bind"
			}
			results.responses[n] = examineResponse{Listeners: map[ids.Resource]postgresql.ListenForecast{check.Resource.ID: f}}
		}
		var v examineReport
		restarts := results.reportListeners(&next, &s.State, &v)
		changes := WithRestarts(s.State.DescribeChanges(&next), restarts)
		forecast, _ := plan.SimulateEntry(s.State, s.Facts, state.Entry{Cmd: state.ConfigSet{Base: s.State.Revision, Config: next}}, plan.Assumptions{})
		steps := fmt.Sprint(WithRestartSteps(status.ForecastSteps(forecast), restarts))
		if strings.Contains(steps, "postgresql:15/main restarts") != c.restarts || c.restarts && strings.Contains(steps, "keeps running") {
			t.Errorf("%s: the steps are %s", name, steps)
		}
		says := func(text string) bool {
			return slices.ContainsFunc(changes, func(line string) bool { return strings.Contains(line, text) })
		}
		if asked != c.asked || (len(v.dangers) == 1) != c.refused || (len(v.warnings) == 1) != c.warns || (len(v.refusals) > 0) != c.locked ||
			says("postgresql:15/main restarts") != c.restarts || c.restarts && says("keeps running") {
			t.Errorf("%s: asked about %q, reports %+v, changes %q", name, asked, v, changes)
		}
	}
}

func parseGroups(t *testing.T, groups string) []state.GroupConfig {
	c, err := config.ParseCluster("cluster.yaml", []byte("cluster: prod\nnodes: [node1, node2]\ngroups:\n"+groups))
	if err != nil {
		t.Fatal(err)
	}
	return c.Config.Groups
}
