//go:build integration && slow

package e2e

import (
	"testing"
)

// Every command line and route of a release is given to its cluster, and again after the upgrade: by the new program
// while the way back is open, and by the old one when it is closed.
func TestOldScripts(t *testing.T) {
	eachRelease(t, func(t *testing.T, r release) {
		old := r.program
		commands := commandsOf(t, old)
		w := formOld(t, old)
		var routes []string
		var lines, calls map[string]answer
		w.story("the release", func(s *story) {
			s.install(old, "picket-old")
			s.inputs()
			// The upgrade reloads every daemon and so ends this condition. Both versions must answer in the same state.
			if has(s.well(), "TIMING_PENDING") {
				s.replaceAll(old, s.byReload)
				s.atRest()
			}
			routes = s.routesOf(old)
			lines, calls = s.ask("picket", commands), s.call(routes)
			if s.Logf("routes: %v", routes); len(routes) == 0 {
				s.Error("no routes were found")
			}
		})
		w.story("upgraded", func(s *story) {
			s.replaceAll(shared.picket, s.byReload)
			s.atRest()
			s.answersAs(lines, s.ask("picket", commands))
			s.answersAs(calls, s.call(routes))
		})
		w.story("final, and the old program", func(s *story) {
			s.picket(s.owner, "upgrade", "finalize")
			s.answersAs(lines, s.ask("picket-old", commands))
			s.answersAs(calls, s.call(routes))
		})
	})
}
