//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestAgents checks how picket runs scripts and OCF agents:
//
//   - A service survives when the daemon is killed, and the next daemon adopts it.
//   - A stop leaves no process behind, whatever the script reports.
//   - Secrets are never shown.
//   - A script that hangs or floods its output does not affect anything else.
func TestAgents(t *testing.T) {
	file := clusterFile([]string{"node1", "node2", "node3"}, "", "") + appGroup
	_, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Dummy")
	hasOCFAgent := err == nil
	if hasOCFAgent {
		file += dummyResource
	} else {
		t.Log("Debian's resource-agents is not installed (make test provides it): the test runs without an OCF agent")
	}
	tc := newCluster(t)
	for _, n := range tc.Nodes {
		etc := filepath.Join(tc.Lab.Dir(), "nodes", n, "etc")
		if err := os.MkdirAll(filepath.Join(etc, "scripts"), 0o755); err != nil {
			t.Fatal(err)
		}
		for name, mode := range map[string]os.FileMode{"scripts/app": 0o755, "app.secret": 0o600} {
			text := map[string]string{"scripts/app": appScript, "app.secret": secretCanary + "\n"}[name]
			if err := os.WriteFile(filepath.Join(etc, name), []byte(text), mode); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := tc.Apply(t.Context(), file); err != nil {
		t.Fatal(err)
	}
	tc.runScenario("killed daemon", func(s *scenario) { s.testServiceSurvivesDaemonKill(hasOCFAgent) })
	tc.runScenario("secret", func(s *scenario) { s.testSecretIsHidden(hasOCFAgent) })
	tc.runScenario("another file", func(s *scenario) { s.testConfigChanges(file, hasOCFAgent) })
	tc.runScenario("moved by hand", func(s *scenario) { s.testServiceMovedByHand() })
	tc.runScenario("talks", func(s *scenario) { s.testVerboseScript() })
	tc.runScenario("leaves a process", func(s *scenario) { s.testStopLeavesProcess() })
	tc.runScenario("hangs", func(s *scenario) { s.testHangingScript() })
}

// testServiceMovedByHand checks that neither a time limit nor a command resumes the management of a service that runs on another node.
func (s *scenario) testServiceMovedByHand() {
	const script = "/etc/picket/scripts/app"
	owner := appStatus(s.before).Owner
	other := s.Nodes[(slices.Index(s.Nodes, owner)+1)%len(s.Nodes)]
	s.runPicket(owner, "group", "unmanage", "app")
	s.runOn(owner, script, "stop")
	s.runOn(other, "sh", "-c", script+" start >/dev/null 2>&1")
	s.runPicket(owner, "group", "unmanage", "app", "--for", "20s")
	s.pollUntil("the time limit is removed", func() bool { return strings.Contains(s.eventLog(), "is running on "+other+")") })
	if refusal := s.runPicketRefused(owner, "group", "manage", "app"); !strings.Contains(refusal, "stop it on "+other) {
		s.Error(refusal)
	}
	if s.isProcessAlive(owner, "/run/app/pid") {
		s.Error("the service runs twice")
	}
	s.runOn(other, script, "stop")
	s.runPicket(owner, "group", "manage", "app")
	s.pollUntil("the service runs again", func() bool { return s.isProcessAlive(owner, "/run/app/pid") })
}
