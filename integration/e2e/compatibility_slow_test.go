//go:build integration && slow

package e2e

import (
	"testing"
	"time"
)

// TestOldScripts runs every command line and API route of a release against a cluster of that release, and
// checks that the responses stay compatible after an upgrade. It uses the new binary before the upgrade is
// finalized, and the old binary afterwards.
func TestOldScripts(t *testing.T) {
	r := lastRelease(t)
	old := r.program
	commands := parseCommands(t, old)
	tc := newReleaseCluster(t, old)
	tc.scenarioTimeout = time.Duration(len(commands)) * 10 * time.Second // Each command has many command lines.
	var routes []string
	var cliResponses, apiResponses map[string]response
	tc.runScenario("the release", func(s *scenario) {
		s.installProgram(old, "picket-old")
		s.writeInputFiles()
		// The upgrade reloads every daemon and so ends this condition. Both versions must answer in the same state.
		if hasCondition(s.awaitHealthy(), "TIMING_PENDING") {
			s.replaceAllDaemons(old, s.replaceByReload)
			s.awaitQuiescent()
		}
		routes = s.discoverRoutes(old)
		cliResponses, apiResponses = s.runAllCommands("picket", commands), s.callAllRoutes(routes)
		if s.Logf("routes: %v", routes); len(routes) == 0 {
			s.Error("no routes were found")
		}
	})
	tc.runScenario("upgraded", func(s *scenario) {
		s.replaceAllDaemons(suite.binary, s.replaceByReload)
		s.awaitQuiescent()
		s.assertCompatible(cliResponses, s.runAllCommands("picket", commands))
		s.assertCompatible(apiResponses, s.callAllRoutes(routes))
	})
	tc.runScenario("final, and the old program", func(s *scenario) {
		s.runPicket(s.owner, "upgrade", "finalize")
		s.assertCompatible(cliResponses, s.runAllCommands("picket-old", commands))
		s.assertCompatible(apiResponses, s.callAllRoutes(routes))
	})
}
