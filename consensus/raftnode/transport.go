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

// transport is raft's network transport over several links, for a leader that falls silent when it cannot store. A call
// that one link does not answer at once goes over the next as well (hedge.go): a cut cable costs tens of milliseconds,
// which the leader lease survives, instead of a TCP timeout, which it does not. Entries for a follower that is away
// wait for its return (backoff.go), and those that arrive are told what is committed (pipeline.go). What the peers ask
// passes requests.go before raft sees it.
type transport struct {
	*raft.NetworkTransport
	m        *mesh.Mesh
	log      *slog.Logger
	raft     atomic.Pointer[raft.Raft] // nil until it runs
	wake     func()                    // has raft look at its followers now
	sendMore func()                    // Node.sendMore
	timing   atomic.Pointer[state.Timing]
	pause    time.Duration // heartbeatPause
	busy     *stall
	progress *progress
	hangs    func(state.Timing) bool // Options.StandsStill
	hung     atomic.Bool             // it did when it was last asked
	hedges   atomic.Int64
	votes    voteGate
	saved    *highest                  // term
	snapshot *atomic.Pointer[position] // snapshots.end
	memory   memory
	handover handover
	held     held
	peerTerm highest // the highest term that a follower has answered with
	forks    func(*raft.AppendEntriesRequest) bool
	refuses  func(lastTerm uint64) bool
	requests chan raft.RPC // what raft gets of its peers' requests
	done     chan struct{} // closed by stop
	once     sync.Once
	wg       sync.WaitGroup

	mu        sync.Mutex
	followers map[ids.Node]*follower
	closed    bool
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// stalled reports whether this node must not lead now: a call of its store, or the oldest entry that it
// handed over, is older than Timing.DiskStall, or what decides here stands still. The first and the last of
// these last as long as they are so; the second ends after the time that an election takes, and does not
// come again soon.
func (t *transport) stalled() bool {
	tm := t.timing.Load()
	if t.votes.forgot.Load() {
		return true
	}
	if tm.DiskStall <= 0 {
		return false
	}
	if t.busy.age() > tm.DiskStall {
		return true
	}
	hangs := t.hangs(*tm)
	if t.hung.Swap(hangs) != hangs && hangs {
		t.log.Warn("the event loop is stalled; suspending Raft traffic so that another node can become leader",
			"code", reason.EventLoopStalled)
	}
	if hangs {
		return true
	}
	was := t.progress.silences()
	silent := t.progress.silent(tm.DiskStall, 2*(tm.RaftHeartbeat+tm.RaftElection), func() bool {
		return len(t.answering(tm.RaftHeartbeat)) < 2
	})
	if n := t.progress.silences(); n != was {
		t.log.Warn("this leader's entries are not being committed; suspending Raft traffic so that another node can become leader",
			"code", reason.LeaderCommitStalled, "limit", tm.DiskStall, "times", n)
	}
	return silent
}

// AppendEntries sends entries, or a heartbeat.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if t.stalled() {
		return errStalled
	}
	to := ids.Node(id)
	// The test raft's own transport uses to know a heartbeat (net_transport.go).
	heartbeat := req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	if id == voteID {
		return t.appendToVote(req, resp, heartbeat)
	}
	var err error
	if heartbeat {
		time.Sleep(t.pause)
		t.ask(to, req.Term)
		err = t.heartbeat(to, req, resp)
	} else {
		if err := t.awaitReturn(id, req.Term); err != nil {
			return err
		}
		if !t.remembers(to) {
			return errSetBack
		}
		err = t.NetworkTransport.AppendEntries(id, t.connected(target), req, resp)
	}
	if t.note(to, err) {
		t.wake() // the stream of entries may be to a process that is no more
	}
	if err == nil {
		t.peerTerm.raise(resp.Term)
	}
	switch {
	case err != nil:
		return err
	case resp.Term == req.Term:
		t.met(to, resp.LastLog)
		if !heartbeat && resp.Success {
			f := t.follower(to)
			t.mu.Lock()
			f.next = follows(req)
			t.mu.Unlock()
		}
	case heartbeat && resp.Term > req.Term:
		t.wake() // raft draws no conclusion from a heartbeat (heartbeat in its replication.go), but from an entry
	}
	return nil
}

// heartbeat sends one over the live links by turns, so that one that swallows what is sent is found soon.
func (t *transport) heartbeat(to ids.Node, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	turn := int(t.follower(to).heartbeats.Add(1) % (1 << 30))
	return overLinks(t, raft.ServerAddress(to), turn, resp, func(a raft.ServerAddress, r *raft.AppendEntriesResponse) error {
		return t.NetworkTransport.AppendEntries(raft.ServerID(to), a, req, r)
	})
}

// connected returns the address by which a follower has just answered a heartbeat, or else target: entries find a
// connection there, where a follower that has just come back, perhaps on a busy machine, would have another handshake
// to do before its first entry.
func (t *transport) connected(target raft.ServerAddress) raft.ServerAddress {
	f := t.follower(ids.Node(target))
	t.mu.Lock()
	link, at := f.link, f.linkAt
	t.mu.Unlock()
	if link == "" || time.Since(at) > t.timing.Load().RaftHeartbeat/4 {
		return target
	}
	if links, alive := t.m.LinksTo(ids.Node(target)); !slices.Contains(links[:alive], link) {
		return target
	}
	return target + raft.ServerAddress(linkMark+link)
}

// InstallSnapshot sends a snapshot to a follower that is too far behind for entries.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) (err error) {
	if id == voteID {
		resp.Term, err = t.agree(args.Term, raft.Leader, awayMost)
		resp.Success = err == nil
		return err
	}
	if err := t.awaitReturn(id, args.Term); err != nil {
		return err
	}
	err = t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
	t.note(ids.Node(id), err)
	return err
}

// AppendEntriesPipeline opens a stream of entries to a follower.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	if id == voteID {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	if t.stalled() {
		return nil, errStalled
	}
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, t.connected(target))
	if err != nil {
		return nil, err
	}
	return t.newPipeline(ids.Node(id), p), nil
}

// RequestVote asks for a vote. Asking twice is harmless: a voter repeats its answer.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) (err error) {
	if t.stalled() {
		return errStalled // it would win what it has just given up
	}
	if id == voteID {
		resp.Term, resp.Granted, err = t.ballot(req.Term)
		return err
	}
	if t.votes.shut() {
		return errHeld
	}
	if !t.remembers(ids.Node(id)) {
		return errSetBack
	}
	return overLinks(t, target, 0, resp, func(a raft.ServerAddress, r *raft.RequestVoteResponse) error {
		return t.NetworkTransport.RequestVote(id, a, req, r)
	})
}

// RequestPreVote asks whether a vote would be given.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) (err error) {
	if t.stalled() {
		return errStalled
	}
	if id == voteID {
		resp.Term, resp.Granted, err = t.ballot(req.Term)
		return err
	}
	if t.votes.shut() {
		return errHeld
	}
	return overLinks(t, target, 0, resp, func(a raft.ServerAddress, r *raft.RequestPreVoteResponse) error {
		return t.NetworkTransport.RequestPreVote(id, a, req, r)
	})
}

// spawn runs f in a goroutine that Close waits for; false after that.
func (t *transport) spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// stop ends what waits for a peer: it would hold raft's shutdown up.
func (t *transport) stop() { t.once.Do(func() { close(t.done) }) }

// Close closes the transport and its connections and waits for its goroutines.
func (t *transport) Close() error {
	t.stop()
	err := t.NetworkTransport.Close()
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
	return err
}
