package raftnode

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Stand makes this node start an election immediately, and reports whether it will. It does not wait for the
// result. It is for callers that know that the leader has failed before Raft does: a follower waits for up to
// three heartbeat timeouts, and denies its vote to other nodes until then.
//
// The election proceeds as it does after a leadership transfer. There is no pre-vote, and the other nodes vote
// even if they have not missed the leader yet.
//
// Stand does nothing if Raft has heard from a leader within minSilence, or if this node is not a voter, is not
// a follower, has its votes held, or is stalled. Unless minSilence is 0, it also does nothing while another
// election is beginning, or after several elections in quick succession.
func (n *Node) Stand(minSilence time.Duration) bool {
	return n.canStand(minSilence) &&
		(minSilence == 0 || n.trans.elections.tryCampaign(time.Now(), n.trans.timing.Load(), n.opts.Name)) && n.spawn(n.prepareCampaign())
}

// canStand reports whether this node is a follower that could lead, and has not heard from a leader for minSilence.
func (n *Node) canStand(minSilence time.Duration) bool {
	return n.raft.State() == raft.Follower && n.Unheard() >= minSilence && n.canCampaign()
}

// canCampaign reports whether this node is a voter that may request votes and is fit to lead.
func (n *Node) canCampaign() bool {
	return slices.Contains(n.voters(), n.opts.Name) && !n.VotesHeld() && !n.trans.isUnfitToLead()
}

// campaignPollInterval is how often a campaign that waits for Raft's main goroutine checks that it is still needed.
const campaignPollInterval = 2 * time.Millisecond

// prepareCampaign returns a function that makes Raft request votes in a new term. The function gives up if a later
// term or another leader has appeared since prepareCampaign was called, because it would depose the winner.
//
// Only a follower acts on TimeoutNow. A candidate is therefore first sent a vote request for the next term, which
// makes any Raft server a follower. The request names an empty log, so it gets no vote.
func (n *Node) prepareCampaign() func() {
	formerLeader, term := n.Leader()
	isOutdated := func() bool {
		leader, _ := n.Leader()
		return n.IsLeader() || leader != "" && leader != formerLeader || n.trans.storedTerm.Load() > term
	}
	deliver := func(request any) bool {
		for !isOutdated() {
			select {
			case n.trans.requests <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
				return true
			case <-n.trans.done:
				return false
			case <-time.After(campaignPollInterval):
			}
		}
		return false
	}
	return func() {
		if n.raft.State() == raft.Candidate {
			if !deliver(&raft.RequestVoteRequest{RPCHeader: n.trans.ownHeader(), Term: term + 1, LeadershipTransfer: true}) {
				return
			}
			term++
			n.log.Info("skipping a term to start the election", "skipped_term", term)
		}
		deliver(&raft.TimeoutNowRequest{RPCHeader: n.trans.ownHeader()})
	}
}

// ownHeader returns the header of this node's requests.
func (t *transport) ownHeader() raft.RPCHeader { return t.newHeartbeat(0).RPCHeader }

// callVoter is callHedged for the requests of an election. An answer also shows that the voter is reachable, so that a
// call that failed in an earlier term does not hold back the first entry of the next.
func callVoter[R any](t *transport, target raft.ServerAddress, resp *R, call func(raft.ServerAddress, *R) error) error {
	err := t.retryStaleConnections(func() error { return callHedged(t, target, 0, resp, call) })
	if err == nil {
		t.recordCallResult(ids.Node(target), nil)
	}
	return err
}

// retryStaleConnections repeats an idempotent call that fails promptly. Connections between followers lie unused
// between elections, so each of those in the pool may lead to a process that has since exited.
func (t *transport) retryStaleConnections(call func() error) error {
	for start, failures := time.Now(), 0; ; failures++ {
		if err := call(); err == nil || failures == poolPerPeer || time.Since(start) >= electionGrace(t.timing.Load()) {
			return err
		}
	}
}

// Unheard returns how long it has been since Raft last heard from a leader other than this node.
func (n *Node) Unheard() time.Duration { return time.Since(n.raft.LastContact()) }
