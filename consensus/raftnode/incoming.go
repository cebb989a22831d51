package raftnode

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// What the peers ask passes here before raft sees it: requests for a vote while votes are held back, requests of an old
// term, and those that the library would judge wrongly.

var errVotesHeld = errors.New("this node cannot vote until its peers confirm that its Raft store has not been rolled back")

// voteGate holds a node's votes back, asked and given, until its peers have confirmed that its store was not set
// back: a restored one has forgotten votes and entries that others count on (consensus/DESIGN.md, rule 18).
type voteGate struct {
	held       atomic.Bool
	rolledBack atomic.Bool // for good: see vm_rollback.go
}

// isClosed reports whether no vote passes.
func (g *voteGate) isClosed() bool { return g.held.Load() || g.rolledBack.Load() }

// ReleaseVotes lets a node vote that was opened with Options.HoldVotes.
func (n *Node) ReleaseVotes() {
	n.trans.votes.held.Store(false)
	n.recheckWitnessVote()
}

// VotesHeld reports whether the node's votes are held back.
func (n *Node) VotesHeld() bool { return n.trans.votes.isClosed() }

// Consumer is the stream of the peers' requests that raft gets. Raft takes it once.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// filterRequests passes on what the peers ask, a vote only once this process is known to have forgotten nothing.
func (t *transport) filterRequests() {
	in := t.NetworkTransport.Consumer()
	for {
		select {
		case <-t.done:
			return
		case rpc := <-in:
			if q, ok := rpc.Command.(*raft.RequestVoteRequest); ok && !t.votes.isClosed() {
				t.spawn(func() {
					t.checkNotRolledBack(ids.Node(q.ID))
					t.filterRequest(rpc)
				})
				continue
			}
			t.filterRequest(rpc)
		}
	}
}

// filterRequest answers requests for a vote with no while votes are held back, and what an older term brings, and hands on
// everything else.
func (t *transport) filterRequest(rpc raft.RPC) {
	if t.votes.isClosed() && denyElectionRequest(rpc) || t.rejectStaleTerm(rpc) {
		return
	}
	switch q := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if t.failIfDiverged(q) {
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: q.RPCHeader}, ErrDamaged)
			return
		}
		t.adjustAppendRequest(q)
	case *raft.RequestVoteRequest:
		if t.refusesCandidate(q.LastLogTerm) && denyElectionRequest(rpc) {
			return
		}
		t.treatCandidateAsVoter(&q.RPCHeader)
	case *raft.RequestPreVoteRequest:
		if t.refusesCandidate(q.LastLogTerm) && denyElectionRequest(rpc) {
			return
		}
		t.treatCandidateAsVoter(&q.RPCHeader)
	case *raft.TimeoutNowRequest:
		if r := t.raft.Load(); r != nil {
			t.transfer.offeredTerm.Store(r.CurrentTerm() + 1)
		}
	}
	t.deliverToRaft(rpc)
}

// deliverToRaft gives raft's main goroutine a request.
func (t *transport) deliverToRaft(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.done:
	}
}

// denyElectionRequest answers a request for a vote, or to stand for election, with no; false for any other request.
func denyElectionRequest(rpc raft.RPC) bool {
	switch q := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: q.RPCHeader}, nil)
	case *raft.RequestPreVoteRequest:
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: q.RPCHeader}, nil)
	case *raft.TimeoutNowRequest:
		rpc.Respond(&raft.TimeoutNowResponse{RPCHeader: q.RPCHeader}, errVotesHeld)
	default:
		return false
	}
	return true
}

// Everything here rests on terms that never fall. Raft sets its term from two goroutines: its main one, and those of
// connections that bring a heartbeat (SetHeartbeatHandler in api.go, appendEntries in raft.go of hashicorp/raft). One
// that was found newer by the second may be written after a later one of the first. So a heartbeat that changes
// anything goes to the main goroutine, and whatever raft believes, the highest term that was ever handed to the disk
// counts: what asks for a vote or brings entries in an older one is refused, as raft itself refuses it.

