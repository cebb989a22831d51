package raftnode

import (
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var errStalled = errors.New("this node cannot write or replicate entries, so another node must become the leader")

// transport extends raft.NetworkTransport with support for multiple links, and suspends its traffic while the
// node is unfit to lead (see isUnfitToLead).
//
//   - A call that is not answered promptly over one link is repeated over the next (hedge.go). A cut cable then
//     costs tens of milliseconds, which the leader lease survives, instead of a TCP timeout, which it does not.
//   - Entries for an unreachable follower wait for its return (backoff.go).
//   - Followers are notified of commits immediately (pipeline.go).
//   - Requests from peers are filtered before Raft sees them (incoming.go).
type transport struct {
	*raft.NetworkTransport
	mesh             *mesh.Mesh
	log              *slog.Logger
	raft             atomic.Pointer[raft.Raft] // nil until Raft is running
	wakeReplication  func()                    // Node.wakeReplication
	triggerNextBatch func()                    // Node.triggerNextBatch
	timing           atomic.Pointer[state.Timing]
	heartbeatDelay   time.Duration // result of heartbeatPause
	storeCalls       *callTimer
	commits          *commitMonitor
	isLoopStalled    func(state.Timing) bool // Options.StandsStill
	loopWasStalled   atomic.Bool             // previous result of isLoopStalled
	hedges           atomic.Int64
	votes            voteGate
	storedTerm       *maxTerm // store.highestTerm
	roundHistory     roundHistory
	snapshotBoundary *atomic.Pointer[logPosition] // snapshotStore.boundary
	acks             ackTracker
	elections        electionClock
	supports         func(*raft.RequestPreVoteRequest) bool // Node.supports
	transfer         transferState
	witness          heldWitnessVotes
	peerTerm         maxTerm // highest term in a follower's response
	failIfDiverged   func(*raft.AppendEntriesRequest) bool
	isCompacted      func(index uint64) bool
	refusesCandidate func(lastTerm uint64) bool
	requests         chan raft.RPC // filtered requests for Raft
	done             chan struct{} // closed by stop
	stopOnce         sync.Once
	wg               sync.WaitGroup

	mu            sync.Mutex
	followers     map[ids.Node]*followerState
	onFirstAnswer func() // see Node.OnFirstAnswer; may be nil
	closed        bool
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// isUnfitToLead reports whether this node is currently unfit to lead. That is the case if:
//
//   - the process has been rolled back;
//   - the store has not completed a call for longer than Timing.DiskStall;
//   - the event loop is stalled; or
//   - the oldest entry that the node submitted has been pending for longer than Timing.DiskStall.
//
// The first three conditions apply for as long as they hold. The last applies for the duration of an election,
// and is followed by a cooldown (see commitMonitor). A DiskStall of 0 disables all but the first.
func (t *transport) isUnfitToLead() bool {
	tm := t.timing.Load()
	if t.votes.rolledBack.Load() {
		return true
	}
	if tm.DiskStall <= 0 {
		return false
	}
	if t.storeCalls.sinceLastProgress() > tm.DiskStall {
		return true
	}
	loopStalled := t.isLoopStalled(*tm)
	switch wasStalled := t.loopWasStalled.Swap(loopStalled); {
	case wasStalled && !loopStalled:
		t.wakeReplication() // Entries and commit notifications were dropped in the meantime.
	case !wasStalled && loopStalled:
		t.log.Warn("the event loop is stalled; suspending Raft traffic so that another node can become leader",
			"code", reason.EventLoopStalled)
	}
	if loopStalled {
		return true
	}
	before := t.commits.suspensionCount()
	suspended := t.commits.shouldSuspendTraffic(tm.DiskStall, 2*(tm.RaftHeartbeat+tm.RaftElection), func() bool {
		return len(t.responsivePeers(tm.RaftHeartbeat)) < 2
	})
	if n := t.commits.suspensionCount(); n != before {
		t.log.Warn("this leader's entries are not being committed; suspending Raft traffic so that another node can become leader",
			"code", reason.LeaderCommitStalled, "limit", tm.DiskStall, "times", n)
	}
	return suspended
}

// AppendEntries sends entries or a heartbeat to a follower and waits for the response.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if t.isUnfitToLead() {
		return errStalled
	}
	t.elections.recordLeader(time.Now())
	to := ids.Node(id)
	// This is how Raft's own transport recognizes a heartbeat (net_transport.go).
	heartbeat := req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	if id == witnessVoteID {
		return t.appendToWitness(req, resp, heartbeat)
	}
	var err error
	if heartbeat {
		time.Sleep(t.heartbeatDelay)
		t.recordHeartbeatSent(to, req.Term)
		err = t.sendHeartbeat(to, req, resp)
	} else {
		if err := t.waitUntilReachable(id, req.Term); err != nil {
			return err
		}
		if !t.checkNotRolledBack(to) {
			return errRolledBack
		}
		err = appendInParts(req, resp, func(part *raft.AppendEntriesRequest) error {
			return t.retryStaleConnections(func() error {
				return t.NetworkTransport.AppendEntries(id, t.connectedAddress(target), part, resp)
			})
		})
	}
	if t.recordCallResult(to, err) {
		t.wakeReplication() // The pipeline may still be connected to a process that has exited.
	}
	if err == nil {
		t.peerTerm.raise(resp.Term)
	}
	switch {
	case err != nil:
		return err
	case resp.Term == req.Term:
		t.recordContact(to, resp.Term, resp.LastLog)
		if !heartbeat && resp.Success {
			f := t.follower(to)
			t.mu.Lock()
			f.nextEmpty = emptyRequestAfter(req)
			t.mu.Unlock()
		}
	case heartbeat && resp.Term > req.Term:
		// Raft ignores a higher term in the response to a heartbeat (heartbeat in its replication.go), but not
		// in the response to an entry.
		t.wakeReplication()
	}
	return nil
}

