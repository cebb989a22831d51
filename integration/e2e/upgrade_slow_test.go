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

// A cluster of each release is used, and upgraded under clients and operators. It is used again and goes back, in each
// of the ways in which a daemon is replaced; then the upgrade is made final. Nothing of what it held is lost.
func TestUpgrade(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		w := formOld(t, old.program)
		w.story("used", (*story).use)
		w.story("upgrade", func(s *story) {
			s.unnoticed(func() {
				s.install(shared.picket, "picket")
				if old.sameFormat() {
					s.nothingToFinalize(s.owner)
				} else if said := s.refused(s.owner, "upgrade", "finalize"); !strings.Contains(said, "runs an older") {
					s.Errorf("finalize where an older daemon runs: %s", said)
				}
				s.upgradeBehindTheLeader(old)
			})
		})
		w.story("used with the new one", (*story).use)
		w.story("back by reload", func(s *story) { s.unnoticed(func() { s.replaceAll(old.program, s.byReload) }) })
		for _, way := range []struct {
			name string
			of   func(*story) func(string)
		}{
			{"crash", func(s *story) func(string) { return s.byCrash }},
			{"stop and start", func(s *story) func(string) { return s.byRestart }},
			{"reboot", func(s *story) func(string) { return s.byReboot }},
		} {
			w.story("back by "+way.name, func(s *story) {
				s.replaceAll(shared.picket, s.byReload)
				s.moveApp() // what the new one has started is the old one's to stop
				before := s.records()
				s.replaceAll(old.program, way.of(s))
				s.moveApp()
				s.stillThere(before, s.records())
				s.noFence()
			})
		}
		w.story("final", func(s *story) { s.final(old) })
		w.story("used at last", (*story).use)
	})
}

// The snapshots of each release are read by this version, and those of this version by the release.
func TestUpgradeOfSnapshots(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		w := formOld(t, old.program)
		w.story("a long log", func(s *story) {
			const entries = 8192                                     // raftnode.Options.SnapshotThreshold
			for st := s.before; st.Index <= entries; st = s.well() { // a daemon that is busy refuses some
				s.on(st.Leader, "curl", "-sSZ", "--parallel-max", "8", "--unix-socket", socket,
					"-d", `{"kind":"group-cleanup","group":"idle"}`, "http://picket/v1/operate?n=[1-1024]")
			}
		})
		w.story("used", (*story).use)
		w.story("a snapshot", func(s *story) { // raft looks every two to four minutes
			s.awaitIn(4*time.Minute+act, "a node has a snapshot", func(cluster.Status) bool { return len(s.snapshots()) > 0 })
		})
		w.story("upgrade", func(s *story) { s.unnoticed(func() { s.replaceAll(shared.picket, s.byReload) }) })
		w.story("used with the new one", (*story).use)
		w.story("back", func(s *story) {
			s.unnoticed(func() {
				for _, was := range s.snapshots() { // a daemon makes a snapshot in the place of one that is deleted
					s.must(os.RemoveAll(was))
					s.await("a new snapshot is made", func(cluster.Status) bool {
						return slices.ContainsFunc(s.snapshots(), func(is string) bool { return filepath.Dir(is) == filepath.Dir(was) })
					})
				}
				_, err := s.Events(s.ctx) // for the audit: the first release tells nothing of the time before its snapshot
				s.must(err)
				s.replaceAll(old.program, s.byReload)
			})
		})
		w.story("final", func(s *story) { s.final(old) })
	})
}
