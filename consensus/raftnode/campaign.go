package raftnode

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Stand makes this node start an election immediately, and reports whether it will. It does not wait for the
// result. It is for callers that know that the leader has failed before Raft does: a follower waits for up to
// three heartbeat timeouts, and denies its vote to other nodes until then.
//
// The election proceeds as it does after a leadership transfer. There is no pre-vote, and the other nodes vote
// even if they have not missed the leader yet.
//
// Stand does nothing if Raft has heard from a leader within minSilence, or if this node is not a voter, is not
// a follower, has its votes held, or is stalled.
func (n *Node) Stand(minSilence time.Duration) bool {
	servers, _, err := n.Servers()
	voter := err == nil && slices.ContainsFunc(servers, func(s Server) bool { return s.Name == n.opts.Name && s.Voter })
	if !voter || n.VotesHeld() || n.raft.State() != raft.Follower || n.Unheard() < minSilence || n.trans.isUnfitToLead() {
		return false
	}
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return n.spawn(func() {
		select {
		case n.trans.requests <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
		case <-n.quit:
		}
	})
}

// Unheard returns how long it has been since Raft last heard from a leader other than this node.
func (n *Node) Unheard() time.Duration { return time.Since(n.raft.LastContact()) }
