package raftnode

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Raft's timers are random: a voter misses its leader after one to three heartbeat timeouts, and an election
// without a winner is repeated after one to two election timeouts. This file limits both waits. A voter that has had
// no leader for leaderlessTimeout polls the others, and campaigns as soon as a quorum supports it. A poll changes
// no term and writes nothing, so it can be repeated quickly, and a node that is cut off disturbs nobody.

const (
	// pollTerm marks a pre-vote request as a poll. A version without polls denies it as outdated.
	pollTerm = 0
	// pollBackoff is the ratio of the time without a leader to the interval between two polls.
	pollBackoff = 25
)

// pollReply is a voter's answer to a poll. An error counts as a refusal.
type pollReply struct {
	from     ids.Node
	askedAt  time.Time
	supports bool
}

// pollWhileLeaderless polls the other voters whenever a leader is overdue, until the node shuts down.
func (n *Node) pollWhileLeaderless() {
	clock, replies := &n.trans.elections, make(chan pollReply)
	inFlight, supportAt := map[ids.Node]bool{}, map[ids.Node]time.Time{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		due := false
		select {
		case <-n.quit:
			return
		case <-timer.C:
			due = true
		case r := <-replies:
			delete(inFlight, r.from)
			if delete(supportAt, r.from); r.supports {
				supportAt[r.from] = r.askedAt
			}
		}
		now, t := time.Now(), n.trans.timing.Load()
		if n.IsLeader() {
			clock.recordLeader(now)
		}
		silence := clock.sinceLeader(now)
		if left := clock.untilPoll(now, t); left > 0 {
			timer.Reset(left)
			continue
		}
		if due {
			timer.Reset(min(max(silence, leaderlessTimeout(t))/pollBackoff, t.RaftElection))
		}
		if !clock.updatePolling(now, t, n.isBetweenElections() && n.canCampaign()) {
			continue
		}
		voters, support, unanimous := n.voters(), 0, true
		for _, v := range voters {
			switch isWitness := raft.ServerID(v) == witnessVoteID; {
			case v == n.opts.Name, isWitness && n.Holds(), now.Sub(supportAt[v]) < electionGrace(t):
				support++
			case !isWitness:
				unanimous = false
				if due && !inFlight[v] {
					inFlight[v] = n.trans.spawn(func() { n.poll(v, replies) })
				}
			}
		}
		// Before the timeout, any voter that withholds its support may be a leader that has yet to reach this process.
		leaderless := unanimous || silence >= leaderlessTimeout(t)
		if leaderless && support > len(voters)/2 && clock.tryCampaign(now, t, n.opts.Name) {
			campaign := n.prepareCampaign()
			n.log.Info("starting an election, because a quorum has no leader", "for", silence.Round(time.Millisecond))
			campaign()
		}
	}
}

// voters returns the voters of the latest configuration, including the witness vote.
func (n *Node) voters() []ids.Node {
	var out []ids.Node
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			out = append(out, ids.Node(s.ID))
		}
	}
	return out
}

// isBetweenElections reports whether this node does not lead, is not writing a term or a vote, and has not just
// given its vote. A slow disk thus extends the time that an election is given.
func (n *Node) isBetweenElections() bool {
	return !n.IsLeader() && n.StoreStall() == 0 && n.Unheard() >= electionGrace(n.trans.timing.Load())
}

// asContender returns this node's name and the end of its log.
func (n *Node) asContender() contender {
	c := contender{name: n.opts.Name}
	var l raft.Log
	if n.cache.GetLog(n.LastIndex(), &l) == nil {
		c.last = logPosition{l.Index, l.Term}
	} else if end := n.trans.snapshotBoundary.Load(); end != nil {
		c.last = *end
	}
	return c
}

// poll asks a voter for its support, and sends the answer to replies.
func (n *Node) poll(voter ids.Node, replies chan<- pollReply) {
	last, askedAt := n.asContender().last, time.Now()
	req := &raft.RequestPreVoteRequest{RPCHeader: n.trans.ownHeader(), Term: pollTerm, LastLogIndex: last.index, LastLogTerm: last.term}
	var resp raft.RequestPreVoteResponse
	err := n.trans.RequestPreVote(raft.ServerID(voter), raft.ServerAddress(voter), req, &resp)
	select {
	case replies <- pollReply{voter, askedAt, err == nil && resp.Granted}:
	case <-n.trans.done:
	}
}

// supports answers another node's poll.
func (n *Node) supports(q *raft.RequestPreVoteRequest) bool {
	clock, now, t := &n.trans.elections, time.Now(), n.trans.timing.Load()
	if leader, _ := n.Leader(); leader != "" && clock.sinceLeader(now) < leaderlessTimeout(t) || !n.isBetweenElections() {
		return false
	}
	other := contender{ids.Node(q.ID), logPosition{q.LastLogIndex, q.LastLogTerm}}
	servers, _, err := n.Servers()
	return err == nil && slices.ContainsFunc(servers, func(s Server) bool { return s.Name == other.name }) &&
		clock.trySupport(now, t, n.asContender(), other)
}

// answerPreVote answers a pre-vote request that Raft must not see, and reports whether q is one. These are polls, and
// requests that arrive while this node is beginning a campaign. Raft would grant the latter, and split the vote.
func (t *transport) answerPreVote(rpc raft.RPC, q *raft.RequestPreVoteRequest) bool {
	if q.Term != pollTerm {
		return t.elections.isFavorite(time.Now(), t.timing.Load(), ids.Node(t.LocalAddr())) && denyElectionRequest(rpc)
	}
	rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: q.RPCHeader, Granted: t.raft.Load() != nil && t.supports(q)}, nil)
	return true
}

// recordElectionSigns tells the election clock if a peer's request shows a current leader or an election.
func (t *transport) recordElectionSigns(rpc raft.RPC) {
	switch q := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if q.Term >= t.storedTerm.Load() {
			t.elections.recordLeader(time.Now())
		}
	case *raft.RequestVoteRequest:
		t.elections.recordElection(time.Now(), q.Term)
	}
}
