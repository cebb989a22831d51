//go:build integration

package node

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// TestMemorySetBack: a node that learns from a peer's beat that it has forgotten what it said has no word any more and
// resets its machine, once. After that it is a node like any other, since its disk has lost nothing.
func TestMemorySetBack(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.settled(3)
	back := y.leading()
	n, peer := back.running(), y.boxes[0]
	if peer == back {
		peer = y.boxes[1]
	}
	hear := func(heard time.Duration) {
		n.deliver(BootClock(), "lo", heartbeat.Beat{From: ids.Node(peer.name), Word: heartbeat.Word{Term: 1, Heard: uint64(heard)}})
	}
	resets := func() []reason.Reason {
		back.mu.Lock()
		defer back.mu.Unlock()
		return append([]reason.Reason(nil), back.resets...)
	}
	hear(BootClock())
	if n.raft.VotesHeld() {
		t.Fatal("a beat that was heard shuts a node out")
	}
	for range 3 {
		hear(BootClock() + time.Hour)
	}
	if !n.raft.VotesHeld() {
		t.Error("it may still vote")
	}
	eventually(t, patience, "it resets its machine", func() bool { return len(resets()) > 0 })
	eventually(t, patience, "another leads", func() bool { l := y.leader(); return l != nil && l != back })
	if r := resets(); len(r) != 1 || r[0].Code != reason.MemorySetBack || r[0].Get("by") != peer.name {
		t.Errorf("resets: %v", r)
	}
	back.reboot()
	y.settled(3)
	eventually(t, patience, "it votes again", func() bool { return !back.running().raft.VotesHeld() })
}
