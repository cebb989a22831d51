package raftnode

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestSetBackVotesNoMore: a process that was set back in time gives no vote, asks for none and sends no entry, not even
// before the first beat has told it, and one that was not does all of it as ever.
func TestSetBackVotesNoMore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		e := c.speak(10 * c.timing.Interval) // what is not asked for comes late
		var others []*end
		for _, x := range e.ends {
			if x.name != lead.name {
				others = append(others, x)
			}
		}
		voter, asks := others[0], others[1]
		wait.Until(t, 10*time.Second, "words are heard", func() bool {
			tells := func(x *end, by ids.Node) bool { return x.node.trans.memory.tells(by, time.Minute) }
			return tells(voter, asks.name) && tells(asks, voter.name) && tells(voter, lead.name)
		})
		vote := func(from, to *end) (granted bool, err error) {
			var resp raft.RequestVoteResponse
			err = from.node.trans.RequestVote(raft.ServerID(to.name), raft.ServerAddress(to.name), &raft.RequestVoteRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.name), Addr: []byte(from.name)},
				Term:      to.node.Term() + 1, LastLogIndex: 1 << 40, LastLogTerm: 1 << 40, LeadershipTransfer: true}, &resp)
			return resp.Granted, err
		}
		if ok, err := vote(asks, voter); !ok || err != nil {
			t.Fatalf("a vote of one that has forgotten nothing: %t, %v", ok, err)
		}
		back := func(x *end) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.seq.Store(0)
		}
		for range 100 { // so that a beat more or less does not matter
			voter.beat("", false)
			asks.beat("", false)
		}
		wait.Until(t, 10*time.Second, "they are heard", func() bool {
			a, _ := asks.heard.Load(voter.name)
			b, _ := voter.heard.Load(asks.name)
			return a.(uint64) > 50 && b.(uint64) > 50
		})
		back(voter)
		if ok, err := vote(asks, voter); ok {
			t.Errorf("it has voted: %v", err)
		}
		if !voter.node.VotesHeld() {
			t.Error("it does not know that it was set back")
		}
		back(asks)
		if ok, err := vote(asks, voter); ok || !errors.Is(err, errSetBack) && !errors.Is(err, errHeld) && !errors.Is(err, errStalled) {
			t.Errorf("it has asked for a vote: %v", err)
		}
	})
}
