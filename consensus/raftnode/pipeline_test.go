package raftnode

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCommitNotificationNeverExceedsRaft checks, for any sequence of requests and commits, that a commit
// notification has no entries, begins where Raft's latest request on the stream ended, and has a commit index
// that exceeds neither that point nor the real commit index.
func TestCommitNotificationNeverExceedsRaft(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		const term = 5
		f := &pipeline{}
		var last, lastTerm, commit, followerCommit uint64 // followerCommit is the commit index that the follower knows.
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0: // Raft sends zero or more entries.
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
			case 2: // The other nodes commit entries, possibly beyond this follower's log.
				commit += uint64(rapid.IntRange(0, 4).Draw(t, "committed"))
			case 3:
				now := term + uint64(rapid.IntRange(0, 1).Draw(t, "another term"))
				q := f.commitNotificationLocked(commit, now)
				if q == nil {
					if f.inFlight == 0 && now == term && f.nextEmpty.Term == term && min(commit, last) > followerCommit {
						t.Fatalf("the follower was not notified of commit index %d", min(commit, last))
					}
					continue
				}
				if len(q.Entries) != 0 || q.Term != term || now != term || f.inFlight != 0 || q.PrevLogEntry != last || q.PrevLogTerm != lastTerm ||
					q.LeaderCommitIndex > commit || q.LeaderCommitIndex > last || q.LeaderCommitIndex <= followerCommit {
					t.Fatalf("with commit index %d, last entry %d/%d and follower commit index %d: got invalid notification %+v", commit, last, lastTerm, followerCommit, q)
				}
				followerCommit = q.LeaderCommitIndex
			}
		}
	})
}

// TestFollowersLearnCommitsPromptly checks that followers apply an entry without waiting for CommitTimeout, and
// that notifying them adds no entries to the log.
func TestFollowersLearnCommitsPromptly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		c.propose("zero")
		c.waitForAgreement(1)
		time.Sleep(10 * minWakeDelay) // Let the wake-ups from the cluster's startup finish.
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
						t.Fatalf("%s did not apply entry %d", m.name, index)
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
		t.Logf("time until all nodes applied an entry: median %v, maximum %v", all[len(all)/2], all[len(all)-1])
		if all[len(all)/2] > commitTimeout/4 {
			t.Error("the median apply delay exceeds a quarter of CommitTimeout, so followers are not notified promptly")
		}
	})
}

// TestRestartedFollowerLearnsCommitIndex checks that a follower that restarts in an idle cluster soon learns
// which entries are committed.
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

// promptStream is a stream whose first response has been processed by the time that AppendEntries returns.
type promptStream struct {
	responses chan raft.AppendFuture
	sent      []*raft.AppendEntriesRequest
	closed    bool
}

func (s *promptStream) Consumer() <-chan raft.AppendFuture { return s.responses }
func (s *promptStream) Close() error                       { s.closed = true; return nil }

func (s *promptStream) AppendEntries(q *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.sent = append(s.sent, q)
	if len(s.sent) == 1 {
		s.responses <- answeredRequest{request: q}
		synctest.Wait()
	}
	return answeredRequest{request: q}, nil
}

type answeredRequest struct {
	raft.AppendFuture
	request  *raft.AppendEntriesRequest
	rejected bool
}

func (a answeredRequest) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: !a.rejected}
}

func (a answeredRequest) Request() *raft.AppendEntriesRequest { return a.request }

// TestCommitNotificationSurvivesSlowSender checks that a follower is notified of a commit even if it responds before the
// goroutine that sent the entry runs again.
func TestCommitNotificationSurvivesSlowSender(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		n := c.waitForLeader().node
		c.propose("one")
		synctest.Wait()
		stream := &promptStream{responses: make(chan raft.AppendFuture)}
		p := n.trans.newPipeline("follower", stream)
		defer p.Close()
		go func() { <-p.Consumer() }()
		entry := &raft.Log{Index: n.Committed(), Term: n.Term()}
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: entry.Term, Entries: []*raft.Log{entry}}, nil); err != nil {
			t.Fatal(err)
		}
		if len(stream.sent) != 2 || stream.sent[1].LeaderCommitIndex != entry.Index {
			t.Errorf("got %d requests, want the entry and a notification of commit index %d", len(stream.sent), entry.Index)
		}
	})
}

// TestRejectionClosesStream checks that a sender cannot block forever behind responses that Raft no longer reads.
func TestRejectionClosesStream(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		stream := &promptStream{responses: make(chan raft.AppendFuture)}
		p := c.waitForLeader().node.trans.newPipeline("follower", stream)
		defer p.Close()
		stream.responses <- answeredRequest{request: &raft.AppendEntriesRequest{}, rejected: true}
		<-p.Consumer()
		synctest.Wait()
		if !stream.closed {
			t.Error("the stream is still open")
		}
	})
}

// TestFailedPipelineWakesReplication checks that followers need not wait for CommitTimeout if no stream can be opened.
func TestFailedPipelineWakesReplication(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _ := newProfileCluster(t, "default", 2)
		time.Sleep(time.Second)
		leader := c.members[0].node
		before := leader.LastIndex()
		_, err := leader.trans.AppendEntriesPipeline("node2", "node2"+linkSeparator+"missing")
		time.Sleep(commitTimeout / 2)
		if err == nil || leader.LastIndex() == before {
			t.Errorf("got error %v and %d new entries, want an error and a barrier", err, leader.LastIndex()-before)
		}
	})
}
