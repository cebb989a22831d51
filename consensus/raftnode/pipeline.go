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
	t   *transport
	to  *follower
	out chan raft.AppendFuture
	end chan struct{}

	send   sync.Mutex // held while a request is written
	wanted atomic.Bool

	mu     sync.Mutex
	last   raft.AppendEntriesRequest // the empty request that follows raft's newest one
	told   uint64                    // the newest commit index that the follower was sent
	open   int                       // requests without an answer
	own    *raft.AppendEntriesRequest
	closed bool
}

// follows returns the empty request that raft would send after another one: it begins where that ends.
func follows(q *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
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
	s := &pipeline{AppendPipeline: p, t: t, to: f, out: make(chan raft.AppendFuture), end: make(chan struct{})}
	t.mu.Lock()
	f.stream, s.last = s, f.next
	t.mu.Unlock()
	t.spawn(s.answers)
	s.tell()
	return s
}

// AppendEntries sends entries without waiting for the answer.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.stalled() {
		return nil, errStalled
	}
	p.send.Lock()
	defer p.send.Unlock()
	p.mu.Lock()
	p.sent(req)
	p.open++
	p.mu.Unlock()
	if r := p.t.raft.Load(); r != nil && len(req.Entries) == maxBatch && req.Entries[maxBatch-1].Index < r.LastIndex() {
		p.t.sendMore()
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// sent takes in a request of raft's; p.mu is held.
func (p *pipeline) sent(req *raft.AppendEntriesRequest) {
	p.last = follows(req)
	p.told = max(p.told, min(req.LeaderCommitIndex, p.last.PrevLogEntry))
}

// tell sends what is committed and was not told. Where a request of raft's is on its way it leaves that to the answer,
// which comes back to this. It never waits. DESIGN.md says why it tells no follower more than raft would.
func (p *pipeline) tell() {
	// Who finds another one at it leaves him the work.
	for p.wanted.Store(true); p.wanted.Load() && p.send.TryLock(); p.send.Unlock() {
		p.wanted.Store(false)
		p.tellNews()
	}
}

// tellNews is called with p.send held.
func (p *pipeline) tellNews() {
	r := p.t.raft.Load()
	if r == nil || r.State() != raft.Leader || p.t.stalled() {
		return
	}
	p.mu.Lock()
	q := p.news(r.CommitIndex(), r.CurrentTerm())
	if q != nil {
		p.open++
	}
	p.mu.Unlock()
	if q == nil {
		return
	}
	if _, err := p.AppendPipeline.AppendEntries(q, new(raft.AppendEntriesResponse)); err != nil {
		p.t.wake()
	}
}

// news is the request that tells the follower what is committed; nil where it has been told, or a request is on its
// way. p.mu is held.
func (p *pipeline) news(commit, term uint64) *raft.AppendEntriesRequest {
	q := p.last
	q.LeaderCommitIndex = min(commit, q.PrevLogEntry)
	if p.open > 0 || q.LeaderCommitIndex <= p.told || q.Term != term {
		return nil
	}
	p.told, p.own = q.LeaderCommitIndex, &q
	return &q
}

// answers takes in the answers, and hands raft those to its own requests.
func (p *pipeline) answers() {
	for in := p.AppendPipeline.Consumer(); ; {
		select {
		case <-p.end:
			return
		case a := <-in:
			p.mu.Lock()
			p.open--
			idle, own := p.open == 0, a.Request() == p.own
			p.mu.Unlock()
			switch {
			case own && a.Error() != nil:
				p.t.wake() // raft has to find that the stream is broken
			case !own:
				select {
				case p.out <- a:
				case <-p.end:
					return
				}
			}
			if idle {
				p.tell()
			}
		}
	}
}

// Consumer is raft's part of the answers.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close ends the stream. Raft does that when a request has failed, and would look at the follower again only after
// CommitTimeout.
func (p *pipeline) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	close(p.end)
	p.mu.Unlock()
	p.t.mu.Lock()
	if p.to.stream == p {
		p.to.stream = nil
	}
	p.t.mu.Unlock()
	p.t.wake()
	return p.AppendPipeline.Close()
}

// sendMore makes raft send its followers another batch by appending an entry that no FSM sees.
//
// Raft sends a single batch on a stream each time it is notified of new entries, and notifications that arrive while it
// sends are merged (pipelineReplicate in replication.go of hashicorp/raft). After a burst, each remaining batch would
// wait for CommitTimeout, and the leader would give up its office because its entries do not commit. Node.wake is too
// slow for this, because it backs off.
func (n *Node) sendMore() {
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
		p.tell()
	}
}
