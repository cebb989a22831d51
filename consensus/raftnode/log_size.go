package raftnode

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// This file bounds the log in bytes. The library only counts entries, and one that holds a configuration is as large as thousands
// of others. The library's cache holds nothing but entries of the log, so it is bounded too.

const (
	// maxReplayBytes is the size of the entries after which a snapshot is taken at once, however few they are.
	maxReplayBytes = 1 << 20
	// maxTrailingBytes is the total size of the large entries that are retained behind a snapshot.
	maxTrailingBytes = 8 << 20
	// minLargeEntry is the size from which an entry is large. The number of entries bounds the total size of the others.
	minLargeEntry = 1 << 10
)

// largeEntries lists the large entries of the log, oldest first.
type largeEntries struct {
	mu   sync.Mutex
	list []largeEntry
}

type largeEntry struct {
	index uint64
	size  int
}

// record notes an entry that has been appended to the log.
func (e *largeEntries) record(l *raft.Log) {
	if len(l.Data) >= minLargeEntry {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.list = append(e.list, largeEntry{l.Index, len(l.Data)})
	}
}

func (e *largeEntries) forget(lo, hi uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = slices.DeleteFunc(e.list, func(x largeEntry) bool { return lo <= x.index && x.index <= hi })
}

// newestExcess returns the index of the newest entry that does not fit into maxTrailingBytes together with its successors, or 0.
func (e *largeEntries) newestExcess() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	total := 0
	for _, x := range slices.Backward(e.list) {
		if total += x.size; total > maxTrailingBytes {
			return x.index
		}
	}
	return 0
}

// limitTrailingLogs sets the number of entries that Raft retains behind the snapshot that it is taking.
func (n *Node) limitTrailingLogs() error {
	r := n.trans.raft.Load()
	if r == nil {
		return nil
	}
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	c := r.ReloadableConfig()
	c.TrailingLogs = n.opts.TrailingLogs
	if excess := n.store.large.newestExcess(); excess != 0 {
		last := r.LastIndex()
		c.TrailingLogs = min(c.TrailingLogs, last-min(excess, last))
	}
	return r.ReloadConfig(c)
}

// snapshotWhenDue takes a snapshot whenever the FSM has applied maxReplayBytes since the previous one.
func (n *Node) snapshotWhenDue() {
	for {
		select {
		case <-n.fsm.snapshotDue:
			_ = n.waitFuture(n.raft.Snapshot()) // Raft logs a failure, and later entries cause another attempt.
		case <-n.quit:
			return
		}
	}
}
