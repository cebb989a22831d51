package cluster

import (
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Past is a Member whose State is the last known state, for display. After a restart, only a leader can tell a
// node which of its stored entries are committed, so until there is one, the state machine knows only the
// latest snapshot. Past fills that gap by replaying the stored log up to an entry that is known from other
// sources to be committed. The result is the state that was current when this node last ran.
//
// That state is only for display. It must not be used for decisions.
type Past struct {
	*Member
	// Committed returns the index of the latest entry that is known to have been committed.
	Committed func() uint64

	mu          sync.Mutex
	replayed    state.State
	replayedTo  uint64
	lastEntryMS int64 // time of the last entry in replayed, in Unix milliseconds
}

// State returns the latest state that this process or an earlier one has applied.
func (p *Past) State() state.State {
	s, _ := p.Known()
	return s
}

// LastEntryTime returns when the last entry in State was written, if only an earlier process has applied that
// entry. Otherwise it returns the zero time.
func (p *Past) LastEntryTime() time.Time {
	_, at := p.Known()
	return at
}

// Known returns the results of State and LastEntryTime together.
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
