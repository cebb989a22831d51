package raftnode

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// This file filters requests from peers before Raft sees them. It intercepts vote requests while votes are
// held, requests from an old term, and requests that the library would handle incorrectly.

var errVotesHeld = errors.New("this node cannot vote until its peers confirm that its Raft store has not been rolled back")

// voteGate prevents a node from requesting or granting votes until its peers have confirmed that its store has
// not been rolled back. A restored store has forgotten votes and entries that other nodes rely on
// (consensus/DESIGN.md, rule 18).
type voteGate struct {
	held       atomic.Bool
	rolledBack atomic.Bool // never cleared; see vm_rollback.go
}

// isClosed reports whether the node is barred from voting.
func (g *voteGate) isClosed() bool { return g.held.Load() || g.rolledBack.Load() }

// ReleaseVotes allows a node that was opened with Options.HoldVotes to vote.
func (n *Node) ReleaseVotes() {
	n.trans.votes.held.Store(false)
	n.recheckWitnessVote()
}

// VotesHeld reports whether the node is barred from voting, because of Options.HoldVotes or MarkRolledBack.
func (n *Node) VotesHeld() bool { return n.trans.votes.isClosed() }

// Consumer returns the channel of filtered peer requests. Raft calls it once.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// filterRequests passes incoming requests to filterRequest until the transport stops. A vote request first
// waits for the check that this process has not been rolled back.
func (t *transport) filterRequests() {
	in := t.NetworkTransport.Consumer()
	for {
		select {
		case <-t.done:
			return
		case rpc := <-in:
			t.recordElectionSigns(rpc)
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

// filterRequest delivers a request to Raft, adjusting it if necessary, or rejects it. It rejects election
// requests while votes are held, requests from an older term, entries that contradict applied ones, and
// candidates that the holder of the witness vote must refuse.
func (t *transport) filterRequest(rpc raft.RPC) {
	if t.votes.isClosed() && denyElectionRequest(rpc) || t.rejectStaleTerm(rpc) {
		return
	}
	t.roundHistory.recordConfiguration(rpc.Command)
	switch q := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if t.failIfDiverged(q) {
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: q.RPCHeader}, ErrDamaged)
			return
		}
		if len(q.Entries) == 0 && t.isCompacted(q.PrevLogEntry) {
			// After a rejection, the leader would try only older entries, forever. After an error, it sends its
			// newer entries, which failIfDiverged can judge.
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: q.RPCHeader}, raft.ErrLogNotFound)
			return
		}
		t.adjustAppendRequest(q)
	case *raft.InstallSnapshotRequest:
		// A snapshot shows the same about the leader's log as an empty request that follows it.
		if q.Term >= t.storedTerm.Load() && t.failIfDiverged(&raft.AppendEntriesRequest{PrevLogEntry: q.LastLogIndex, PrevLogTerm: q.LastLogTerm}) {
			_, _ = io.Copy(io.Discard, rpc.Reader) // The data must not be read as the next request.
			rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: q.RPCHeader}, ErrDamaged)
			return
		}
	case *raft.RequestVoteRequest:
		if t.refusesCandidate(q.LastLogTerm) && denyElectionRequest(rpc) {
			return
		}
		t.treatCandidateAsVoter(&q.RPCHeader)
	case *raft.RequestPreVoteRequest:
		if t.refusesCandidate(q.LastLogTerm) && denyElectionRequest(rpc) || t.answerPreVote(rpc, q) {
			return
		}
		t.treatCandidateAsVoter(&q.RPCHeader)
	case *raft.TimeoutNowRequest:
		if r := t.raft.Load(); r != nil {
			// The request has no term, so one that was delayed would depose the sender's successor.
			if _, leader := r.LeaderWithID(); leader != "" && leader != raft.ServerID(q.ID) {
				rpc.Respond(&raft.TimeoutNowResponse{RPCHeader: q.RPCHeader}, errTransferOutdated)
				return
			}
			t.transfer.offeredTerm.Store(r.CurrentTerm() + 1)
		}
	}
	t.deliverToRaft(rpc)
}

