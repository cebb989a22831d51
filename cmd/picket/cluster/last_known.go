package cluster

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Past is a member as people are shown it. After a start only a leader can tell what of the log on the disk is
// committed, and while nobody leads, the state machine knows no more than the newest snapshot. Up to an entry of which
// others know that it was committed, the log tells what was in force when this node last ran. That is for people to
// read: nothing is decided by it.
type Past struct {
	*Member
	// Committed is the newest entry that is known to have been committed.
	Committed func() uint64

	mu          sync.Mutex
	replayed    state.State
	replayedTo  uint64
	lastEntryMS int64 // of its last entry, in ms since 1970
}

// State is the newest state that was applied, by this process or by one before it.
func (p *Past) State() state.State {
	s, _ := p.Known()
	return s
}

// LastEntryTime is when the last entry was written that State shows, where a process before this one applied it; else zero.
func (p *Past) LastEntryTime() time.Time {
	_, at := p.Known()
	return at
}

// Known is State, with the time of its last entry where a process before this one applied that.
func (p *Past) Known() (state.State, time.Time) {
	applied := p.Member.State()
	committed := p.Committed()
	if applied.Index >= committed || p.Raft.Replayed() {
		return applied, time.Time{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replayed.Index < applied.Index {
		p.replayed, p.replayedTo = applied, applied.Index
	}
	if p.replayedTo < committed {
		p.replayedTo = committed
		p.Raft.Stored(p.replayed.Index, func(index uint64, data []byte) {
			if index > committed {
				return
			}
			if e, err := state.Decode(data); err == nil {
				p.replayed, _ = state.Apply(p.replayed, index, e)
				p.lastEntryMS = e.At
			}
		})
	}
	if p.lastEntryMS == 0 {
		return p.replayed, time.Time{}
	}
	return p.replayed, time.UnixMilli(p.lastEntryMS)
}
