package raftnode

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxBatch is the maximum number of entries that Raft sends in one request, and applies at a time. It lets all groups
// of a node take a step of their move with one write to each disk.
const maxBatch = 256

// pipeline wraps Raft's replication stream to one follower, for two purposes. First, it stops sending while the
// leader is stalled, because followers treat requests on the stream as heartbeats. Second, it sends the
// follower a new commit index as soon as this node knows it, whereas Raft would wait for the next entry or for
// CommitTimeout (replicate in replication.go of hashicorp/raft).
type pipeline struct {
	raft.AppendPipeline
	t         *transport
	follower  *followerState
	responses chan raft.AppendFuture
	done      chan struct{}

	sendMu       sync.Mutex // held while a request is being written
	notifyWanted atomic.Bool

	mu           sync.Mutex
	nextEmpty    raft.AppendEntriesRequest // empty request that follows Raft's latest request
	sentCommit   uint64                    // highest commit index sent to the follower
	inFlight     int                       // number of unanswered requests
	notification *raft.AppendEntriesRequest
	closed       bool
}

// emptyRequestAfter returns the empty request that Raft would send after q. Its previous entry is the entry at
// which q ends.
func emptyRequestAfter(q *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	e := raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term,
		PrevLogEntry: q.PrevLogEntry, PrevLogTerm: q.PrevLogTerm}
	if n := len(q.Entries); n > 0 {
		e.PrevLogEntry, e.PrevLogTerm = q.Entries[n-1].Index, q.Entries[n-1].Term
	}
	return e
}

// newPipeline wraps a new stream to a follower. It sends a commit notification right away if necessary, because
// the requests that preceded the stream may have carried an older commit index.
func (t *transport) newPipeline(to ids.Node, p raft.AppendPipeline) *pipeline {
	f := t.follower(to)
	s := &pipeline{AppendPipeline: p, t: t, follower: f, responses: make(chan raft.AppendFuture), done: make(chan struct{})}
	t.mu.Lock()
	f.stream, s.nextEmpty = s, f.nextEmpty
	t.mu.Unlock()
	t.spawn(s.forwardResponses)
	s.notifyCommit()
	return s
}

// AppendEntries sends entries without waiting for the response.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.isUnfitToLead() {
		return nil, errStalled
	}
	p.sendMu.Lock()
	defer p.sendWantedNotification() // The response can arrive before this goroutine runs again and releases the lock.
	defer p.sendMu.Unlock()
	p.mu.Lock()
	p.recordSentLocked(req)
	p.inFlight++
	p.mu.Unlock()
	if r := p.t.raft.Load(); r != nil && len(req.Entries) == maxBatch && req.Entries[maxBatch-1].Index < r.LastIndex() {
		p.t.triggerNextBatch()
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// recordSentLocked records a request that Raft is sending. The caller must hold p.mu.
func (p *pipeline) recordSentLocked(req *raft.AppendEntriesRequest) {
	p.nextEmpty = emptyRequestAfter(req)
	p.sentCommit = max(p.sentCommit, min(req.LeaderCommitIndex, p.nextEmpty.PrevLogEntry))
}

// notifyCommit sends the follower the current commit index, unless the follower has already been sent it. If a
// request is in flight, it does nothing, because forwardResponses calls it again when the last response
// arrives. It never waits for another sender or for a response. DESIGN.md explains why the follower learns no
// more than Raft would tell it.
func (p *pipeline) notifyCommit() {
	p.notifyWanted.Store(true)
	p.sendWantedNotification()
}

// sendWantedNotification serves the calls of notifyCommit. If another goroutine holds p.sendMu, it leaves them to that
// goroutine, so every holder must call it after releasing the lock.
func (p *pipeline) sendWantedNotification() {
	for p.notifyWanted.Load() && p.sendMu.TryLock() {
		p.notifyWanted.Store(false)
		p.sendCommitNotification()
		p.sendMu.Unlock()
	}
}

// sendCommitNotification sends a commit notification if one is due. The caller must hold p.sendMu.
func (p *pipeline) sendCommitNotification() {
	r := p.t.raft.Load()
	if r == nil || r.State() != raft.Leader || p.t.isUnfitToLead() {
		return
	}
	p.mu.Lock()
	q := p.commitNotificationLocked(r.CommitIndex(), r.CurrentTerm())
	if q != nil {
		p.inFlight++
	}
	p.mu.Unlock()
	if q == nil {
		return
	}
	if _, err := p.AppendPipeline.AppendEntries(q, new(raft.AppendEntriesResponse)); err != nil {
		p.t.wakeReplication()
	}
}

// commitNotificationLocked returns the request that carries the commit index to the follower, and records it as
// sent. It returns nil if the follower is up to date, a request is in flight, or the term has changed. The
// caller must hold p.mu.
func (p *pipeline) commitNotificationLocked(commit, term uint64) *raft.AppendEntriesRequest {
	q := p.nextEmpty
	q.LeaderCommitIndex = min(commit, q.PrevLogEntry)
	if p.inFlight > 0 || q.LeaderCommitIndex <= p.sentCommit || q.Term != term {
		return nil
	}
	p.sentCommit, p.notification = q.LeaderCommitIndex, &q
	return &q
}

// forwardResponses reads the stream's responses until the stream is closed. It forwards the responses to Raft's
// own requests and consumes those to commit notifications.
func (p *pipeline) forwardResponses() {
	for in := p.AppendPipeline.Consumer(); ; {
		select {
		case <-p.done:
			return
		case a := <-in:
			p.mu.Lock()
			p.inFlight--
			idle, own := p.inFlight == 0, a.Request() == p.notification
			p.mu.Unlock()
			switch {
			case own && a.Error() != nil:
				p.t.wakeReplication() // Raft must discover that the stream is broken.
			case !own:
				select {
				case p.responses <- a:
				case <-p.done:
					return
				}
				if !a.Response().Success {
					// Raft reads no more responses, but may send until it blocks, and would then never close the stream.
					_ = p.Close()
					return
				}
			}
			if idle {
				p.notifyCommit()
			}
		}
	}
}

// Consumer returns the responses to Raft's own requests.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close closes the stream and wakes replication. Raft closes a stream after a request has failed, and would
// otherwise not contact the follower again until CommitTimeout.
func (p *pipeline) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	close(p.done)
	p.mu.Unlock()
	p.t.mu.Lock()
	if p.follower.stream == p {
		p.follower.stream = nil
	}
	p.t.mu.Unlock()
	p.t.wakeReplication()
	return p.AppendPipeline.Close()
}

// triggerNextBatch makes Raft send its followers another batch by appending a barrier entry, which the FSM does
// not see.
//
// Raft sends a single batch on a stream each time it is notified of new entries, and notifications that arrive
// while it is sending are merged (pipelineReplicate in replication.go of hashicorp/raft). After a burst, each
// remaining batch would wait for CommitTimeout, and the leader would lose its leadership because its entries do
// not commit. Node.wakeReplication is too slow for this, because it backs off.
func (n *Node) triggerNextBatch() {
	n.spawn(func() { n.trans.raft.Load().Barrier(enqueueTimeout) })
}

// Nudge sends the current commit index to the followers immediately. It does not wait for responses, and does
// nothing if this node is not the leader.
func (n *Node) Nudge() {
	n.trans.mu.Lock()
	var all []*pipeline
	for _, f := range n.trans.followers {
		if f.stream != nil {
			all = append(all, f.stream)
		}
	}
	n.trans.mu.Unlock()
	for _, p := range all {
		p.notifyCommit()
	}
}