// deliverToRaft passes a request to Raft's main goroutine.
func (t *transport) deliverToRaft(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.done:
	}
}

// denyElectionRequest rejects rpc if it is a RequestVote, RequestPreVote or TimeoutNow request, and reports
// whether it did.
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

// The safety of this package depends on terms never decreasing. However, Raft sets its term both from its main
// goroutine and from the goroutines of connections that deliver heartbeats (SetHeartbeatHandler in api.go and
// appendEntries in raft.go of hashicorp/raft). A connection's goroutine can find a term to be newer, and then
// write it after the main goroutine has written an even later one.
//
// There are two countermeasures. A heartbeat that would change any state is sent to the main goroutine. And the
// highest term ever passed to the store is authoritative, whatever Raft believes: vote and append requests from
// an older term are rejected, just as Raft itself rejects them.

// maxTerm holds the highest term that has been passed to raise. It is safe for concurrent use.
type maxTerm struct{ atomic.Uint64 }

func (h *maxTerm) raise(term uint64) {
	for old := h.Load(); term > old && !h.CompareAndSwap(old, term); {
		old = h.Load()
	}
}

// currentTermOrZero returns this node's current term, or 0 while the term is changing.
func (t *transport) currentTermOrZero() uint64 {
	r := t.raft.Load()
	if saved := t.storedTerm.Load(); r != nil && r.CurrentTerm() == saved {
		return saved
	}
	return 0
}

// rejectStaleTerm rejects rpc if it is a vote or append request from a term older than the stored one, and
// reports whether it did.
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

// SetHeartbeatHandler installs Raft's heartbeat handler, which may run concurrently with Raft's main goroutine.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) { t.handleHeartbeat(f, rpc) })
}

// handleHeartbeat responds to one heartbeat. If this node's votes are held, it marks the response by setting
// NoRetryBackoff, so that the leader does not count it in a verification round.
func (t *transport) handleHeartbeat(handler func(raft.RPC), rpc raft.RPC) {
	t.recordElectionSigns(rpc)
	held, respChan, answer := t.votes.isClosed(), rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	if q, is := rpc.Command.(*raft.AppendEntriesRequest); is && q.Term >= t.storedTerm.Load() {
		t.roundHistory.record(q.Term)
	}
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

// handleInline runs Raft's heartbeat handler in the calling goroutine. Close waits for the handler, because
// Raft may write its term and panics if the store is closed.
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

// adjustAppendRequest rewrites an append request so that Raft handles it correctly. It caps the commit index at
// the last entry of the request, because entries that this node holds beyond that may come from another leader.
// If the request begins at the end of the latest snapshot, it also disables the check of the previous entry
// (see snapshots.go).
func (t *transport) adjustAppendRequest(q *raft.AppendEntriesRequest) {
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, q.PrevLogEntry+uint64(len(q.Entries)))
	if end := t.snapshotBoundary.Load(); end != nil && *end == (logPosition{q.PrevLogEntry, q.PrevLogTerm}) {
		q.PrevLogEntry, q.PrevLogTerm = 0, 0
	}
}

// treatCandidateAsVoter makes Raft judge a candidate by its term and log alone, even if this node's
// configuration lists the candidate as a non-voter.
//
// Raft denies its vote to a non-voter (requestVote and requestPreVote in raft.go of hashicorp/raft). But this
// node may lack the entry that promoted the candidate, although the other nodes have committed it. If the
// leader then fails, the node without the entry cannot win an election, and the node with it gets no vote.
//
// Safety does not require this denial, because it depends only on whose log is newer. A node that has been
// demoted to a non-voter either does not ask for votes, because its log contains the demotion, or has a log
// that is too old to win. Raft looks up the candidate's ID only to see whether it is a voter, so
// treatCandidateAsVoter substitutes the ID of a voter.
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
