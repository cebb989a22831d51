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

// TestPipelineTellsNoMoreThanRaft: whatever raft sends and the commit index does, a request of ours brings no entry,
// begins where raft's newest one on that stream ended, and names nothing as committed that is not, or lies beyond.
func TestPipelineTellsNoMoreThanRaft(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		const term = 5
		f := &pipeline{}
		var last, lastTerm, commit, knows uint64 // of raft's stream; what the follower has learnt
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0: // raft sends entries, or none
				q := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: last, PrevLogTerm: lastTerm, LeaderCommitIndex: commit}
				for range rapid.IntRange(0, 3).Draw(t, "entries") {
					last, lastTerm = last+1, uint64(rapid.IntRange(max(1, int(lastTerm)), term).Draw(t, "term"))
					q.Entries = append(q.Entries, &raft.Log{Index: last, Term: lastTerm})
				}
				f.sent(q)
				f.open++
				knows = max(knows, min(commit, last))
			case 1:
				f.open = max(f.open-1, 0)
			case 2: // by the others, perhaps beyond what this follower has
				commit += uint64(rapid.IntRange(0, 4).Draw(t, "committed"))
			case 3:
				now := term + uint64(rapid.IntRange(0, 1).Draw(t, "another term"))
				q := f.news(commit, now)
				if q == nil {
					if f.open == 0 && now == term && f.last.Term == term && min(commit, last) > knows {
						t.Fatalf("it is not told of %d", min(commit, last))
					}
					continue
				}
				if len(q.Entries) != 0 || q.Term != term || now != term || f.open != 0 || q.PrevLogEntry != last || q.PrevLogTerm != lastTerm ||
					q.LeaderCommitIndex > commit || q.LeaderCommitIndex > last || q.LeaderCommitIndex <= knows {
					t.Fatalf("commit %d, last %d/%d, known %d: %+v", commit, last, lastTerm, knows, q)
				}
				knows = q.LeaderCommitIndex
			}
		}
	})
}

// TestCommitsAreTold: followers apply an entry at once, and the log does not grow for it.
func TestCommitsAreTold(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		c.propose("zero")
		c.agree(1)
		time.Sleep(10 * wakePause) // what woke raft while the cluster came up is over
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

// TestReturnIsNoticed: a follower that was restarted while nothing happened knows soon what is committed.
func TestReturnIsNoticed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead, late := c.leader(), c.members[1]
		if late == lead {
			late = c.members[2]
		}
		c.propose("one")
		c.agree(1)
		c.stop(late)
		c.start(late)
		took := wait.Until(t, 10*time.Second, "it has applied everything", func() bool { return late.fsm.digest() == lead.fsm.digest() })
		t.Logf("after %v", took)
	})
}
