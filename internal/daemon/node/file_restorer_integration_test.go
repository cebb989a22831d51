//go:build integration

package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
)

// TestRunningNodeRestoresDeletedFiles deletes all files of a running node. It checks that the node restores
// them, reports that, and starts normally afterward, and that a removed node does not restore them.
func TestRunningNodeRestoresDeletedFiles(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	m := tc.follower()
	deleteAllFiles := func() {
		t.Helper()
		list, err := os.ReadDir(m.paths.StateDir)
		for _, f := range list {
			if err == nil {
				err = os.RemoveAll(filepath.Join(m.paths.StateDir, f.Name()))
			}
		}
		if err == nil {
			err = os.RemoveAll(filepath.Dir(m.paths.ConfigPath))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	output := func(code string) bool {
		s, err := m.client.Status(t.Context())
		return err == nil && slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == code && c.Action != "" })
	}
	term := m.runningNode().raft.Term()
	m.runningNode().fileRestorer.RestoreIfMissing(false)
	deleteAllFiles()
	m.runningNode().fileRestorer.RestoreIfMissing(false)
	if _, err := os.Stat(m.paths.ConfigPath); err == nil {
		t.Error("the deleted files were restored by the first check, want a grace period")
	}
	m.runningNode().fileRestorer.RestoreIfMissing(false)
	if !output("FILES_REWRITTEN") {
		t.Error("the status has no FILES_REWRITTEN condition")
	}
	tc.apply(tc.clusterFile("prod", "web", "db"))
	m.crash()
	m.start()
	tc.waitForVoters(3)
	if got := m.runningNode().raft.Term(); got < term {
		t.Errorf("the node has Raft term %d, want at least %d", got, term)
	}
	m.runningNode().fileRestorer.RestoreIfMissing(false)
	deleteAllFiles()
	if !m.shutdown() { // Shutdown restores the files immediately.
		t.Error("the node did not shut down gracefully")
	}
	m.start()
	tc.waitForVoters(3)

	tc.apply(tc.clusterFile("prod") + "  {}\n")
	eventually(t, waitTimeout, "nothing is owned any more", func() bool { return len(tc.waitForSameState().Groups) == 0 })
	if m == tc.waitForLeader() {
		m = tc.follower()
	}
	tc.waitForLeader().mustOperate(control.Operation{Kind: "node-remove", Node: m.name})
	eventually(t, waitTimeout, "it knows that it was removed", func() bool { return output("NODE_REMOVED") })
	deleteAllFiles()
	m.runningNode().fileRestorer.RestoreIfMissing(true)
	if list, err := os.ReadDir(m.paths.StateDir); err != nil || slices.ContainsFunc(list, func(f os.DirEntry) bool { return f.Name() == "raft" }) {
		t.Errorf("a removed node restored its Raft store: files %v, error %v", list, err)
	}
	m.crash()
	if s := tc.waitForLeader().runningNode().replica.State(); s.Node(ids.Node(m.name)) != nil {
		t.Error("the node was not removed from the cluster")
	}
}
