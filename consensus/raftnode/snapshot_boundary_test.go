package raftnode

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestEntriesAfterASnapshot checks that a follower whose log begins after a snapshot accepts entries that begin
// there, and accepts them repeatedly, since a response may be lost.
func TestEntriesAfterASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1; o.SnapshotThreshold = 1 << 20 }
		c.bootstrap()
		c.propose("all know who votes")
		c.waitForAgreement(1)
		lagging := c.members[2]
		if c.waitForLeader() == lagging {
			lagging = c.members[1]
		}
		c.stop(lagging)
		for i := range 10 {
			c.propose(fmt.Sprint(i))
		}
		lead := c.waitForLeader()
		if err := lead.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		end := *lead.node.trans.snapshotBoundary.Load()
		c.start(lagging)
		c.propose("after")
		c.waitForAgreement(12)
		var l raft.Log
		if err := lagging.node.store.GetLog(end.index, &l); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("invalid scenario: the follower still stores entry %d, the last of its snapshot: %v", end.index, err)
		}
		q := lead.node.trans.newHeartbeat(lead.node.leaderTerm())
		q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex = end.index, end.term, end.index
		for i := end.index + 1; i <= lead.node.LastIndex(); i++ {
			var l raft.Log
			if err := lead.node.store.GetLog(i, &l); err != nil {
				t.Fatal(err)
			}
			q.Entries = append(q.Entries, &l)
		}
		var r raft.AppendEntriesResponse
		to := raft.ServerID(lagging.name)
		err := lead.node.trans.NetworkTransport.AppendEntries(to, raft.ServerAddress(to), q, &r)
		if err != nil || !r.Success {
			t.Errorf("resending the same entries returned %+v, %v; want success", r, err)
		}
		c.waitForAgreement(12)
	})
}

// TestSnapshotReplacesConflictingEntries checks that a deposed leader's uncommitted entries are deleted when
// another leader's snapshot covers their indexes.
func TestSnapshotReplacesConflictingEntries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 << 20; o.SnapshotThreshold = 1 << 20 }
		c.bootstrap()
		c.propose("all know who votes")
		c.waitForAgreement(1)
		old := c.waitForLeader()
		var others []*member
		for _, m := range c.members {
			if m != old {
				others = append(others, m)
				c.stop(m)
			}
		}
		for i := range 5 {
			if _, err := old.node.Submit(wait.Context(t, 5*time.Second), fmt.Append(nil, "alone ", i)); err != nil {
				break // The leader has noticed that it has no quorum.
			}
		}
		stale := old.node.LastIndex()
		c.stop(old)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1; o.SnapshotThreshold = 1 << 20 }
		for _, m := range others {
			c.start(m)
		}
		for i := range 20 {
			c.propose(fmt.Sprint(i))
		}
		lead := c.waitForLeader()
		if err := lead.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		end := lead.node.trans.snapshotBoundary.Load()
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 << 20; o.SnapshotThreshold = 1 << 20 }
		c.start(old)
		c.propose("end")
		c.waitForAgreement(22)
		for i := uint64(1); i <= end.index; i++ {
			var l raft.Log
			if err := old.node.store.GetLog(i, &l); !errors.Is(err, raft.ErrLogNotFound) {
				t.Errorf("entry %d of the stale log (last index %d) still exists although the snapshot ends at %d: %s, %v",
					i, stale, end.index, l.Data, err)
			}
		}
	})
}

// TestCrashAfterReceivingASnapshot checks that a node which crashed before it could delete the entries that a snapshot replaces does
// not send them to a follower when it leads again. The follower would take them for committed.
func TestCrashAfterReceivingASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const uncommitted = "never committed"
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := newCluster(t, 5, 1)
		c.tuneOptions = func(o *Options) { o.FSM = refusingFSM{o.FSM, t, uncommitted} }
		c.bootstrap()
		c.propose("all know who votes")
		c.waitForAgreement(1)
		old, lagging, rest := c.members[0], c.members[1], c.members[2:]
		term := old.node.raft.CurrentTerm()
		for _, m := range c.members {
			c.stop(m)
		}

		// The tail is longer than one request to a follower.
		store, _, err := openStore(&Options{Dir: old.dir, MachineID: "machine-node1", Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) }})
		must(err)
		last, err := store.LastIndex()
		must(err)
		var tail []*raft.Log
		for i := range uint64(300) {
			tail = append(tail, &raft.Log{Index: last + 1 + i, Term: term, Type: raft.LogCommand, Data: []byte(uncommitted)})
		}
		must(store.StoreLogs(tail))
		must(store.Close())

		for _, m := range rest {
			c.start(m)
		}
		for i := range 320 {
			c.propose(fmt.Sprint(i))
		}
		leader := c.waitForLeader()
		must(leader.node.Snapshot(wait.Context(t, 5*time.Second)))
		must(os.CopyFS(filepath.Join(old.dir, snapDir), os.DirFS(filepath.Join(leader.dir, snapDir))))
		for _, m := range rest { // The same leader would send the snapshot again.
			c.stop(m)
		}
		for _, m := range append(rest, old) {
			c.start(m)
		}
		c.propose("end")
		c.waitForAgreement(322)
		if leader = c.waitForLeader(); leader != old {
			must(leader.node.TransferLeadership(wait.Context(t, 5*time.Second), old.name))
		}
		wait.Until(t, 15*time.Second, "the node that crashed leads", old.node.IsLeader)
		c.start(lagging)
		c.waitForAgreement(322)
	})
}

// refusingFSM fails the test if it is given a certain command.
type refusingFSM struct {
	FSM
	t       *testing.T
	command string
}

func (f refusingFSM) Apply(index, term uint64, data []byte) any {
	if string(data) == f.command {
		f.t.Errorf("entry %d is applied, which is %q", index, data)
	}
	return f.FSM.Apply(index, term, data)
}

// TestIncompleteSnapshotIsRemoved checks that a crash during a snapshot wastes no space after the next start.
func TestIncompleteSnapshotIsRemoved(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 5)
		incomplete := filepath.Join(m.dir, snapDir, "99-99999-1"+tmpSuffix)
		if err := errors.Join(os.MkdirAll(incomplete, 0o700), os.WriteFile(filepath.Join(incomplete, "state.bin"), []byte("torn"), 0o600)); err != nil {
			t.Fatal(err)
		}
		c.start(m)
		if _, err := os.Stat(incomplete); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the incomplete snapshot still exists: %v", err)
		}
	})
}
