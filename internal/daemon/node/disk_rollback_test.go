//go:build integration

package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// diskImage is a snapshot of a state directory. It maps paths to file contents.
type diskImage map[string][]byte

func (m *testMachine) snapshotDisk() diskImage {
	m.t.Helper()
	out := diskImage{}
	err := filepath.WalkDir(m.paths.StateDir, func(p string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(p)
		if errors.Is(err, fs.ErrNotExist) { // A running node has renamed a temporary file.
			return nil
		}
		out[p] = data
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// revertDisk restores the state directory from an image. It keeps the files' inodes and birth times, as
// reverting a virtual disk does, so the machine itself cannot detect the rollback.
func (m *testMachine) revertDisk(im diskImage) {
	m.t.Helper()
	for p := range m.snapshotDisk() {
		if im[p] == nil {
			if err := os.Remove(p); err != nil {
				m.t.Fatal(err)
			}
		}
	}
	for p, data := range im {
		if err := os.WriteFile(p, data, 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
}

// TestRevertedDisk checks that a node whose disk was rolled back never votes, even in its first second, and
// reports why. The cluster must wait for a node that has lost nothing.
func TestRevertedDisk(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.timing = "default" // With this profile, several elections fit into the time for which the test watches.
	tc.form("prod")
	tc.elector.disable()
	a, b, c := tc.machines[0], tc.machines[1], tc.machines[2]
	note := func(text string) {
		t.Helper()
		eventually(t, waitTimeout, "a note is written", func() bool {
			l := tc.leader()
			if l == nil {
				return false
			}
			_, err := l.runningNode().cluster.Propose(t.Context(), state.NoteCmd{Operator: "test", Text: text})
			return err == nil
		})
	}
	for _, back := range []struct {
		what   string
		change func()
	}{
		{"fewer starts", func() { c.start(); tc.waitForVoters(3) }},
		{"as many starts by another process, and a shorter log", func() {}},
	} {
		t.Run(back.what, func(t *testing.T) {
			tc.waitForVoters(3)
			if back.what == "fewer starts" {
				c.crash()
			}
			im := c.snapshotDisk() // In the second case the disk is in use, so the image is what a crash would leave.
			back.change()
			for range 5 {
				note("forgotten")
			}
			tc.waitForSameState()
			eventually(t, waitTimeout, "the others remember", func() bool {
				n := a.runningNode()
				progress := rememberedProgress(n, "node3")
				return progress.Start == c.runningNode().raft.StartCounter() && progress.Last >= n.replica.State().Index
			})
			a.runningNode().peerStores.Save()
			c.crash()
			now := c.snapshotDisk()
			// Stop the two nodes that know about the lost entries, and restart one of them with the reverted
			// node. Together they would form a quorum.
			b.crash()
			a.crash()
			c.revertDisk(im)
			c.start()
			a.start()
			for end := time.Now().Add(4 * time.Second); time.Now().Before(end); <-time.After(5 * time.Millisecond) {
				if tc.leader() != nil {
					t.Fatalf("%s became leader with the vote of a node whose disk was restored from a snapshot", tc.leader().name)
				}
			}
			if !c.runningNode().raft.VotesHeld() {
				t.Error("the node whose disk was restored from a snapshot is allowed to vote")
			}
			eventually(t, waitTimeout, "it says why", func() bool {
				return strings.Contains(c.conditionText("STORE_SET_BACK"), "join it again as node3")
			})
			eventually(t, waitTimeout, "the node that lost nothing may vote", func() bool { return !a.runningNode().raft.VotesHeld() })
			b.start()
			eventually(t, waitTimeout, "the two that lost nothing elect one", func() bool { l := tc.leader(); return l == a || l == b })
			c.crash()
			if back.what == "fewer starts" { // With its current disk back, the node continues normally.
				c.revertDisk(now)
			} else { // Follow the remedy, which is to rejoin.
				eventually(t, waitTimeout, "it joins again", func() bool { return c.wipeAndRejoin() == nil })
			}
			c.start()
			tc.waitForVoters(3)
		})
	}
}

// TestShutOutNodeLearnsWhy checks that a rolled-back node reports the cause even if its peers already ignore
// it. On a slow machine, they detect the rollback from its heartbeats before it has queried them about its
// store.
func TestShutOutNodeLearnsWhy(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	c := tc.machines[2]
	c.crash()
	old := c.snapshotDisk()
	c.start()
	tc.waitForVoters(3)
	start := c.runningNode().raft.StartCounter()
	for _, m := range tc.machines[:2] {
		eventually(t, waitTimeout, "the others remember", func() bool { return rememberedProgress(m.runningNode(), "node3").Start == start })
	}
	c.crash()
	for _, m := range tc.machines[:2] {
		stores := m.runningNode().peerStores
		stores.mu.Lock()
		stores.rolledBack["node3"] = heartbeat.Beat{}
		stores.mu.Unlock()
	}
	c.revertDisk(old)
	c.start()
	eventually(t, waitTimeout, "it says why", func() bool { return c.conditionText("STORE_SET_BACK") != "" })
}

// TestVotesAfterBlackout checks that after a power loss, nodes query each other before they vote. A node that
// does not return delays the election but does not prevent it.
func TestVotesAfterBlackout(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.waitForSameState()
	for _, m := range tc.machines {
		m.runningNode().peerStores.Save()
	}
	for _, m := range tc.machines {
		m.crash()
	}
	tc.machines[0].start()
	<-time.After(300 * time.Millisecond)
	if !tc.machines[0].runningNode().raft.VotesHeld() {
		t.Error("a node is allowed to vote although no peer has verified its Raft store")
	}
	tc.machines[1].start()
	l := tc.waitForLeader()
	for _, m := range tc.machines[:2] {
		if m.runningNode().raft.VotesHeld() {
			t.Errorf("%s is the leader, but %s is still not allowed to vote", l.name, m.name)
		}
	}
	tc.machines[2].start()
	tc.waitForVoters(3)
}

// TestRemovedNode checks that a removed node reports its removal both while it is running and after a restart,
// and that the machine can join again. It also checks that a node that was replaced by another machine with the
// same name is refused and reports that.
func TestRemovedNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	old := tc.machines[2]
	l := tc.waitForLeader()
	if l == old { // A leader that removes itself is a different scenario.
		if err := old.runningNode().raftLog().StepDown(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		eventually(t, waitTimeout, "another node leads", func() bool { l = tc.leader(); return l != nil && l != old })
	}
	keys := func(m *testMachine) string { return m.runningNode().trust.Certificate.Identity().KeyHash }
	first := keys(old)

	a := tc.machines[0].mustOperate(control.Operation{Kind: "node-remove", Node: "node3"})
	if !strings.Contains(a.Text, "no longer part of the cluster") {
		t.Error(a.Text)
	}
	waitForCondition := func(m *testMachine, code string) {
		t.Helper()
		eventually(t, waitTimeout, m.name+" says "+code, func() bool {
			c := m.conditionText(code)
			return strings.Contains(c, "the other nodes ignore") && strings.Contains(c, m.paths.StateDir) && strings.Contains(c, m.paths.ConfigPath)
		})
	}
	waitForCondition(old, "NODE_REMOVED") // while it is running
	old.crash()
	old.start()
	waitForCondition(old, "NODE_REMOVED") // after a restart
	// The condition appears before the log line does.
	eventually(t, waitTimeout, "both processes log the removal", func() bool { return strings.Count(old.logText(), "code=NODE_REMOVED") >= 2 })
	if n := strings.Count(old.logText(), "code=NODE_REMOVED"); n != 2 {
		t.Errorf("NODE_REMOVED was logged %d times, want once by each of the two processes", n)
	}
	old.crash()

	// Follow the remedy: once wiped, the machine joins under its old name.
	for _, p := range []string{old.paths.ConfigPath, old.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	tc.join(old)
	tc.waitForVoters(3)
	if keys(old) == first {
		t.Error("the node rejoined with its old key")
	}

	// The machine fails, another one takes its name, and the old one returns.
	old.crash()
	tc.machines[0].mustOperate(control.Operation{Kind: "node-remove", Node: "node3"})
	spare := tc.addMachine("node3")
	tc.machines = []*testMachine{tc.machines[0], tc.machines[1], spare}
	tc.join(spare)
	tc.waitForVoters(3)
	s := tc.waitForSameState()
	if s.Node("node3").Up.Boot != spare.boot || s.Node("node3").Key != keys(spare) {
		t.Errorf("node3 is %+v, want the boot ID and key of the replacement machine", s.Node("node3"))
	}
	l = tc.waitForLeader()
	_, term := l.runningNode().raft.Leader()
	old.start()
	waitForCondition(old, "NODE_REPLACED")
	<-time.After(2 * time.Second) // The old machine keeps trying to connect, and must not disturb the others.
	if now, at := l.runningNode().raft.Leader(); now != l.runningNode().self || at != term {
		t.Errorf("the leader was %s in term %d, and is %s in term %d", l.name, term, now, at)
	}
	for _, m := range tc.machines[:2] {
		if n := m.runningNode(); n.isAdmitted("node3", keys(old)) || !n.isAdmitted("node3", keys(spare)) {
			t.Errorf("%s admits the old machine as node3, or rejects the replacement", m.name)
		}
	}
	if x := tc.waitForSameState().Node("node3"); x.Up.Boot != spare.boot {
		t.Errorf("the old machine announced itself: %+v", x)
	}
	if got, err := tc.machines[0].client.Status(t.Context()); err != nil || got.State == control.StateNoQuorum {
		t.Errorf("state %s, %v", got.State, err)
	}
	old.crash()
}
