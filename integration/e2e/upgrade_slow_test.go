//go:build integration && slow

package e2e

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestUpgrade exercises a cluster of the last release and upgrades it while clients and operators are active. It
// then downgrades the cluster with each method of replacing a daemon, and finally finalizes the upgrade. No
// stored history may be lost.
func TestUpgrade(t *testing.T) {
	old := lastRelease(t)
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
}

// TestSkippedReleases replaces each release before the last with this version. The reload must be refused without harm. The steps
// that the refusal names must keep all stored history, even if the active node does not come back until later.
func TestSkippedReleases(t *testing.T) {
	for _, commit := range history.Releases[:len(history.Releases)-1] {
		t.Run(commit, func(t *testing.T) {
			old, err := history.Build(t.Context(), commit, t.TempDir())
			if errors.Is(err, history.ErrCommitNotFound) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			tc := newReleaseCluster(t, old)
			tc.runScenario("used", (*scenario).exerciseCluster)
			tc.runScenario("reload", func(s *scenario) {
				s.installProgram(suite.binary, "picket")
				if output := s.runPicketRefused(s.owner, "reload"); !strings.Contains(output, "stop picket on all nodes") {
					s.Errorf("the refusal does not name the steps: %s", output)
				}
				s.installProgram(old, "picket")
				s.assertNotMoved(s.awaitHealthy())
				s.assertNoOutage()
			})
			tc.runScenario("stop and start", (*scenario).migrateWithoutOwner)
			tc.runScenario("used with the new one", (*scenario).exerciseCluster)
		})
	}
}

// migrateWithoutOwner stops all daemons and starts this version, on the node of the group web only when the others have migrated the log.
func (s *scenario) migrateWithoutOwner() {
	before, others := s.storedHistory(), s.otherMembers()
	for _, n := range append([]string{s.owner}, others...) {
		_, err := s.Events(s.ctx) // The first release does not store its events, and the audit needs all of them.
		s.must(err)
		s.must(s.Lab.StopDaemon(s.ctx, n))
	}
	s.installProgram(suite.binary, "picket")
	for _, n := range others {
		s.must(s.Lab.StartDaemon(s.ctx, n))
	}
	s.awaitStatus("the groups run without "+s.owner, func(st cluster.Status) bool {
		return st.Group(cluster.WebGroup).State == "running" && appStatus(st).State == "running"
	})
	s.must(s.Lab.StartDaemon(s.ctx, s.owner))
	s.awaitHealthy()
	s.assertHistoryPreserved(before, s.storedHistory())
	s.assertNothingToFinalize(s.owner)
}

var stateArchive = flag.String("record-state", "", "make TestUpgradeOfSnapshots save a state directory of the last release in this zip file")

// archiveStateDirectory saves the state directory of a node that has a snapshot, together with what the node reports about it.
func (s *scenario) archiveStateDirectory() {
	lib := filepath.Join(s.listSnapshots()[0], "../../..")
	node, tree := filepath.Base(filepath.Dir(lib)), s.TempDir()
	s.must(os.Mkdir(filepath.Join(tree, "reported"), 0o755))
	for _, command := range []string{"status --json", "config show", "config history --json", "fence history --json"} {
		name := strings.ReplaceAll(strings.ReplaceAll(command, " --", "."), " ", "-")
		s.must(os.WriteFile(filepath.Join(tree, "reported", name), []byte(s.runPicket(node, strings.Fields(command)...)), 0o644))
	}
	s.must(s.Lab.PauseDaemon(s.ctx, node))
	s.must(os.CopyFS(filepath.Join(tree, "state"), os.DirFS(lib)))
	s.must(s.Lab.ResumeDaemon(s.ctx, node))
	s.must(os.RemoveAll(filepath.Join(tree, "state", "agents"))) // The daemon creates these links to the host's programs when it starts.
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	s.must(errors.Join(w.AddFS(os.DirFS(tree)), w.Close()))
	s.must(os.WriteFile(*stateArchive, archive.Bytes(), 0o644))
}

// TestUpgradeOfSnapshots checks that this version reads the Raft snapshots of the last release, and that this
// release reads the snapshots of this version.
func TestUpgradeOfSnapshots(t *testing.T) {
	old := lastRelease(t)
	tc := newReleaseCluster(t, old.program)
	tc.runScenario("used", (*scenario).exerciseCluster)
	tc.runScenario("a long log", func(s *scenario) {
		const entries = 1024                                             // the release's SnapshotThreshold
		for st := s.before; st.Index <= entries; st = s.awaitHealthy() { // A busy daemon refuses some of the requests.
			s.floodWithCommands(st.Leader, "idle", 384, 8)
			// Commands that change nothing do not advance st.Index.
			s.runPicket(st.Leader, "group", "stop", "idle")
			s.runPicket(st.Leader, "group", "start", "idle")
		}
	})
	tc.runScenario("a snapshot", func(s *scenario) {
		s.awaitStatus("every node has a snapshot", func(cluster.Status) bool { return len(s.listSnapshots()) >= len(s.Nodes) })
	})
	if *stateArchive != "" {
		tc.runScenario("used after the snapshot", (*scenario).exerciseCluster)
		tc.runScenario("recorded", (*scenario).archiveStateDirectory)
	}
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
			s.replaceAllDaemons(old.program, s.replaceByReload)
		})
	})
	tc.runScenario("final", func(s *scenario) { s.upgradeAndFinalize(old) })
}