// sendHeartbeat sends one heartbeat. It rotates through the live links, so that a link that drops packets is
// detected quickly.
func (t *transport) sendHeartbeat(to ids.Node, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	rotation := int(t.follower(to).heartbeats.Add(1) % (1 << 30))
	return callHedged(t, raft.ServerAddress(to), rotation, resp, func(a raft.ServerAddress, r *raft.AppendEntriesResponse) error {
		return t.NetworkTransport.AppendEntries(raft.ServerID(to), a, req, r)
	})
}

// connectedAddress returns the address of the link over which a follower has just answered a heartbeat, or
// target if there is no such link. A connection already exists on that link. On another link, a follower that
// has just returned, perhaps on a busy machine, would need another handshake before it received its first
// entry.
func (t *transport) connectedAddress(target raft.ServerAddress) raft.ServerAddress {
	f := t.follower(ids.Node(target))
	t.mu.Lock()
	link, at := f.lastLink, f.lastLinkAt
	t.mu.Unlock()
	if link == "" || time.Since(at) > t.timing.Load().RaftHeartbeat/4 {
		return target
	}
	if links, alive := t.mesh.LinksTo(ids.Node(target)); !slices.Contains(links[:alive], link) {
		return target
	}
	return target + raft.ServerAddress(linkSeparator+link)
}

// InstallSnapshot sends a snapshot to a follower that is too far behind to catch up from the log.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) (err error) {
	if id == witnessVoteID {
		resp.Term, err = t.awaitWitnessVote(args.Term, raft.Leader, wholeTerm)
		resp.Success = err == nil
		return err
	}
	if err := t.waitUntilReachable(id, args.Term); err != nil {
		return err
	}
	err = t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
	t.recordCallResult(ids.Node(id), err)
	return err
}

// AppendEntriesPipeline opens a replication stream to a follower.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	if id == witnessVoteID {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	if t.isUnfitToLead() {
		return nil, errStalled
	}
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, t.connectedAddress(target))
	if err != nil {
		t.wakeReplication() // Without a stream, the follower would not learn of the latest commit until CommitTimeout.
		return nil, err
	}
	return t.newPipeline(ids.Node(id), p), nil
}

// RequestVote requests a vote. The request is safe to hedge, because a voter gives the same answer to a
// repeated request.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) (err error) {
	if t.isUnfitToLead() {
		return errStalled // The node would win back the leadership that it has just given up.
	}
	t.elections.recordElection(time.Now(), req.Term)
	if id == witnessVoteID {
		resp.Term, resp.Granted, err = t.requestWitnessVote(req.Term)
		return err
	}
	if t.votes.isClosed() {
		return errVotesHeld
	}
	if !t.checkNotRolledBack(ids.Node(id)) {
		return errRolledBack
	}
	return callVoter(t, target, resp, func(a raft.ServerAddress, r *raft.RequestVoteResponse) error {
		return t.NetworkTransport.RequestVote(id, a, req, r)
	})
}

// RequestPreVote asks whether a server would grant its vote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) (err error) {
	if t.isUnfitToLead() {
		return errStalled
	}
	if id == witnessVoteID {
		resp.Term, resp.Granted, err = t.requestWitnessVote(req.Term)
		return err
	}
	if t.votes.isClosed() {
		return errVotesHeld
	}
	return callVoter(t, target, resp, func(a raft.ServerAddress, r *raft.RequestPreVoteResponse) error {
		return t.NetworkTransport.RequestPreVote(id, a, req, r)
	})
}

// spawn runs f in a goroutine that Close waits for. It returns false, without running f, if the transport has
// been closed.
func (t *transport) spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// abortPeerWaits aborts all waits for peers, which would otherwise delay Raft's shutdown.
func (t *transport) abortPeerWaits() { t.stopOnce.Do(func() { close(t.done) }) }

// Close closes the transport and its connections, and waits for its goroutines to finish.
func (t *transport) Close() error {
	t.abortPeerWaits()
	err := t.NetworkTransport.Close()
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
	return err
}

// These constants limit a request outside of a stream, unless it has only one entry. Raft falls back to such requests when a stream
// fails, and repeats them unchanged, so a request that a slow link cannot carry within the timeout would never succeed.
const (
	maxCatchUpBatch = 64
	maxCatchUpBytes = 64 << 10
)

// firstPartLength returns how many of the entries fit into one request.
func firstPartLength(entries []*raft.Log) int {
	size := 0
	for i, l := range entries {
		if size += len(l.Data); i == maxCatchUpBatch || i > 0 && size > maxCatchUpBytes {
			return i
		}
	}
	return len(entries)
}

// appendInParts passes the entries of req to send in consecutive requests, until one fails or is rejected. send must store each
// response in resp.
func appendInParts(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	rest := *req
	for n := firstPartLength(rest.Entries); n < len(rest.Entries); n = firstPartLength(rest.Entries) {
		part, last := rest, rest.Entries[n-1]
		part.Entries, part.LeaderCommitIndex = rest.Entries[:n], min(rest.LeaderCommitIndex, last.Index)
		if err := send(&part); err != nil || !resp.Success {
			return err
		}
		*resp = raft.AppendEntriesResponse{}
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[n:], last.Index, last.Term
	}
	return send(&rest)
}
