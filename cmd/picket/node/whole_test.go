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

// Somebody deletes all files of a node that runs. It writes them again, says so, and the next start is like any other.
// A node that was removed lets them go.
func TestFilesDeletedBelowARunningNode(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	b := y.follower()
	empty := func() {
		t.Helper()
		list, err := os.ReadDir(b.paths.StateDir)
		for _, f := range list {
			if err == nil {
				err = os.RemoveAll(filepath.Join(b.paths.StateDir, f.Name()))
			}
		}
		if err == nil {
			err = os.RemoveAll(filepath.Dir(b.paths.ConfigPath))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	said := func(code string) bool {
		s, err := b.cli.Status(t.Context())
		return err == nil && slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == code && c.Action != "" })
	}
	term := b.running().raft.Term()
	b.running().fileKeeper.Look(false)
	empty()
	b.running().fileKeeper.Look(false)
	if _, err := os.Stat(b.paths.ConfigPath); err == nil {
		t.Error("what is gone for a moment is written again")
	}
	b.running().fileKeeper.Look(false)
	if !said("FILES_REWRITTEN") {
		t.Error("nobody is told")
	}
	y.apply(y.file("prod", "web", "db"))
	b.crash()
	b.start()
	y.settled(3)
	if got := b.running().raft.Term(); got < term {
		t.Errorf("it knows of term %d, and was in %d", got, term)
	}
	b.running().fileKeeper.Look(false)
	empty()
	if !b.leave() { // at the last moment
		t.Error("it did not leave in order")
	}
	b.start()
	y.settled(3)

	y.apply(y.file("prod"))
	eventually(t, patience, "nothing is owned any more", func() bool { return len(y.agree().Groups) == 0 })
	if b == y.leading() {
		b = y.follower()
	}
	y.leading().must(control.Operation{Kind: "node-remove", Node: b.name})
	eventually(t, patience, "it knows that it was removed", func() bool { return said("NODE_REMOVED") })
	empty()
	b.running().fileKeeper.Look(true)
	if list, err := os.ReadDir(b.paths.StateDir); err != nil || slices.ContainsFunc(list, func(f os.DirEntry) bool { return f.Name() == "raft" }) {
		t.Errorf("a node that was removed keeps its files: %v, %v", list, err)
	}
	b.crash()
	if s := y.leading().running().replica.State(); s.Node(ids.Node(b.name)) != nil {
		t.Error("it was not removed")
	}
}
