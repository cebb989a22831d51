//go:build integration && slow

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestPostgreSQLDurability follows the operator's side of the strict mode, of settings that cannot start, and of snapshots.
func TestPostgreSQLDurability(t *testing.T) {
	db := newDBCluster(t, "node1", "node2")
	db.runDBScenario("set-up", func(s *dbScenario) { s.must(s.Apply(s.ctx, db.configFile(""))) })
	db.runDBScenario("strict-mode", func(s *dbScenario) {
		started := s.serverStartTime(s.primary)
		s.must(s.Apply(s.ctx, db.configFile(", min_standbys: 1")))
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.Log(s.awaitOutput("node3", "status", "db is DOWN", "min_standbys is 1"))
		s.awaitQueryResult("show synchronous_standby_names", `FIRST 2 ("`+s.standby+`", "picket: too few standbys")`)
		s.must(s.Apply(s.ctx, db.configFile("")))
		s.awaitWrites()
		if s.serverStartTime(s.primary) != started {
			s.Error("the primary was restarted")
		}
	})
	db.runDBScenario("strict-mode-without-heartbeats", func(s *dbScenario) {
		s.must(s.Apply(s.ctx, db.configFile(", min_standbys: 1")))
		for _, n := range db.dbNodes {
			s.runScript(n, "nft 'table inet beats { chain i { type filter hook input priority 0; udp dport 6940 drop; }; }'")
		}
		s.sleep(5 * time.Second) // The heartbeats have then timed out.
		s.awaitWrites()
		s.awaitQueryResult("show synchronous_standby_names", `FIRST 1 ("`+s.standby+`")`)
		for _, n := range db.dbNodes {
			s.runScript(n, "nft delete table inet beats")
		}
		s.awaitInSync()
		s.must(s.Apply(s.ctx, db.configFile("")))
	})
	db.runDBScenario("settings-that-cannot-start", func(s *dbScenario) {
		s.must(s.Apply(s.ctx, db.configFile(", parameters: {huge_pages: 'on', shared_buffers: 4TB}")))
		out := s.awaitOutput("node3", "postgresql restart db --pending", "shared_buffers = 4TB", "config rollback")
		s.Log(out, s.awaitOutput("node3", "status", "shared_buffers = 4TB"))
		s.awaitOutput("node3", "postgresql restart db --node "+s.primary, "settings that have failed")
		s.awaitOutput("node3", "group restart db", "last working server")
		s.runPicket("node3", strings.Fields(regexp.MustCompile(`config\s+rollback\s+\d+`).FindString(out))...)
	})
	db.runDBScenario("snapshots", func(s *dbScenario) {
		// The snapshot includes the node's record, so that its older checkpoint does not give it away.
		const files = "for f in $D /var/lib/picket/postgresql-*.json; do "
		whileStopped := func(script string, nodes ...string) {
			s.runPicket("node3", "group", "stop", "db")
			s.awaitStatus("db has stopped", func(st cluster.Status) bool { return st.Group("db").Owner == "" })
			for _, n := range nodes {
				s.awaitOutput("node3", "why db", n+" stopped")
				s.runScript(n, files+script+"; done")
			}
			s.pollUntil("no node still shows the files as they were during the script", func() bool {
				out, err := s.PicketQuiet(s.ctx, "node3", "group", "start", "db")
				return err == nil && !strings.Contains(out.Stderr, "a start would not use that data")
			})
		}
		whileStopped("cp -a $f $f.old", db.dbNodes...)
		s.awaitInSync()
		whileStopped("mv $f $f.new; mv $f.old $f", db.dbNodes...)
		s.Log(s.awaitOutput("node3", "status", "db is DOWN", "seems to have been restored", "accept-loss"))
		whileStopped("rm -r $f; mv $f.new $f", db.dbNodes...)
	})
}
