package raftnode

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxBatch is the most entries that raft sends in one request.
const maxBatch = 64

// pipeline is raft's stream of entries to one follower. It falls silent with its leader's disk: followers take what
// comes over it for heartbeats. And it tells the follower what is committed as soon as this node knows, where raft
// would wait for the next entry or CommitTimeout (replicate in replication.go of hashicorp/raft).
type pipeline struct {
	raft.AppendPipeline
	t         *transport
	follower  *followerState
	responses chan raft.AppendFuture
	done      chan struct{}

	sendMu       sync.Mutex // held while a request is written
	notifyWanted atomic.Bool

	mu           sync.Mutex
	nextEmpty    raft.AppendEntriesRequest // the empty request that follows raft's newest one
	sentCommit   uint64                    // the newest commit index that the follower was sent
	inFlight     int                       // requests without an answer
	notification *raft.AppendEntriesRequest
	closed       bool
}

// emptyRequestAfter returns the empty request that raft would send after another one: it begins where that ends.
func emptyRequestAfter(q *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	e := raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term,
		PrevLogEntry: q.PrevLogEntry, PrevLogTerm: q.PrevLogTerm}
	if n := len(q.Entries); n > 0 {
		e.PrevLogEntry, e.PrevLogTerm = q.Entries[n-1].Index, q.Entries[n-1].Term
	}
	return e
}

// newPipeline takes over a new stream to a follower. What it was sent before may have told it too little.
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

// AppendEntries sends entries without waiting for the answer.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.isStalled() {
		return nil, errStalled
	}
	p.sendMu.Lock()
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

// recordSentLocked takes in a request of raft's; p.mu is held.
func (p *pipeline) recordSentLocked(req *raft.AppendEntriesRequest) {
	p.nextEmpty = emptyRequestAfter(req)
	p.sentCommit = max(p.sentCommit, min(req.LeaderCommitIndex, p.nextEmpty.PrevLogEntry))
}

// notifyCommit sends what is committed and was not told. Where a request of raft's is on its way it leaves that to the answer,
// which comes back to this. It never waits. DESIGN.md says why it tells no follower more than raft would.
func (p *pipeline) notifyCommit() {
	// Who finds another one at it leaves him the work.
	for p.notifyWanted.Store(true); p.notifyWanted.Load() && p.sendMu.TryLock(); p.sendMu.Unlock() {
		p.notifyWanted.Store(false)
		p.sendCommitNotification()
	}
}

// sendCommitNotification is called with p.send held.
func (p *pipeline) sendCommitNotification() {
	r := p.t.raft.Load()
	if r == nil || r.State() != raft.Leader || p.t.isStalled() {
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

// commitNotificationLocked is the request that tells the follower what is committed; nil where it has been told, or a request is on its
// way. p.mu is held.
func (p *pipeline) commitNotificationLocked(commit, term uint64) *raft.AppendEntriesRequest {
	q := p.nextEmpty
	q.LeaderCommitIndex = min(commit, q.PrevLogEntry)
	if p.inFlight > 0 || q.LeaderCommitIndex <= p.sentCommit || q.Term != term {
		return nil
	}
	p.sentCommit, p.notification = q.LeaderCommitIndex, &q
	return &q
}

// forwardResponses takes in the answers, and hands raft those to its own requests.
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
				p.t.wakeReplication() // raft has to find that the stream is broken
			case !own:
				select {
				case p.responses <- a:
				case <-p.done:
					return
				}
			}
			if idle {
				p.notifyCommit()
			}
		}
	}
}

// Consumer is raft's part of the answers.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close ends the stream. Raft does that when a request has failed, and would look at the follower again only after
// CommitTimeout.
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

// triggerNextBatch makes raft send its followers another batch by appending an entry that no FSM sees.
//
// Raft sends a single batch on a stream each time it is notified of new entries, and notifications that arrive while it
// sends are merged (pipelineReplicate in replication.go of hashicorp/raft). After a burst, each remaining batch would
// wait for CommitTimeout, and the leader would give up its office because its entries do not commit. Node.wakeReplication is too
// slow for this, because it backs off.
func (n *Node) triggerNextBatch() {
	n.spawn(func() { n.trans.raft.Load().Barrier(enqueueTimeout) })
}

// Nudge tells the followers at once what is committed. It waits for nothing, and does nothing on a node that does not
// lead.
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
