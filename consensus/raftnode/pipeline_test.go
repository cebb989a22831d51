package raftnode

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCommitNotificationNeverExceedsRaft: whatever raft sends and the commit index does, a request of ours brings no entry,
// begins where raft's newest one on that stream ended, and names nothing as committed that is not, or lies beyond.
func TestCommitNotificationNeverExceedsRaft(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		const term = 5
		f := &pipeline{}
		var last, lastTerm, commit, followerCommit uint64 // of raft's stream; what the follower has learnt
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0: // raft sends entries, or none
				q := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: last, PrevLogTerm: lastTerm, LeaderCommitIndex: commit}
				for range rapid.IntRange(0, 3).Draw(t, "entries") {
					last, lastTerm = last+1, uint64(rapid.IntRange(max(1, int(lastTerm)), term).Draw(t, "term"))
					q.Entries = append(q.Entries, &raft.Log{Index: last, Term: lastTerm})
				}
				f.recordSentLocked(q)
				f.inFlight++
				followerCommit = max(followerCommit, min(commit, last))
			case 1:
				f.inFlight = max(f.inFlight-1, 0)
			case 2: // by the others, perhaps beyond what this follower has
				commit += uint64(rapid.IntRange(0, 4).Draw(t, "committed"))
			case 3:
				now := term + uint64(rapid.IntRange(0, 1).Draw(t, "another term"))
				q := f.commitNotificationLocked(commit, now)
				if q == nil {
					if f.inFlight == 0 && now == term && f.nextEmpty.Term == term && min(commit, last) > followerCommit {
						t.Fatalf("it is not told of %d", min(commit, last))
					}
					continue
				}
				if len(q.Entries) != 0 || q.Term != term || now != term || f.inFlight != 0 || q.PrevLogEntry != last || q.PrevLogTerm != lastTerm ||
					q.LeaderCommitIndex > commit || q.LeaderCommitIndex > last || q.LeaderCommitIndex <= followerCommit {
					t.Fatalf("commit %d, last %d/%d, known %d: %+v", commit, last, lastTerm, followerCommit, q)
				}
				followerCommit = q.LeaderCommitIndex
			}
		}
	})
}

// TestFollowersLearnCommitsPromptly: followers apply an entry at once, and the log does not grow for it.
func TestFollowersLearnCommitsPromptly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		c.propose("zero")
		c.waitForAgreement(1)
		time.Sleep(10 * minWakeDelay) // what woke raft while the cluster came up is over
		var all []time.Duration
		for range 50 {
			last := lead.node.LastIndex()
			begin := time.Now()
			index, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), []byte("x"))
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range c.members {
				for m.node.AppliedIndex() < index {
					if time.Since(begin) > 10*time.Second {
						t.Fatalf("%s does not apply %d", m.name, index)
					}
					time.Sleep(50 * time.Microsecond)
				}
			}
			all = append(all, time.Since(begin))
			if lead.node.LastIndex() != last+1 {
				t.Errorf("the log grew by %d for one entry", lead.node.LastIndex()-last)
			}
		}
		slices.Sort(all)
		t.Logf("applied by all after %v, at most %v", all[len(all)/2], all[len(all)-1])
		if all[len(all)/2] > commitTimeout/4 {
			t.Error("followers wait for CommitTimeout")
		}
	})
}

// TestRestartedFollowerLearnsCommitIndex: a follower that was restarted while nothing happened knows soon what is committed.
func TestRestartedFollowerLearnsCommitIndex(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead, lagging := c.waitForLeader(), c.members[1]
		if lagging == lead {
			lagging = c.members[2]
		}
		c.propose("one")
		c.waitForAgreement(1)
		c.stop(lagging)
		c.start(lagging)
		took := wait.Until(t, 10*time.Second, "it has applied everything", func() bool { return lagging.fsm.digest() == lead.fsm.digest() })
		t.Logf("after %v", took)
	})
}
