//go:build integration

package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// replayingLog is a Raft log that reports that it is still being replayed.
type replayingLog struct{ *raftnode.Node }

func (replayingLog) Replayed() bool { return false }

// TestKilledInReplay checks that a node does not overwrite its saved peers while it replays its log, because it
// then knows fewer peers than before and might be killed. The first node is the worst case, because its log
// names the node itself first and the others much later.
func TestKilledInReplay(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.waitForVoters(3)
	m := tc.machines[0]
	path := filepath.Join(m.paths.StateDir, members.PeersFile)
	kept := func() (list []members.Peer) {
		if err := readStateFile(m.paths.StateDir, members.PeersFile, &list); err != nil {
			t.Fatal(err)
		}
		return list
	}
	eventually(t, waitTimeout, "peers.json names the others", func() bool { return len(kept()) == 2 })
	n := m.runningNode()
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("[]")
	n.savePeers()
	if len(kept()) != 2 {
		t.Error("savePeers did not save the peers after the Raft log was replayed")
	}
	n.peers.AttachLog(replayingLog{n.raft}, n.stateOnDisk)
	for range cap(n.stateChanged) + 1 { // The last send completes only after a background save in progress has ended.
		n.stateChanged <- struct{}{}
	}
	write("[]")
	n.savePeers()
	if len(kept()) != 0 {
		t.Error("savePeers saved the peers before the Raft log was replayed")
	}
	was := n.replica.State()
	gen := was.Node(n.self).Up.Gen
	m.crash()

	// Earlier versions could leave an empty list. The Raft configuration in the log still names the peers that
	// may connect.
	write("[]")
	m.start()
	eventually(t, waitTimeout, m.name+" is up although it remembers nobody", func() bool {
		s := m.runningNode().replica.State()
		x := s.Node(ids.Node(m.name))
		return x != nil && x.Up.Gen > gen
	})
	eventually(t, waitTimeout, "peers.json names the others again", func() bool { return len(kept()) == 2 })
}

// TestPeersFileRemovedEverywhere checks that nodes that have to elect a leader can find each other from their
// Raft logs alone.
func TestPeersFileRemovedEverywhere(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.waitForVoters(3)
	before := tc.waitForSameState()
	for _, m := range tc.machines {
		m.crash()
		if err := os.Remove(filepath.Join(m.paths.StateDir, members.PeersFile)); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range tc.machines[:2] {
		m.start()
	}
	for _, m := range tc.machines[:2] {
		eventually(t, waitTimeout, m.name+" is up again", func() bool {
			s := m.runningNode().replica.State()
			x := s.Node(ids.Node(m.name))
			return x != nil && x.Up.Gen > before.Index
		})
	}
}

// TestAdmissionsOnDisk checks that a starting node reads the admitted nodes from its own log, before a leader
// has told it which entries are committed.
func TestAdmissionsOnDisk(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	s := tc.waitForSameState()
	tc.machines[1].crash()
	tc.machines[1].start()
	node := tc.machines[1].runningNode()
	peers := members.NewPeers(node.self, nil, func() state.State { return state.State{} })
	peers.AttachLog(node.raft, node.stateOnDisk)
	for _, x := range s.Nodes {
		if !peers.MayConnect(x.Name, x.Key) || peers.MayConnect(x.Name, "another key") {
			t.Errorf("%s does not record that %s is admitted with key %s only", filepath.Join(node.opt.StateDir, members.RaftDir), x.Name, x.Key)
		}
	}
	if len(s.Nodes) != 3 || peers.MayConnect("node4", "") {
		t.Errorf("got %d admitted nodes, want 3 and node4 not admitted", len(s.Nodes))
	}
}
