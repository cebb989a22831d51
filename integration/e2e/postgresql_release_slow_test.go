//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestPostgreSQLFromRelease upgrades picket node by node under a database that a release has set up. Each version
// serves as the primary for the other, and neither an upgrade nor a downgrade may restart a server.
func TestPostgreSQLFromRelease(t *testing.T) {
	old := lastRelease(t).program
	var current string
	db := newDBClusterWith(t, func(o *cluster.Options) { current, o.Lab.Picket = o.Lab.Picket, old }, "node1", "node2")
	install := func(program string, nodes ...string) func(*dbScenario) {
		return func(s *dbScenario) {
			before := s.serverStartTime("node1") + s.serverStartTime("node2")
			s.installProgram(program, "picket")
			for _, n := range nodes {
				s.replaceByReload(n)
				s.awaitInSync()
			}
			if s.serverStartTime("node1")+s.serverStartTime("node2") != before {
				s.Error("a server was restarted")
			}
		}
	}
	db.omitsMinStandbys = true
	db.runDBScenario("set-up", testDBSetup)
	db.runDBScenario("upgrade-standby", install(current, "node2"))
	db.runDBScenario("move-to-new", testDBSwitchover)
	db.runDBScenario("move-to-old", testDBSwitchover)
	db.runDBScenario("upgrade-others", install(current, "node3", "node1"))
	if db.omitsMinStandbys {
		t.Error("the status has not asked for min_standbys")
	}
	db.runDBScenario("crash-and-rewind", testDBCrashAndRewind)
	db.runDBScenario("downgrade", install(old, db.Nodes...))
	db.runDBScenario("crash-after-downgrade", func(s *dbScenario) { s.crashPrimary() })
	db.runDBScenario("upgrade-all", install(current, db.Nodes...))
	db.runDBScenario("finalize", func(s *dbScenario) {
		s.runPicket("node3", "upgrade", "finalize")
		testDBLowerLimit(s)
	})
}
