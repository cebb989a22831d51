package raftnode

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// roundHistory records when this node may last have helped a leader to grant a lease (consensus/DESIGN.md, rule 30).
type roundHistory struct {
	mu      sync.Mutex
	term    uint64    // the highest term that was recorded
	latest  time.Time // the newest record of any term
	earlier time.Time // the newest record of a lower term
}

// record must be called before this node confirms the term, so that the record is visible to anyone who has seen a later term.
// The start of the process counts as a record of term 0, because its predecessor's history is lost.
func (h *roundHistory) record(term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	switch {
	case term > h.term:
		h.term, h.earlier = term, h.latest
	case term < h.term:
		h.earlier = now
	}
	h.latest = now
}

// recordConfiguration records a request that may change the set of voters. Rounds before that may have had other quorums.
func (h *roundHistory) recordConfiguration(request any) {
	switch q := request.(type) {
	case *raft.InstallSnapshotRequest:
		h.record(q.Term)
	case *raft.AppendEntriesRequest:
		if slices.ContainsFunc(q.Entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
			h.record(q.Term)
		}
	}
}

// SinceEarlierRounds returns the time since this node last took part in a verification round, or received a configuration, in
// a term before the given one. It returns 0 unless the node has reached that term.
func (n *Node) SinceEarlierRounds(term uint64) time.Duration {
	if term == 0 || n.trans.currentTermOrZero() < term || n.VotesHeld() {
		return 0
	}
	h := &n.trans.roundHistory
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term < term {
		return time.Since(h.latest)
	}
	return time.Since(h.earlier)
}
