package raftnode

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// followerState is what this node, as the leader, knows of another server. transport.mu guards it.
type followerState struct {
	contact
	lastLink   string // by which it answered last, and when
	lastLinkAt time.Time
	unanswered pendingHeartbeat // the oldest heartbeat without an answer
	reachable  chan struct{}    // closed when it answers again; nil while it does
	stream     *pipeline
	nextEmpty  raft.AppendEntriesRequest // the empty request that follows the newest one outside of a stream

	heartbeats atomic.Uint64
	probing    atomic.Bool // a question of a round is on its way
}

// contact is a server's newest answer, and the end of its log then.
type contact struct {
	at        time.Time
	lastIndex uint64
}

// pendingHeartbeat is the oldest heartbeat of a term that a follower has not answered, nor any after it. The zero question is
// none.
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

// recordHeartbeatSent notes that a follower is sent a heartbeat.
func (t *transport) recordHeartbeatSent(id ids.Node, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.followerLocked(id); f.unanswered.term != term {
		f.unanswered = pendingHeartbeat{term, time.Now()}
	}
}

// recordContact notes that a follower has answered, and how far it is.
func (t *transport) recordContact(id ids.Node, lastIndex uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followerLocked(id)
	f.contact, f.unanswered = contact{time.Now(), lastIndex}, pendingHeartbeat{}
}

// recordLink notes the link by which a server has answered.
func (t *transport) recordLink(id ids.Node, link string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followerLocked(id)
	f.lastLink, f.lastLinkAt = link, time.Now()
}

// contacts are the servers that have ever answered.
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

// Followers returns what this node, as the leader, has heard of the other servers, by name. On a node
// that does not lead it is what it heard when it last did.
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

// ResponsivePeers lists the servers that have answered a heartbeat of this leader within that time, by name; nobody on a node
// that does not lead.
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

// UnresponsivePeers lists the servers that have answered none of this leader's heartbeats for longer than that, by name; nobody on
// a node that does not lead. Whoever is in it cannot store an entry, however well it is heard by other means.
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
