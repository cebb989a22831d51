package raftnode

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// A follower whose log begins after a snapshot takes entries that begin there, again and again: an answer may be lost.
func TestEntriesAfterASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) { o.TrailingLogs = 1; o.SnapshotThreshold = 1 << 20 }
		c.up()
		c.propose("all know who votes")
		c.agree(1)
		late := c.members[2]
		if c.leader() == late {
			late = c.members[1]
		}
		c.stop(late)
		for i := range 10 {
			c.propose(fmt.Sprint(i))
		}
		lead := c.leader()
		if err := lead.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		end := *lead.node.trans.snapshot.Load()
		c.start(late)
		c.propose("after")
		c.agree(12)
		var l raft.Log
		if err := late.node.store.GetLog(end.index, &l); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("the test proves nothing: the follower holds the last entry of its snapshot, %d: %v", end.index, err)
		}
		q := lead.node.trans.emptyHeartbeat(lead.node.leading())
		q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex = end.index, end.term, end.index
		for i := end.index + 1; i <= lead.node.LastIndex(); i++ {
			var l raft.Log
			if err := lead.node.store.GetLog(i, &l); err != nil {
				t.Fatal(err)
			}
			q.Entries = append(q.Entries, &l)
		}
		var r raft.AppendEntriesResponse
		to := raft.ServerID(late.name)
		err := lead.node.trans.NetworkTransport.AppendEntries(to, raft.ServerAddress(to), q, &r)
		if err != nil || !r.Success {
			t.Errorf("the same entries again: %+v, %v", r, err)
		}
		c.agree(12)
	})
}

// What a deposed leader wrote alone is gone when the snapshot of another stands for those places.
func TestSnapshotOverAnotherLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) { o.TrailingLogs = 1 << 20; o.SnapshotThreshold = 1 << 20 }
		c.up()
		c.propose("all know who votes")
		c.agree(1)
		old := c.leader()
		var others []*member
		for _, m := range c.members {
			if m != old {
				others = append(others, m)
				c.stop(m)
			}
		}
		for i := range 5 {
			if _, err := old.node.Submit(wait.Context(t, 5*time.Second), fmt.Append(nil, "alone ", i)); err != nil {
				break // it has seen that it is alone
			}
		}
		stale := old.node.LastIndex()
		c.stop(old)
		c.tune = func(o *Options) { o.TrailingLogs = 1; o.SnapshotThreshold = 1 << 20 }
		for _, m := range others {
			c.start(m)
		}
		for i := range 20 {
			c.propose(fmt.Sprint(i))
		}
		lead := c.leader()
		if err := lead.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		end := lead.node.trans.snapshot.Load()
		c.tune = func(o *Options) { o.TrailingLogs = 1 << 20; o.SnapshotThreshold = 1 << 20 }
		c.start(old)
		c.propose("end")
		c.agree(22)
		for i := uint64(1); i <= end.index; i++ {
			var l raft.Log
			if err := old.node.store.GetLog(i, &l); !errors.Is(err, raft.ErrLogNotFound) {
				t.Errorf("entry %d of a log that ended at %d is still there below the snapshot's end, %d: %s, %v",
					i, stale, end.index, l.Data, err)
			}
		}
	})
}
