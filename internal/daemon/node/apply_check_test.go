//go:build integration

package node

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// TestApplyChecksPrerequisites checks that both apply and a dry run refuse a configuration that needs something
// that no node has, and that --force overrides the refusal.
func TestApplyChecksPrerequisites(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("demo")
	good := tc.clusterFile("demo", "web")
	if a := tc.apply(good); len(a.Findings) != 0 {
		t.Errorf("valid configuration: got findings %v, want none", a.Findings)
	}
	bad := strings.Replace(tc.clusterFile("demo", "web", "shop"), "  shop:", "  shop:\n    # its NIC is misspelt", 1)
	at := strings.LastIndex(bad, serviceNIC)
	bad = bad[:at] + "eno9" + bad[at+len(serviceNIC):]
	n := tc.waitForLeader().runningNode()
	for _, kind := range []string{"apply-check", "apply"} {
		_, err := n.operations.Operate(t.Context(), control.Operation{Kind: kind, File: "c.yaml", Text: bad})
		var e *control.Error
		if !errors.As(err, &e) || e.Class != control.ClassRefused ||
			!strings.Contains(e.Text, "no node can run group shop: c.yaml:") ||
			!strings.Contains(e.Text, "eno9 does not exist") ||
			!strings.Contains(e.Action, "--force") {
			t.Errorf("%s: %v", kind, err)
		}
	}
	// A node reports an RPC method that it does not know.
	_, err := n.caller.CallIdempotent(timeoutContext(t, waitTimeout), ids.Node(tc.follower().name), "a-call-of-tomorrow", nil)
	var re *mesh.RemoteError
	if !errors.As(err, &re) || re.Code != cluster.CodeUnknownMethod {
		t.Errorf("%v", err)
	}
	a, err := n.operations.Operate(t.Context(), control.Operation{Kind: "apply", File: "c.yaml", Text: bad, Force: true})
	if err != nil || len(a.Findings) != 3 || a.Findings[0].Kind != control.FindingMissing || a.Findings[0].Line == 0 ||
		len(a.Warnings) == 0 {
		t.Errorf("forced: %v %+v", err, a)
	}
}

// TestApplyChecksWatchdogs checks that a configuration is refused if no node can use the watchdog that it
// declares, and that the forecast starts the group on a node that can.
func TestApplyChecksWatchdogs(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	fakes := installFakeWatchdogs(tc)
	hold := func(m *testMachine, by ...watchdog.Process) { fakes[m.paths.StateDir].SetHolders(by...) }
	for _, m := range tc.machines {
		hold(m, watchdog.Process{PID: 2, Name: "watchdog"})
	}
	tc.form("demo")
	file := tc.clusterFileWithWatchdogs("demo", "web")
	for _, kind := range []string{"apply-check", "apply"} {
		_, err := tc.waitForLeader().operate(control.Operation{Kind: kind, File: "c.yaml", Text: file})
		var e *control.Error
		if !errors.As(err, &e) || e.Class != control.ClassRefused ||
			!strings.Contains(e.Text, "no node can run group web: c.yaml:6:9: on node1, node2, node3: /dev/watchdog0 is held by") {
			t.Errorf("%s: %v", kind, err)
		}
	}
	a := tc.waitForLeader().mustOperate(control.Operation{Kind: "apply-check", Text: file, Force: true})
	if !slices.Equal(forecastSteps(a), []string{"held web"}) {
		t.Errorf("forced: %+v", a.Steps)
	}
	a = tc.waitForLeader().mustOperate(control.Operation{Kind: "apply-check", Text: tc.clusterFile("demo", "web")})
	if !slices.Equal(forecastSteps(a), []string{"grant web", "start web"}) {
		t.Errorf("without watchdogs: got steps %+v, want grant web, start web", a.Steps)
	}

	hold(tc.machines[2])
	a = tc.apply(file)
	if !slices.Equal(forecastSteps(a), []string{"grant web", "start web"}) || a.Steps[1].Node != "node3" ||
		!strings.Contains(strings.Join(a.Warnings, "\n"), "on node1, node2: /dev/watchdog0 is held by") {
		t.Errorf("only one node has a usable watchdog: got %+v, want a start on node3 and a warning about the others", a)
	}
	tc.waitForGroup("web", tc.machines[2])
}
