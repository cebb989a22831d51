package cluster

import (
	"sync"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// pendingState is the state at the end of this leader's log: with the entries that are under way, if nothing comes between.
type pendingState struct {
	mu       sync.Mutex
	state    state.State
	inFlight int
}

// Precheck applies an entry before this leader submits it, and checks what every node checks once it is committed. An entry
// that breaks an invariant would end the daemons of all nodes, and again at each start, since they replay the log. The
// error is a *driver.RefusedError. Otherwise done must be called when the outcome of the entry is known.
//
// It is tried on the newest state, where it refers to what was decided on, and behind the entries that are under way.
func (r *StateMachine) Precheck(data []byte) (done func(), err error) {
	e, err := state.Decode(data)
	if err != nil {
		return nil, err
	}
	applied, x := r.State(), &r.pending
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
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.inFlight--
	}, nil
}

// dryRun returns the state after an entry, or why that must not be in the log.
func (r *StateMachine) dryRun(s state.State, e state.Entry) (state.State, reason.Reason) {
	next, res := state.Apply(s, s.Index+1, e)
	if c := res.Refused.Code; c == reason.RefusedOlder || c == reason.RefusedNotFinal { // an older program would end on it
		return s, res.Refused
	}
	if v := r.violations(s, next, e.Cmd); len(v) > 0 {
		return s, reason.New(reason.RefusedInvariant, "what", state.DescribeCommand(e.Cmd), "rule", v[0].Rule, "why", v[0].Text,
			"node", string(r.Self))
	}
	return next, reason.Reason{}
}

// violations lists the invariants that an entry breaks. Those of leases change nothing that could.
func (r *StateMachine) violations(old, next state.State, cmd state.Command) []state.Violation {
	if _, tick := cmd.(state.LeaseTick); tick {
		return nil
	}
	if r.Check != nil {
		return r.Check(old, next, cmd)
	}
	return append(state.CheckStep(old, next, cmd), state.Check(next)...)
}