// maxTerm is the highest term that was ever handed to the disk.
type maxTerm struct{ atomic.Uint64 }

func (h *maxTerm) raise(term uint64) {
	for old := h.Load(); term > old && !h.CompareAndSwap(old, term); {
		old = h.Load()
	}
}

// stableTerm is this node's term; 0 while it changes.
func (t *transport) stableTerm() uint64 {
	r := t.raft.Load()
	if saved := t.storedTerm.Load(); r != nil && r.CurrentTerm() == saved {
		return saved
	}
	return 0
}

// rejectStaleTerm answers what comes from a term before this node's with no; false for anything else.
func (t *transport) rejectStaleTerm(rpc raft.RPC) bool {
	saved := t.storedTerm.Load()
	switch q := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if q.Term < saved {
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: q.RPCHeader, Term: saved}, nil)
			return true
		}
	case *raft.RequestVoteRequest:
		if q.Term < saved {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: q.RPCHeader, Term: saved}, nil)
			return true
		}
	}
	return false
}

// SetHeartbeatHandler takes raft's handler of heartbeats, which may run beside its main goroutine.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) { t.handleHeartbeat(f, rpc) })
}

// handleHeartbeat answers one. That of a node whose votes are held back is marked: it does not count in a round.
func (t *transport) handleHeartbeat(handler func(raft.RPC), rpc raft.RPC) {
	held, respChan, answer := t.votes.isClosed(), rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	r := t.raft.Load()
	switch q, is := rpc.Command.(*raft.AppendEntriesRequest); {
	case is && t.rejectStaleTerm(rpc):
	case is && r != nil && r.State() == raft.Follower && r.CurrentTerm() == q.Term:
		t.handleInline(handler, rpc)
	default:
		t.deliverToRaft(rpc)
	}
	select {
	case a := <-answer:
		if resp, is := a.Response.(*raft.AppendEntriesResponse); is && held {
			resp.NoRetryBackoff = true
		}
		respChan <- a
	case <-t.done:
	}
}

// handleInline has raft take a heartbeat in this goroutine. Close waits for that: raft may write its term, and panics where the
// store is closed.
func (t *transport) handleInline(handler func(raft.RPC), rpc raft.RPC) {
	t.mu.Lock()
	closed := t.closed
	if !closed {
		t.wg.Add(1)
	}
	t.mu.Unlock()
	if !closed {
		defer t.wg.Done()
		handler(rpc)
	}
}

// adjustAppendRequest makes a request for entries one that raft understands: one that begins at the end of a snapshot comes without
// the question for the entry before it (snapshots.setBoundary). What it says is committed reaches no further than the
// entries it brings: what this node holds beyond them may be another leader's.
func (t *transport) adjustAppendRequest(q *raft.AppendEntriesRequest) {
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, q.PrevLogEntry+uint64(len(q.Entries)))
	if end := t.snapshotBoundary.Load(); end != nil && *end == (logPosition{q.PrevLogEntry, q.PrevLogTerm}) {
		q.PrevLogEntry, q.PrevLogTerm = 0, 0
	}
}

// treatCandidateAsVoter has raft judge a candidate that its log calls a non-voter by term and log alone.
//
// Raft refuses it its vote (requestVote and requestPreVote in raft.go of hashicorp/raft). But this node's log may lack
// the entry that made it a voter, which the others have committed. Should the leader die then, the one that lacks it
// can win no election, and the one that has it gets no vote. Safety does not need that refusal: what counts is whose
// log is newer. A node that was made a non-voter does not ask, since its log says so, or its log is too old to win.
// Raft looks the name up only to see whether that votes, so it is given that of a voter.
func (t *transport) treatCandidateAsVoter(h *raft.RPCHeader) {
	r := t.raft.Load()
	if r == nil {
		return
	}
	isNonvoter, voter := false, raft.ServerID("")
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != witnessVoteID {
			voter = s.ID
		} else if s.ID == raft.ServerID(h.ID) {
			isNonvoter = true
		}
	}
	if isNonvoter && voter != "" {
		h.ID = []byte(voter)
	}
}
