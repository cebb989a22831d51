package raftnode

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// followerState is what this node, as the leader, knows about another server. transport.mu guards the fields
// that are not atomic.
type followerState struct {
	contact
	lastLink     string // link of the latest response, received at lastLinkAt
	lastLinkAt   time.Time
	unanswered   pendingHeartbeat // oldest unanswered heartbeat
	answeredTerm uint64           // newest term in which the server has responded
	reachable    chan struct{}    // nil while reachable; closed on recovery
	stream       *pipeline
	// nextEmpty is the empty request that follows the latest successful request outside a pipeline.
	nextEmpty raft.AppendEntriesRequest

	heartbeats atomic.Uint64
	probing    atomic.Bool // whether a probeTerm request is in flight
}

// contact records when a server last responded, and the last log index that it reported.
type contact struct {
	at        time.Time
	lastIndex uint64
}

// pendingHeartbeat is the oldest heartbeat of a term that was sent after a follower's latest response. The zero
// value means that no heartbeat is pending.
type pendingHeartbeat struct {
	term   uint64
	sentAt time.Time
}

func (t *transport) follower(id ids.Node) *followerState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.followerLocked(id)
}

func (t *transport) followerLocked(id ids.Node) *followerState {
	f := t.followers[id]
	if f == nil {
		f = &followerState{}
		t.followers[id] = f
	}
	return f
}

// recordHeartbeatSent records that a heartbeat is being sent to a follower, unless an earlier heartbeat of the
// same term is still unanswered.
func (t *transport) recordHeartbeatSent(id ids.Node, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.followerLocked(id); f.unanswered.term != term {
		f.unanswered = pendingHeartbeat{term, time.Now()}
	}
}

// recordContact records that a follower has responded in a term, together with its last log index.
func (t *transport) recordContact(id ids.Node, term, lastIndex uint64) {
	t.mu.Lock()
	f := t.followerLocked(id)
	f.contact, f.unanswered = contact{time.Now(), lastIndex}, pendingHeartbeat{}
	isFirst, notify := term > f.answeredTerm, t.onFirstAnswer
	f.answeredTerm = max(f.answeredTerm, term)
	t.mu.Unlock()
	if isFirst && notify != nil {
		notify()
	}
}

// recordLink records the link over which a server has responded.
func (t *transport) recordLink(id ids.Node, link string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followerLocked(id)
	f.lastLink, f.lastLinkAt = link, time.Now()
}

// contacts returns the latest contact with each server that has ever responded.
func (t *transport) contacts() map[ids.Node]contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[ids.Node]contact{}
	for n, f := range t.followers {
		if !f.at.IsZero() {
			out[n] = f.contact
		}
	}
	return out
}

// Followers returns what this node, as the leader, knows about the other servers, sorted by name. On a node
// that is not the leader, the information dates from when it last was.
func (n *Node) Followers() []Follower {
	servers, _, err := n.Servers()
	if err != nil {
		return nil
	}
	now, contacts := time.Now(), n.trans.contacts()
	var out []Follower
	for _, s := range servers {
		if s.Name == n.opts.Name {
			continue
		}
		f := Follower{Name: s.Name, LastContact: -1}
		if c, ok := contacts[s.Name]; ok {
			f.LastContact, f.LastIndex = now.Sub(c.at), c.lastIndex
		}
		out = append(out, f)
	}
	return out
}

// ResponsivePeers returns the sorted names of the servers that have responded to this leader within the given
// time. It returns nil if this node is not the leader.
func (n *Node) ResponsivePeers(within time.Duration) []ids.Node {
	if !n.IsLeader() {
		return nil
	}
	return n.trans.responsivePeers(within)
}

func (t *transport) responsivePeers(within time.Duration) []ids.Node {
	now := time.Now()
	var out []ids.Node
	for s, c := range t.contacts() {
		if now.Sub(c.at) < within {
			out = append(out, s)
		}
	}
	slices.Sort(out)
	return out
}

// AnsweredInTerm returns the sorted names of the servers that have responded to this node as the leader of the given
// term.
func (n *Node) AnsweredInTerm(term uint64) []ids.Node {
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	var out []ids.Node
	for name, f := range n.trans.followers {
		if f.answeredTerm >= term {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// OnFirstAnswer sets the function that is called whenever a server responds for the first time in a term. f must not block.
func (n *Node) OnFirstAnswer(f func()) {
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	n.trans.onFirstAnswer = f
}

// UnresponsivePeers returns the sorted names of the servers that have left this leader's Raft heartbeats
// unanswered for longer than limit. Such a server cannot store entries, even if it is reachable by other means.
// The result is nil if this node is not the leader.
func (n *Node) UnresponsivePeers(limit time.Duration) []ids.Node {
	if !n.IsLeader() {
		return nil
	}
	servers, _, err := n.Servers()
	if err != nil {
		return nil
	}
	term, now := n.Term(), time.Now()
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	var out []ids.Node
	for _, s := range servers {
		if f := n.trans.followers[s.Name]; f != nil && f.unanswered.term == term && now.Sub(f.unanswered.sentAt) > limit {
			out = append(out, s.Name)
		}
	}
	slices.Sort(out)
	return out
}

// OldestUncommitted returns the index of the oldest entry that waits only for this leader's followers, or 0.
func (n *Node) OldestUncommitted() uint64 {
	if commit := n.raft.CommitIndex(); n.IsLeader() && n.raft.LastIndex() > commit && n.StoreStall() == 0 {
		return commit + 1
	}
	return 0
}
