package health

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var (
	database = state.ResourceConfig{ID: "postgresql:17/main", Copies: state.Promoted, Other: &state.Other{Kind: "postgresql"}}
	mirror   = state.ResourceConfig{ID: "drbd:r0", Copies: state.Promoted, Other: &state.Other{Kind: "drbd"}}
	clone    = state.ResourceConfig{ID: "systemd:cache.service", Copies: state.Cloned, Systemd: &state.SystemdResource{}}
	probe    = state.ResourceConfig{ID: "tcp:db:port", Copies: state.Cloned, Other: &state.Other{Kind: "tcp"}, Check: &state.HealthCheck{}}
	service  = state.ResourceConfig{ID: "systemd:app.service", Systemd: &state.SystemdResource{}}
)

// node is what a test says about the node n1. Its clock reads one second.
type node struct {
	state   state.State
	served  core.ServedGroup
	replica Replica
}

// newNode returns a node with a healthy synchronous replica that lags by 1 MB, in a group db that owner is serving.
func newNode(owner ids.Node, resource state.ResourceConfig) *node {
	n := &node{replica: Replica{Ready: true, CheckedUntil: 2 * time.Second, Lag: 1 << 20, Synchronous: true, ReportedUntil: 2 * time.Second}}
	resources := []state.ResourceConfig{resource}
	n.state.Nodes = []state.Node{{Name: "n1", Session: 7}}
	n.state.Config.Groups = []state.GroupConfig{{Name: "db", Nodes: []ids.Node{"n1", "n2"}, Resources: resources}}
	n.state.Groups = []state.Group{{Name: "db", Owner: ids.Incarnation{Node: owner}, Epoch: 1, Held: resources}}
	if owner == "n1" {
		n.served = core.ServedGroup{Name: "db", Status: core.ServiceAvailable, Until: 2 * time.Second}
		n.replica.Primary = resource.Copies == state.Promoted
	}
	return n
}

func (n *node) serving() *core.Serving {
	if n.served.Name == "" {
		return &core.Serving{}
	}
	return &core.Serving{Groups: []core.ServedGroup{n.served}}
}

func (n *node) status(t *testing.T, target string) int {
	t.Helper()
	u, err := url.ParseRequestURI(target)
	if err != nil {
		t.Fatal(err)
	}
	c, refused := parseCheck(http.MethodGet, u)
	v := verdict{refusal: refused}
	if refused == nil {
		v = decide(facts{time.Second, "n1", n.serving(), &n.state, func(ids.Resource) Replica { return n.replica }}, c)
	}
	switch {
	case v.refusal != nil:
		return v.refusal.status
	case v.ok:
		return http.StatusOK
	}
	return http.StatusServiceUnavailable
}

