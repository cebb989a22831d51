//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestUpgrade exercises a cluster of each release and upgrades it while clients and operators are active. It
// then downgrades the cluster with each method of replacing a daemon, and finally finalizes the upgrade. No
// stored history may be lost.
func TestUpgrade(t *testing.T) {
	forEachRelease(t, func(t *testing.T, old release) {
		tc := newReleaseCluster(t, old.program)
		tc.runScenario("used", (*scenario).exerciseCluster)
		tc.runScenario("upgrade", func(s *scenario) {
			s.assertNonDisruptive(func() {
				s.installProgram(suite.binary, "picket")
				if old.hasCurrentFormat() {
					s.assertNothingToFinalize(s.owner)
				} else if output := s.runPicketRefused(s.owner, "upgrade", "finalize"); !strings.Contains(output, "runs an older") {
					s.Errorf("finalize where an older daemon runs: %s", output)
				}
				s.upgradeLeaderLast(old)
			})
		})
		tc.runScenario("used with the new one", (*scenario).exerciseCluster)
		tc.runScenario("back by reload", func(s *scenario) {
			s.assertNonDisruptive(func() { s.replaceAllDaemons(old.program, s.replaceByReload) })
		})
		for _, way := range []struct {
			name string
			of   func(*scenario) func(string)
		}{
			{"crash", func(s *scenario) func(string) { return s.replaceByCrash }},
			{"stop and start", func(s *scenario) func(string) { return s.replaceByRestart }},
			{"reboot", func(s *scenario) func(string) { return s.replaceByReboot }},
		} {
			tc.runScenario("back by "+way.name, func(s *scenario) {
				s.replaceAllDaemons(suite.binary, s.replaceByReload)
				s.moveApp() // The old version must be able to stop a service that the new one started.
				before := s.storedHistory()
				s.replaceAllDaemons(old.program, way.of(s))
				s.moveApp()
				s.assertHistoryPreserved(before, s.storedHistory())
				s.assertNoFencing()
			})
		}
		tc.runScenario("final", func(s *scenario) { s.upgradeAndFinalize(old) })
		tc.runScenario("used at last", (*scenario).exerciseCluster)
	})
}

// TestUpgradeOfSnapshots checks that this version reads the Raft snapshots of each release, and that each
// release reads the snapshots of this version.
func TestUpgradeOfSnapshots(t *testing.T) {
	// Filling the logs keeps two cores busy, so the releases run in parallel only with each other.
	t.Run("releases", testUpgradeOfSnapshots)
}

func testUpgradeOfSnapshots(t *testing.T) {
	forEachRelease(t, func(t *testing.T, old release) {
		tc := newReleaseCluster(t, old.program)
		tc.runScenario("a long log", func(s *scenario) {
			const entries = 8192                                             // the largest SnapshotThreshold of any release
			for st := s.before; st.Index <= entries; st = s.awaitHealthy() { // A busy daemon refuses some of the requests.
				s.floodWithCommands(st.Leader, "idle", 384, 8)
				// In 0.3.0, commands that change nothing do not advance st.Index, and a long run of them delays lease renewals.
				s.runPicket(st.Leader, "group", "stop", "idle")
				s.runPicket(st.Leader, "group", "start", "idle")
			}
		})
		tc.runScenario("used", (*scenario).exerciseCluster)
		tc.runScenario("a snapshot", func(s *scenario) { // Raft checks whether to take a snapshot every two to four minutes.
			s.awaitStatusWithin(4*time.Minute+actionTimeout, "a node has a snapshot", func(cluster.Status) bool { return len(s.listSnapshots()) > 0 })
		})
		tc.runScenario("upgrade", func(s *scenario) {
			s.assertNonDisruptive(func() { s.replaceAllDaemons(suite.binary, s.replaceByReload) })
		})
		tc.runScenario("used with the new one", (*scenario).exerciseCluster)
		tc.runScenario("back", func(s *scenario) {
			s.assertNonDisruptive(func() {
				for _, deleted := range s.listSnapshots() { // A daemon replaces a deleted snapshot with a new one.
					s.must(os.RemoveAll(deleted))
					s.awaitStatus("a new snapshot is made", func(cluster.Status) bool {
						return slices.ContainsFunc(s.listSnapshots(), func(path string) bool { return filepath.Dir(path) == filepath.Dir(deleted) })
					})
				}
				// Collect the events for the audit. The first release reports no events from before its
				// snapshot.
				_, err := s.Events(s.ctx)
				s.must(err)
				s.replaceAllDaemons(old.program, s.replaceByReload)
			})
		})
		tc.runScenario("final", func(s *scenario) { s.upgradeAndFinalize(old) })
	})
}
