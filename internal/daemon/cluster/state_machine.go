package cluster

import (
	"fmt"
	"strconv"
	"sync"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// StateMachine is the replicated state machine that Raft drives. It is a thin adapter around state.Apply that
// passes each applied entry to callbacks. It performs no I/O.
//
// A state that needs a migration is hidden: State keeps returning the empty state, and no callback is called. The entry that
// ends this is reported as a restored snapshot.
type StateMachine struct {
	mu      sync.Mutex
	stored  state.State // the result of all applied entries
	visible state.State // the latest value of stored that was not hidden
	// Applied is called for each applied entry, in log order.
	Applied func(core.Applied)
	// AppliedBatch, if not nil, is called instead of Applied, and allows several entries to be applied together (see
	// core.ApplyEntries).
	AppliedBatch func(core.AppliedBatch)
	// Restored is called with the new state after a snapshot has been restored, in order with Applied.
	Restored func(state.State)
	// Changed is called when the set of nodes, the configuration or the heartbeat keys may have changed.
	Changed func()
	// Skipped, if not nil, is called with the range of entries that a restored snapshot replaces: those with an
	// index greater than after and at most to.
	Skipped func(after, to uint64)
	// Refused, if not nil, is called when Precheck keeps this leader from writing an entry.
	Refused func(why reason.Reason)
	// Self is the name of this node.
	Self ids.Node
	// Check returns the invariants that an entry violates. If it is nil, state.CheckStep and state.Check are
	// used. Tests replace it.
	Check func(old, next state.State, cmd state.Command) []state.Violation

	pending pendingState
}

// Apply applies one committed entry and returns its state.Result. It panics if the entry cannot be decoded, because a
// node must not guess what a committed entry means (rule 17). An entry that violates an invariant, although the leader
// has tested it with Precheck, is refused.
func (r *StateMachine) Apply(index, term uint64, data []byte) any {
	return r.ApplyAll(index, term, [][]byte{data})[0]
}

// ApplyAll is like Apply for consecutive entries. It implements raftnode.BatchFSM.
func (r *StateMachine) ApplyAll(index, term uint64, data [][]byte) []any {
	var decoder state.Decoder
	entries := make([]state.Entry, len(data))
	for i := range data {
		var err error
		if entries[i], err = decoder.Decode(data[i]); err != nil {
			panic(fmt.Sprintf("committed entry %d: %v", index+uint64(i), err))
		}
	}
	results := make([]any, 0, len(entries))
	for len(results) < len(entries) {
		for _, res := range r.applyBatch(index+uint64(len(results)), term, entries[len(results):]) {
			results = append(results, res)
		}
	}
	return results
}

// applyBatch applies, checks and reports as many of the first entries as form a batch, and returns their results.
func (r *StateMachine) applyBatch(index, term uint64, entries []state.Entry) []state.Result {
	if r.AppliedBatch == nil {
		entries = entries[:1]
	}
	old, e := r.storedState(), entries[0]
	applied := r.applyChecked(old, index, term, entries)
	if old.NeedsMigration() || applied.State.NeedsMigration() {
		r.replace(applied.State)
		return applied.Results
	}
	r.mu.Lock()
	r.stored, r.visible = applied.State, applied.State
	r.mu.Unlock()
	if r.AppliedBatch != nil {
		r.AppliedBatch(applied)
	} else {
		r.Applied(applied.At(0))
	}
	switch e.Cmd.(type) {
	case state.NodeAdmit, state.NodeRemove, state.NodeLinks, state.Renumber, state.ConfigSet, state.ConfigRollback, state.KeyRotate,
		state.CARotate, state.NodeUp: // this node's own NodeUp shows that it has caught up
		r.Changed()
	}
	return applied.Results
}

// applyChecked is like core.ApplyEntries, but skips an entry that violates an invariant. Every node does the same, whereas a panic
// would end every daemon of the cluster, and again at each restart.
//
// It does panic if old already violates one. No entry can have caused that, so this node's copy of the state is damaged, and
// skipping would make it ignore every entry while it reports them as applied.
func (r *StateMachine) applyChecked(old state.State, index, term uint64, entries []state.Entry) core.AppliedBatch {
	applied, e := core.ApplyEntries(old, index, term, entries), entries[0]
	v := r.violations(old, applied.State, e.Cmd)
	if len(v) == 0 {
		return applied
	}
	if len(applied.Entries) > 1 {
		return r.applyChecked(old, index, term, entries[:1])
	}
	if damage := state.Check(old); len(damage) > 0 {
		panic(fmt.Sprintf("the state before committed entry %d violates invariant %s: %s", index, damage[0].Rule, damage[0].Text))
	}
	why := reason.New(reason.EntrySkipped, "entry", strconv.FormatUint(index, 10), "what", state.DescribeCommand(e.Cmd),
		"rule", v[0].Rule, "why", v[0].Text)
	return core.SkipEntry(old, index, term, e, why)
}

// Snapshot returns the encoding of the current state.
func (r *StateMachine) Snapshot() ([]byte, error) { return state.EncodeState(r.storedState()) }

// Restore replaces the current state with a snapshot. If the snapshot cannot be decoded, nothing changes.
func (r *StateMachine) Restore(data []byte) error {
	s, err := state.DecodeState(data)
	if err != nil {
		return err
	}
	r.replace(s)
	return nil
}

// replace adopts a state whose entries have not been reported.
func (r *StateMachine) replace(s state.State) {
	r.mu.Lock()
	after, isHidden := r.visible.Index, s.NeedsMigration()
	r.stored = s
	if !isHidden {
		r.visible = s
	}
	r.mu.Unlock()
	if isHidden {
		return
	}
	if r.Skipped != nil {
		r.Skipped(after, s.Index)
	}
	r.Restored(s)
	r.Changed()
}

// State returns the latest applied state. The caller may read it without a lock, because Apply never modifies a
// state in place.
func (r *StateMachine) State() state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.visible
}

// storedState is like State, but also returns a hidden state.
func (r *StateMachine) storedState() state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stored
}

func (r *StateMachine) needsMigration() bool {
	s := r.storedState()
	return s.NeedsMigration()
}
