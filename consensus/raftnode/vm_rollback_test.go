package raftnode

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestRolledBackNodeDoesNotVote checks that a process that has been rolled back neither grants nor requests a
// vote, even before a regular heartbeat has revealed the rollback, and that other processes vote normally.
func TestRolledBackNodeDoesNotVote(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		e := c.startHeartbeats(10 * c.timing.Interval) // With this interval, only requested heartbeats arrive in time.
		var others []*heartbeatEndpoint
		for _, x := range e.endpoints {
			if x.name != lead.name {
				others = append(others, x)
			}
		}
		voter, candidate := others[0], others[1]
		wait.Until(t, 10*time.Second, "words are heard", func() bool {
			hasAck := func(x *heartbeatEndpoint, by ids.Node) bool { return x.node.trans.acks.hasRecentAck(by, time.Minute) }
			return hasAck(voter, candidate.name) && hasAck(candidate, voter.name) && hasAck(voter, lead.name)
		})
		vote := func(from, to *heartbeatEndpoint) (granted bool, err error) {
			var resp raft.RequestVoteResponse
			err = from.node.trans.RequestVote(raft.ServerID(to.name), raft.ServerAddress(to.name), &raft.RequestVoteRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.name), Addr: []byte(from.name)},
				Term:      to.node.Term() + 1, LastLogIndex: 1 << 40, LastLogTerm: 1 << 40, LeadershipTransfer: true}, &resp)
			return resp.Granted, err
		}
		if ok, err := vote(candidate, voter); !ok || err != nil {
			t.Fatalf("vote of a node that was not rolled back = %t, %v; want true, nil", ok, err)
		}
		rollBack := func(x *heartbeatEndpoint) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.seq.Store(0)
		}
		for range 100 { // Advance the sequence numbers far enough that a few more heartbeats make no difference.
			voter.send("", false)
			candidate.send("", false)
		}
		wait.Until(t, 10*time.Second, "they are heard", func() bool {
			a, _ := candidate.heard.Load(voter.name)
			b, _ := voter.heard.Load(candidate.name)
			return a.(uint64) > 50 && b.(uint64) > 50
		})
		rollBack(voter)
		if ok, err := vote(candidate, voter); ok {
			t.Errorf("the rolled-back node granted its vote (error %v)", err)
		}
		if !voter.node.VotesHeld() {
			t.Error("the node does not withhold its votes after it was restored from a snapshot")
		}
		rollBack(candidate)
		if ok, err := vote(candidate, voter); ok || !errors.Is(err, errRolledBack) && !errors.Is(err, errVotesHeld) && !errors.Is(err, errStalled) {
			t.Errorf("a vote request from the rolled-back node was not blocked: %v", err)
		}
	})
}

// TestRollbackCheckSurvivesLostHeartbeat checks that one lost packet does not delay a vote until the next election.
func TestRollbackCheckSurvivesLostHeartbeat(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.bootstrap()
		e := c.startHeartbeats(c.timing.Interval)
		time.Sleep(3*c.timing.Interval + time.Millisecond)
		sent := 0
		e.setDropFilter(func(_, _ ids.Node) bool { sent++; return sent == 1 })
		start := time.Now()
		c.members[1].node.trans.checkNotRolledBack("node1")
		if d := time.Since(start); d == 0 || d >= electionGrace(&c.timing)/2 {
			t.Errorf("the check took %v, want it to wait, but for less than half of the election grace", d)
		}
	})
}