// TestDecide checks which paths answer 200 in each situation.
func TestDecide(t *testing.T) {
	const (
		active = "/ /primary /master /leader /read-write /read-only /read-only-sync "
		all    = active + "/replica /replica?lag=1MB /replica?lag=1023kB /sync /async /health"
	)
	for _, c := range []struct {
		name     string
		owner    ids.Node
		resource state.ResourceConfig
		change   func(*node)
		want     string
	}{
		{"primary", "n1", database, func(*node) {}, active + "/health"},
		{"primary whose lease has ended", "n1", database, func(n *node) { n.served.Until = time.Second }, "/health"},
		{"primary that is draining", "n1", database, func(n *node) { n.served.Status = core.ServiceUnavailable }, "/health"},
		{"owner that is being promoted", "n1", database, func(n *node) { n.served.Status, n.replica.Primary = core.ServiceUnavailable, false }, "/health"},
		{"unmanaged owner that was demoted by hand", "n1", database, func(n *node) { n.state.Groups[0].Unmanaged, n.replica.Primary = true, false }, "/health"},
		{"synchronous standby", "n2", database, func(*node) {}, "/read-only /read-only-sync /replica /replica?lag=1MB /sync /health"},
		{"asynchronous standby", "n2", database, func(n *node) { n.replica.Synchronous = false }, "/read-only /replica /replica?lag=1MB /async /health"},
		{"standby without news from the primary", "n2", database, func(n *node) { n.replica.ReportedUntil = time.Second }, "/read-only /replica /health"},
		{"standby whose last check is old", "n2", database, func(n *node) { n.replica.CheckedUntil = time.Second }, ""},
		{"standby that is about to stop", "n2", database, func(n *node) { n.replica.Withdrawn = true }, ""},
		{"failed standby", "n2", database, func(n *node) { n.replica.Ready = false }, ""},
		{"unexpected primary", "n2", database, func(n *node) { n.replica.Primary = true }, "/health"},
		{"service here", "n1", service, func(*node) {}, active + "/health"},
		{"service elsewhere", "n2", service, func(*node) {}, ""},
		{"clone on the active node", "n1", clone, func(*node) {}, active + "/health"},
		{"clone on another node", "n2", clone, func(*node) {}, "/health"},
		{"cloned check on another node", "n2", probe, func(*node) {}, ""},
		{"failed cloned check on the active node", "n1", probe, func(n *node) { n.replica.Ready = false }, active + "/health"},
		{"failed clone on the active node", "n1", clone, func(n *node) { n.replica.Ready = false }, ""},
	} {
		n := newNode(c.owner, c.resource)
		c.change(n)
		var got []string
		for _, path := range strings.Fields(all) {
			status := n.status(t, "/groups/db"+path)
			if status == http.StatusOK {
				got = append(got, path)
			}
			if root := n.status(t, path); c.resource.Copies == state.Promoted && root != status {
				t.Errorf("%s: %s gives %d at the root, but %d for the group", c.name, path, root, status)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got 200 for %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRequests(t *testing.T) {
	n := newNode("n2", database)
	for target, want := range map[string]int{
		"/replica/": 200, "/synchronous": 200, "/groups/db": 503, "/groups/unknown": 503, "/groups/unknown/health": 503,
		"/replica?lag=1048576": 200, "/replica?lag=1048575": 503, "/replica?lag=0": 503, "/replica?lag=1024kB": 200,
		"/replica?lag=0.5%20GB": 200, "/replica?lag=1mb": 200, "/read-only?lag=1B": 503,
		"/replica?lag=": 400, "/replica?lag=-1": 400, "/replica?lag=5s": 400, "/replica?lag=1&lag=2": 400,
		"/replica?lag=9999999TB": 400, "/replica?lagg=1": 400, "/replica?tag_zone=a": 400, "/replica?lag=%zz": 400,
		"/groups": 404, "/groups/": 404, "/groups/db/x": 404, "/groups/db/replica/x": 404, "/metrics": 404, "/patroni": 404, "*": 404,
	} {
		if got := n.status(t, target); got != want {
			t.Errorf("%s: got %d, want %d", target, got, want)
		}
	}
}

func TestRootGroup(t *testing.T) {
	for _, c := range []struct {
		resources []state.ResourceConfig
		want      ids.Group
	}{
		{[]state.ResourceConfig{service, clone}, ""},
		{[]state.ResourceConfig{service, mirror}, "b"},
		{[]state.ResourceConfig{mirror, database}, "b"},
		{[]state.ResourceConfig{mirror, mirror}, ""},
		{[]state.ResourceConfig{database, database}, ""},
	} {
		conf := state.Config{Groups: []state.GroupConfig{{Name: "a", Resources: c.resources[:1]}, {Name: "b", Resources: c.resources[1:]}}}
		if got, ok := RootGroup(&conf); got != c.want || ok != (c.want != "") {
			t.Errorf("%s and %s: got %q, %t, want %q", c.resources[0].ID, c.resources[1].ID, got, ok, c.want)
		}
	}
}
