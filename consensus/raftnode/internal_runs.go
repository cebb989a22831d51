package raftnode

import (
	"sync"

	"github.com/hashicorp/raft"
)

// maxInternalRuns is the number of runs that internalRuns remembers. Only those after the last committed command matter.
const maxInternalRuns = 8

// internalRuns remembers the latest runs of consecutive log entries that are not commands, so that Node.Committed need not
// read them. Every operator command that changes nothing appends a barrier, so a script can produce a run of thousands, and
// reading those from disk would take longer than a lease renewal may.
type internalRuns struct {
	mu   sync.Mutex
	runs []indexRange // in ascending order
}

// indexRange is a range of log indexes that includes both ends.
type indexRange struct{ first, last uint64 }

// record notes entries that are being stored. Each replaces the entry at its index and all later ones.
func (r *internalRuns) record(entries []*raft.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range entries {
		r.truncate(l.Index)
		switch n := len(r.runs); {
		case l.Type == raft.LogCommand:
		case n > 0 && r.runs[n-1].last+1 == l.Index:
			r.runs[n-1].last = l.Index
		default:
			r.runs = append(r.runs[max(0, n+1-maxInternalRuns):], indexRange{l.Index, l.Index})
		}
	}
}

// truncate forgets the entries from index on.
func (r *internalRuns) truncate(index uint64) {
	for len(r.runs) > 0 {
		run := &r.runs[len(r.runs)-1]
		if run.first < index {
			run.last = min(run.last, index-1)
			return
		}
		r.runs = r.runs[:len(r.runs)-1]
	}
}

// skip returns the highest index up to the given one that may hold a command.
func (r *internalRuns) skip(index uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, run := range r.runs {
		if run.first <= index && index <= run.last {
			return run.first - 1
		}
	}
	return index
}
