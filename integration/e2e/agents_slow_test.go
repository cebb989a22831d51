//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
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
	tc.runScenario("talks", func(s *scenario) { s.testVerboseScript() })
	tc.runScenario("leaves a process", func(s *scenario) { s.testStopLeavesProcess() })
	tc.runScenario("hangs", func(s *scenario) { s.testHangingScript() })
}
