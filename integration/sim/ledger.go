package sim

import (
	"reflect"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// ledger is the authoritative log of a world. It holds every entry that was committed on any node, and the
// resulting state.
type ledger struct {
	entries     []entry // entries[i].index == i+1
	head        state.State
	digests     map[uint64]string
	committedAt []time.Duration
	servers     []core.Server // the newest committed Raft configuration
}

// commit records an entry that some node knows to be committed, and checks the entry if it is new. If two nodes
// disagree about an index, the Raft model itself is faulty.
func (l *ledger) commit(w *World, e entry) {
	if n := uint64(len(l.entries)); e.index <= n {
		if o := l.entries[e.index-1]; o.term != e.term || string(o.cmd) != string(e.cmd) {
			w.violationf("raft model: two entries are committed at %d", e.index)
		}
		return
	} else if e.index != n+1 {
		w.violationf("raft model: entry %d is committed after %d", e.index, n)
		return
	}
	l.entries, l.committedAt = append(l.entries, e), append(l.committedAt, w.now)
	w.stats.Entries++
	if e.servers != nil {
		l.servers = e.servers
	}
	if e.cmd == nil {
		return
	}
	en, err := state.Decode(e.cmd)
	if err != nil {
		w.violationf("entry %d does not decode: %v", e.index, err)
		return
	}
	old := l.head
	st, r := state.Apply(old, e.index, en)
	l.head = st
	l.digests[e.index] = st.Digest()
	w.addToTraceHashf("commit %d %x", e.index, l.digests[e.index])
	w.checkEntry(old, st, e.index, en, r)
}

// checkState checks that a node's state equals the ledger's state at the same index.
func (l *ledger) checkState(w *World, n ids.Node, st state.State) {
	if st.Index == l.head.Index && reflect.DeepEqual(&st, &l.head) {
		return // This is much faster than a digest.
	}
	if got := st.Digest(); got != l.digests[st.Index] && !w.corrupted {
		w.violationf("the state of %s at %d differs from the result of replaying the log", n, st.Index)
	}
}
