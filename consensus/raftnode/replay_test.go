package raftnode

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestReplayed checks that a restarted node does not count as replayed until a leader has told it which of its
// entries are committed.
func TestReplayed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		for _, m := range c.members {
			if !m.node.Replayed() {
				t.Errorf("%s: Replayed = false with an empty store, want true", m.name)
			}
		}
		c.propose("one")
		c.propose("two")
		c.waitForAgreement(2)
		for _, m := range c.members {
			c.stop(m)
		}
		a := c.members[0]
		c.start(a)
		if a.node.Replayed() || a.node.AppliedIndex() >= a.node.lastCommandAtOpen || a.node.lastCommandAtOpen == 0 || a.node.lastCommandAtOpen > a.node.OpenedAt() {
			t.Errorf("restarted without peers: applied index %d, last stored command %d, last entry %d; want the replay to be incomplete", a.node.AppliedIndex(), a.node.lastCommandAtOpen, a.node.OpenedAt())
		}
		c.start(c.members[1])
		c.start(c.members[2])
		c.waitForLeader()
		c.waitForAgreement(2)
		for _, m := range c.members {
			// The FSM applies an entry a moment before the applied index is updated.
			wait.Until(t, 10*time.Second, "the replay of "+string(m.name), m.node.Replayed)
		}
	})
}

// TestReplayIsShort checks that, with the default options, a restarted node does not have to replay a long log.
func TestReplayIsShort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		const writers, each = 32, 32
		var wg sync.WaitGroup
		for range writers { // Concurrent entries share their disk writes.
			wg.Go(func() {
				for range each {
					c.propose("entry")
				}
			})
		}
		wg.Wait()
		time.Sleep(2 * snapshotCheckInterval)
		m := c.members[0]
		c.stop(m)
		c.start(m)
		if got := m.node.snaps.latestIndex(); got < writers*each {
			t.Errorf("the replay of %d entries begins after entry %d", m.node.OpenedAt(), got)
		}
	})
}

// firstByteFSM keeps the snapshots of large entries small.
type firstByteFSM struct{ FSM }

func (f firstByteFSM) Apply(index, term uint64, data []byte) any {
	return f.FSM.Apply(index, term, data[:1])
}

// TestLargeEntriesAreCompacted checks that neither the log nor the replay grows with the number of large entries, also across restarts.
func TestLargeEntriesAreCompacted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		m := c.members[0]
		c.tuneOptions = func(o *Options) { o.FSM = firstByteFSM{o.FSM} }
		c.bootstrap()
		const size, rounds, each = maxReplayBytes / 4, 4, 20
		for range rounds {
			for range each {
				c.propose(strings.Repeat("x", size))
			}
			synctest.Wait()
			c.stop(m)
			c.start(m)
			first, err := m.node.store.FirstIndex()
			stored, replayed := m.node.OpenedAt()-first, m.node.OpenedAt()-m.node.snaps.latestIndex()
			if err != nil || replayed > maxReplayBytes/size+2 || stored > (maxTrailingBytes+maxReplayBytes)/size+2*rounds {
				t.Fatalf("the log has %d entries, of which %d are replayed; error %v", stored, replayed, err)
			}
			c.waitForLeader()
		}
		c.waitForAgreement(rounds * each)
	})
}

// TestOpenWithNoCommandAfterSnapshotGap checks that a node starts if an installed snapshot has left a gap in its
// log and only Raft's own entries follow the gap.
func TestOpenWithNoCommandAfterSnapshotGap(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 5)
		c.start(m)
		c.propose("last")
		if err := m.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		gap := m.node.AppliedIndex()
		c.stop(m)
		c.start(m)
		c.waitForLeader() // The election appends an entry that is not a command.
		if err := m.node.store.DeleteRange(gap, gap); err != nil {
			t.Fatal(err)
		}
		c.stop(m)
		c.start(m)
		if !m.node.Replayed() {
			t.Error("the node waits for commands that its snapshot contains")
		}
	})
}

// TestReplayedAfterDiscardedCommands checks a node whose log ended in more uncommitted commands than the cluster has written since.
func TestReplayedAfterDiscardedCommands(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		old := c.waitForLeader()
		others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == old })
		c.propose("before")
		c.waitForAgreement(1)
		for _, m := range others {
			c.stop(m)
		}
		for range 100 {
			if _, err := old.node.Submit(t.Context(), []byte("lost")); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		c.stop(old)
		for _, m := range others {
			c.start(m)
		}
		c.propose("after")
		c.start(old)
		c.waitForAgreement(2)
		synctest.Wait()
		if n := old.node; !n.Replayed() || n.AppliedIndex() >= n.OpenedAt() {
			t.Errorf("Replayed() = %v at index %d, want true before index %d", n.Replayed(), n.AppliedIndex(), n.OpenedAt())
		}
	})
}
