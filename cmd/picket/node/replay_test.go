//go:build integration

package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
)

// replaying is a log that is still being read.
type replaying struct{ *raftnode.Node }

func (replaying) Replayed() bool { return false }

// A node that is killed while it reads its log knows less than before, and what it kept for its next start must not
// shrink to that. The founder is the worst case: its log names itself first, and the others much later.
func TestKilledInReplay(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.settled(3)
	b := y.boxes[0]
	path := filepath.Join(b.paths.StateDir, members.PeersFile)
	kept := func() (list []members.Peer) {
		if err := readStateFile(b.paths.StateDir, members.PeersFile, &list); err != nil {
			t.Fatal(err)
		}
		return list
	}
	eventually(t, patience, "peers.json names the others", func() bool { return len(kept()) == 2 })
	n := b.running()
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("[]")
	n.keepPeers()
	if len(kept()) != 2 {
		t.Error("a log that is replayed is not kept")
	}
	n.peers.AttachLog(replaying{n.raft})
	write("[]")
	n.keepPeers()
	if len(kept()) != 0 {
		t.Error("what is known before the log is replayed was kept")
	}
	was := n.replica.State()
	gen := was.Node(n.self).Up.Gen
	b.crash()

	// Versions before this one left such a file. The log's own configuration names those that may speak to us.
	write("[]")
	b.start()
	eventually(t, patience, b.name+" is up although it remembers nobody", func() bool {
		s := b.running().replica.State()
		x := s.Node(ids.Node(b.name))
		return x != nil && x.Up.Gen > gen
	})
	eventually(t, patience, "peers.json names the others again", func() bool { return len(kept()) == 2 })
}

// TestPeersFileRemovedEverywhere: nodes that have to elect a leader find each other by their logs alone.
func TestPeersFileRemovedEverywhere(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.settled(3)
	before := y.agree()
	for _, b := range y.boxes {
		b.crash()
		if err := os.Remove(filepath.Join(b.paths.StateDir, members.PeersFile)); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range y.boxes[:2] {
		b.start()
	}
	for _, b := range y.boxes[:2] {
		eventually(t, patience, b.name+" is up again", func() bool {
			s := b.running().replica.State()
			x := s.Node(ids.Node(b.name))
			return x != nil && x.Up.Gen > before.Index
		})
	}
}

// TestAdmissionsOnDisk: a node that starts reads from its own log who was admitted, before a leader tells it what is
// committed.
func TestAdmissionsOnDisk(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	s := y.agree()
	y.boxes[1].crash()
	y.boxes[1].start()
	n := y.boxes[1].running()
	b := members.NewPeers(n.self, nil, func() state.State { return state.State{} })
	b.AttachLog(n.raft)
	for _, x := range s.Nodes {
		if !b.Admits(x.Name, x.Key) || b.Admits(x.Name, "another key") {
			t.Errorf("%s does not hold the admission of %s with %s", filepath.Join(n.opt.StateDir, members.RaftDir), x.Name, x.Key)
		}
	}
	if len(s.Nodes) != 3 || b.Admits("node4", "") {
		t.Errorf("%d nodes are admitted, or one that never was", len(s.Nodes))
	}
}
