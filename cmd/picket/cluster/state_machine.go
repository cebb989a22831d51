// Package cluster is the replicated log and the other nodes, as the packages of the daemon see them: the newest state, a
// way to propose commands, calls between nodes, and a loop. It knows none of those packages.
package cluster

import (
	"fmt"
	"sync"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// StateMachine is the replicated state machine behind raft: a thin adapter over state.Apply that hands
// every applied entry on. It does no I/O.
type StateMachine struct {
	mu    sync.Mutex
	state state.State
	// Applied and Restored hand on what happened, in order; Changed is poked when the set of nodes, the configuration or
	// the heartbeat keys may have changed.
	Applied  func(core.Applied)
	Restored func(state.State)
	Changed  func()
	// Skipped, where it is given, is told for which entries a snapshot stands: those after one index up to another.
	Skipped func(after, to uint64)
	// Refused, where it is given, is told of entries that this node as the leader does not write (Try). Self is its name.
	Refused func(why reason.Reason)
	Self    ids.Node
	// Check lists the invariants that an entry broke. Nil: state.CheckStep and state.Check; tests have others.
	Check func(old, next state.State, cmd state.Command) []state.Violation

	pending pendingState
}

// Apply applies one committed entry. An entry that does not decode, or that leaves a broken invariant
// behind, stops the process: what is committed must not be guessed at (rule 17). A leader has tried it before (Try).
func (r *StateMachine) Apply(index, term uint64, data []byte) any {
	e, err := state.Decode(data)
	if err != nil {
		panic(fmt.Sprintf("committed entry %d: %v", index, err))
	}
	r.mu.Lock()
	old := r.state
	next, res := state.Apply(old, index, e)
	r.state = next
	r.mu.Unlock()
	if v := r.violations(old, next, e.Cmd); len(v) > 0 {
		panic(fmt.Sprintf("committed entry %d (%T) violated invariant %s: %s", index, e.Cmd, v[0].Rule, v[0].Text))
	}
	r.Applied(core.Applied{Index: index, Term: term, Entry: e, Result: res, State: next})
	switch e.Cmd.(type) {
	case state.NodeAdmit, state.NodeRemove, state.NodeLinks, state.Renumber, state.ConfigSet, state.KeyRotate, state.CARotate,
		state.NodeUp: // this node's own says that it has caught up
		r.Changed()
	}
	return res
}

// Snapshot encodes the whole state.
func (r *StateMachine) Snapshot() ([]byte, error) { return state.EncodeState(r.State()) }

// Restore replaces the whole state.
func (r *StateMachine) Restore(data []byte) error {
	s, err := state.DecodeState(data)
	if err != nil {
		return err
	}
	r.mu.Lock()
	after := r.state.Index
	r.state = s
	r.mu.Unlock()
	if r.Skipped != nil {
		r.Skipped(after, s.Index)
	}
	r.Restored(s)
	r.Changed()
	return nil
}

// State returns the newest applied state. It may be read freely: Apply never changes it in place.
func (r *StateMachine) State() state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}
