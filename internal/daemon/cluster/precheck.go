package cluster

import (
	"slices"
	"sync"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// pendingState predicts the state at the end of this leader's log: the state after the entries in flight, if no
// other entry comes between them.
type pendingState struct {
	mu       sync.Mutex
	state    state.State
	inFlight int
}

// Precheck applies an entry to a copy of the state before this leader submits it, and runs the checks that
// every node runs once the entry is committed. The operator then gets a refusal instead of a skipped entry.
//
// The entry is tested twice: on the latest applied state, on which the decision to propose it was based, and on
// the state after the entries in flight.
//
// If the entry must not be written, the error is a *driver.RefusedError. If the error is nil, the caller must
// call done once the outcome of the entry is known.
func (r *StateMachine) Precheck(data []byte) (done func(), err error) {
	e, err := state.Decode(data)
	if err != nil {
		return nil, err
	}
	applied, x := r.storedState(), &r.pending
	if _, migrates := e.Cmd.(state.Migrate); applied.NeedsMigration() && !migrates { // The proposer has seen an empty state.
		return nil, &driver.RefusedError{Why: applied.MigrationReason()}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	next, why := r.dryRun(applied, e)
	if x.inFlight > 0 && why.IsZero() {
		x.state.Index = max(x.state.Index, applied.Index)
		next, why = r.dryRun(x.state, e)
	}
	if !why.IsZero() {
		if r.Refused != nil {
			r.Refused(why)
		}
		return nil, &driver.RefusedError{Why: why}
	}
	x.state = next
	x.inFlight++
	return x.finishEntry, nil
}

// finishEntry records that the outcome of an entry in flight is known.
func (x *pendingState) finishEntry() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inFlight--
}

// precheckAll is like Precheck for several entries, which it tests in batches. It reports whether all of them may be
// written, in which case the caller must call pendingState.finishEntry for each. Otherwise it has no effect.
func (r *StateMachine) precheckAll(data [][]byte) bool {
	var decoder state.Decoder
	entries := make([]state.Entry, len(data))
	for i := range data {
		var err error
		if entries[i], err = decoder.Decode(data[i]); err != nil {
			return false
		}
	}
	applied, x := r.storedState(), &r.pending
	if applied.NeedsMigration() {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	predicted, differs := applied, x.inFlight > 0
	if differs {
		predicted = x.state
		predicted.Index = max(predicted.Index, applied.Index)
	}
	for len(entries) > 0 {
		next, n := r.dryRunBatch(applied, entries)
		if differs && n > 0 {
			next, n = r.dryRunBatch(predicted, entries[:n])
		}
		if n == 0 {
			return false
		}
		predicted, entries, differs = next, entries[n:], true
	}
	x.state = predicted
	x.inFlight += len(data)
	return true
}

// dryRunBatch applies the first n entries to s as one batch. n is 0 if one of them must not be written to the log.
func (r *StateMachine) dryRunBatch(s state.State, entries []state.Entry) (next state.State, n int) {
	next, results := state.ApplyBatch(s, s.Index+1, entries, nil)
	if slices.ContainsFunc(results, needsNewerFormat) || len(r.violations(s, next, entries[0].Cmd)) > 0 {
		return s, 0
	}
	return next, len(results)
}

// needsNewerFormat reports whether an entry was refused because an older version would exit on it.
func needsNewerFormat(res state.Result) bool {
	return res.Refused.Code == reason.RefusedOlder || res.Refused.Code == reason.RefusedNotFinal
}

// dryRun returns the state after applying e to s, or the reason why e must not be written to the log.
func (r *StateMachine) dryRun(s state.State, e state.Entry) (state.State, reason.Reason) {
	next, res := state.Apply(s, s.Index+1, e)
	if needsNewerFormat(res) {
		return s, res.Refused
	}
	if v := r.violations(s, next, e.Cmd); len(v) > 0 {
		return s, reason.New(reason.RefusedInvariant, "what", state.DescribeCommand(e.Cmd), "rule", v[0].Rule, "why", v[0].Text,
			"node", string(r.Self))
	}
	return next, reason.Reason{}
}

// violations returns the invariants that an entry violates. It skips a LeaseTick, which changes nothing that
// could violate one.
func (r *StateMachine) violations(old, next state.State, cmd state.Command) []state.Violation {
	if _, tick := cmd.(state.LeaseTick); tick {
		return nil
	}
	if r.Check != nil {
		return r.Check(old, next, cmd)
	}
	return append(state.CheckStep(old, next, cmd), state.Check(next)...)
}
