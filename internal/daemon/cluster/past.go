package cluster

import (
	"cmp"
	"math"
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
	lastEntryAt time.Time // when the last entry in replayed was written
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
	applied, committed := p.Replica.storedState(), p.Committed()
	if applied.Index >= committed || p.Raft.Replayed() {
		return applied.Migrated(), time.Time{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replayed.Index < applied.Index {
		p.replayed, p.replayedTo = applied, applied.Index
	}
	if p.replayedTo < committed {
		var at time.Time
		p.replayed, at = replay(p.replayed, p.Raft, committed)
		p.replayedTo, p.lastEntryAt = committed, cmp.Or(at, p.lastEntryAt)
	}
	return p.replayed.Migrated(), p.lastEntryAt
}

// replay applies the entries on disk up to the given index. It also returns when the last of them was written, if there was one.
func replay(s state.State, log StoredEntries, upTo uint64) (_ state.State, lastAt time.Time) {
	log.Stored(s.Index, func(index uint64, data []byte) {
		if index > upTo {
			return
		}
		if e, err := state.Decode(data); err == nil {
			s, _ = state.Apply(s, index, e)
			lastAt = time.UnixMilli(e.At)
		}
	})
	return s, lastAt
}

// StoredEntries is the part of the Raft node that reads the log on disk.
type StoredEntries interface {
	Stored(after uint64, f func(index uint64, data []byte))
}

// StateOnDisk returns the state that would result if every entry on disk were committed. It must not be used for decisions.
func (r *StateMachine) StateOnDisk(log StoredEntries) state.State {
	s, _ := replay(r.storedState(), log, math.MaxUint64)
	return s.Migrated()
}
