package members

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
)

// replayingLog is a PeersLog that is still being replayed and has no Raft configuration.
type replayingLog struct{}

func (replayingLog) Replayed() bool                              { return false }
func (replayingLog) Servers() ([]raftnode.Server, uint64, error) { return nil, 0, nil }
func (replayingLog) Stored(uint64, func(uint64, []byte))         {}

// TestPeersBeforeReplay checks that, until it hears from a leader, a node uses the newest of three sources: its
// latest snapshot, the saved peers, and the later admissions in its log.
func TestPeersBeforeReplay(t *testing.T) {
	link := func(a string) []state.LinkAddr { return []state.LinkAddr{{Interface: "eth0", Addr: a}} }
	s := state.State{
		Index: 9000,
		Nodes: []state.Node{
			{Name: "node1", Links: link("10.0.0.1"), Key: "k1", Admitted: 1},
			{Name: "node2", Links: link("10.0.0.2"), Key: "k2", Admitted: 3},
			{Name: "node3", Links: link("10.0.0.3"), Key: "old", Admitted: 5},
			{Name: "node4", Links: link("10.0.0.4"), Key: "k4", Admitted: 7},
		},
	}
	saved := []Peer{{"node1", link("10.0.0.101"), "k1", 1, 9900, false}, {"node3", link("10.0.0.103"), "new", 9500, 9900, false}}
	// Older versions saved only names and links.
	older := []Peer{{Name: "node1", Links: link("10.0.0.101")}, {Name: "node3", Links: link("10.0.0.103")}}
	stored := []storedAdmission{{"node3", "newest", 9950}}
	for _, c := range []struct {
		what   string
		before []Peer
		stored []storedAdmission
		in     string // the name/key pairs that are admitted
	}{
		{"the kept file is newer", saved, nil, "node1/k1 node3/new"},
		{"the log may hold a newer admission", saved, stored, "node1/k1 node3/new node3/newest"},
		{"a file of an older version, the log tells", older, stored, "node1/k1 node3/old node3/newest node4/k4"},
		{"no file", nil, nil, "node1/k1 node3/old node4/k4"},
	} {
		peers := NewPeers("node2", c.before, func() state.State { return s })
		peers.log.Store(&openedLog{PeersLog: replayingLog{}, admissions: c.stored})
		in := ""
		for _, who := range strings.Fields("node1/k1 node1/k9 node3/old node3/new node3/newest node4/k4 node5/k5") {
			if name, key, _ := strings.Cut(who, "/"); peers.MayConnect(ids.Node(name), key) {
				in += " " + who
			}
		}
		if in != " "+c.in {
			t.Errorf("%s: the admitted peers are%s, want %s", c.what, in, c.in)
		}
	}
	var dials []string
	for _, p := range otherNodes("node2", s, saved, false) {
		dials = append(dials, string(p.Name)+" "+p.Links[0].Addr)
	}
	if want := []string{"node1 10.0.0.101", "node3 10.0.0.103"}; !slices.Equal(dials, want) {
		t.Errorf("got dial targets %q, want %q", dials, want)
	}
}

// emptyLog is a PeersLog that had nothing on disk to replay, as after a join.
type emptyLog struct{ replayingLog }

func (emptyLog) Replayed() bool { return true }

// TestPeersAfterJoinWithReusedName checks a machine that has joined under a previously used name and receives
// the Raft log from the beginning. The early entries already contain its name, and list the leader with a key
// that was replaced later. The leader must still be admitted, because the rest of the log comes from it.
func TestPeersAfterJoinWithReusedName(t *testing.T) {
	s := state.State{Index: 64, Nodes: []state.Node{{Name: "node2", Key: "old", Admitted: 3}, {Name: "node3", Key: "k3", Admitted: 5}}}
	peers := NewPeers("node3", []Peer{{Name: "node2", Key: "new", Admitted: 200, At: 425}}, func() state.State { return s })
	peers.log.Store(&openedLog{PeersLog: emptyLog{}})
	if _, keep := peers.PeersToSave(); !peers.MayConnect("node2", "new") || peers.MayConnect("node2", "old") || keep {
		t.Error("early Raft log entries override the peer list received at the join")
	}
	s.Index, s.Nodes[0].Key = 500, "newest"
	if peers.MayConnect("node2", "new") || !peers.MayConnect("node2", "newest") {
		t.Error("the Raft log does not override the peer list after it has caught up")
	}
}
