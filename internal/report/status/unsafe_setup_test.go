package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

func storedConfig(t *testing.T, rest string) *state.Config {
	t.Helper()
	c, err := config.ParseStoredCluster("", []byte("cluster: demo\nnodes: [n1, n2, n3]\n"+rest))
	if err != nil {
		t.Fatal(err)
	}
	return &c.Config
}

func expectCodes(t *testing.T, what string, got []plan.Condition, want ...reason.Code) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(c plan.Condition, code reason.Code) bool { return c.Reason.Code == code }) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// TestReviewOfStoredConfiguration checks the problems that a configuration of an older version raises until it is applied again.
func TestReviewOfStoredConfiguration(t *testing.T) {
	got := reviewConfig(storedConfig(t, "groups:\n  db: {nodes: [n1, n2], resources: [{postgresql: 17/main}]}\n"))
	expectCodes(t, "two replicas without a decision", got, reason.ConfigUnsafe)
	if text := got[0].Reason.Text(); !strings.Contains(text, "line 4") || !strings.Contains(text, "min_standbys: 1") {
		t.Errorf("the problem lacks the line or its correction: %s", text)
	}

	web := storedConfig(t, "groups:\n  web: {nodes: [n1, n2], proof: expiry, resources: [{ip: 10.0.0.9/24, interface: eth0}, {systemd: haproxy}]}\n")
	web.Groups[0].Resources[1].StopTimeout *= 2
	expectCodes(t, "a timeout from the nodes", reviewConfig(web))
	web.Groups[0].Resources[1].NetworkLife = 0
	expectCodes(t, "a service without the deadline", reviewConfig(web), reason.ConfigOutdated)
}

func TestNobodyAlerted(t *testing.T) {
	const db, web = "groups: {db: {nodes: [n1, n2, n3], resources: [{postgresql: 17/main}]}}\n", "groups: {web: {nodes: [n1], resources: [{systemd: nginx}]}}\n"
	conditions := func(text string, monitored bool) []plan.Condition {
		s := state.State{Config: *storedConfig(t, text), Nodes: []state.Node{{Name: "n1"}, {Name: "n2"}}}
		return unalertedConditions(&s, func(n state.Node) bool { return monitored && n.Name == "n2" })
	}
	expectCodes(t, "a database", conditions(db, false), reason.NobodyAlerted)
	expectCodes(t, "only a keepalive", conditions(db+"alerts: [{webhook: 'https://example.org/ping', keepalive: 1m}]\n", false), reason.NobodyAlerted)
	expectCodes(t, "a target for another group", conditions(strings.Replace(db, "{db:", "{web: {nodes: [n1], resources: [{systemd: nginx}]}, db:", 1)+
		"alerts: [{mail: ann@example.org, groups: [web]}]\n", false), reason.NobodyAlerted)
	expectCodes(t, "a target", conditions(db+"alerts: [{mail: ann@example.org}]\n", false))
	expectCodes(t, "a collector", conditions(db, true))
	expectCodes(t, "no data", conditions(web, false))
}
