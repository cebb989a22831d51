package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestPreferences adds 'prefer_apart' and 'recover_with' to the worlds of TestAvailability and TestConstrainedAvailability.
func TestPreferences(t *testing.T) { checkAvailability(t, preferringOptions) }

// preferringOptions tries random preferences, and keeps those that are valid.
func preferringOptions(seed uint64) Options {
	o := lastingOptions(seed, 2)
	if seed%2 == 0 {
		o = constrainedOptions(seed)
	}
	shape := o.Adjust
	o.Adjust = func(c *state.Config) {
		shape(c)
		rng := rand.New(rand.NewPCG(seed, 3))
		for try := range 8 {
			pair := rng.Perm(len(c.Groups))
			g, other := &c.Groups[pair[0]], c.Groups[pair[1]].Name
			before := *g
			if try < 5 {
				g.PreferApart = slices.Sorted(slices.Values(append(slices.Clone(g.PreferApart), other)))
			} else {
				g.RecoverWith, g.Failback = other, false
			}
			if state.CheckPolicies(c) != nil {
				*g = before
			}
		}
	}
	return o
}

const (
	// moveFreeTime without a move is longer than a group waits for a node that it has had to leave once.
	moveFreeTime = 15 * time.Second
	// maxOptionalMoves lets each of three groups try both other nodes, and react to the moves of the others.
	maxOptionalMoves = 9
)

// checkPreferences runs a world with preferences until its groups stay where they are, and checks that they are apart if they can be.
func (w *lastingWorld) checkPreferences() {
	if !slices.ContainsFunc(w.ledger.head.Config.Groups, func(g state.GroupConfig) bool { return g.HasPreferences() }) {
		return
	}
	first, earlier := w.optionalMoves, w.findSeparable()
	waitedForLeader := false
	for !w.shouldStop() {
		moves, grants, elections := w.optionalMoves, w.stats.Grants, w.stats.Elections
		w.run(moveFreeTime)
		separable := w.findSeparable()
		switch {
		case w.optionalMoves-first > maxOptionalMoves:
			w.violationf("ENDLESS MOVES: working groups were stopped %d times without a new fault", w.optionalMoves-first)
		case w.optionalMoves > moves:
			earlier = separable
			continue
		case separable != "" && w.stats.Elections > elections && !waitedForLeader: // A new leader measures the health of a node anew.
			waitedForLeader = true
			continue
		case separable != "" && separable == earlier && w.stats.Grants == grants:
			w.violationf("NOT APART: group %s shares a node although another is free (%s)", separable, w.describePlan(separable))
		}
		return
	}
}

// findSeparable returns a group that shares its node with one in its 'prefer_apart' although nothing is in the way of a move, or "".
func (w *lastingWorld) findSeparable() ids.Group {
	st := &w.ledger.head
	isConstrainedOrDown := func(gc state.GroupConfig) bool {
		g := st.Group(gc.Name)
		return len(gc.With)+len(gc.After)+len(gc.Apart) > 0 || !w.isServed(&gc) || !st.IsRunning(g) || g.RestartAt != 0 ||
			!w.machine(g.Owner.Node).takesPart()
	}
	if !st.Drain.IsZero() || slices.ContainsFunc(st.Config.Groups, isConstrainedOrDown) {
		return ""
	}
	for i := range st.Config.Groups {
		gc := &st.Config.Groups[i]
		g := st.Group(gc.Name)
		isFree := func(m *machine) bool {
			n := st.Node(m.name)
			return w.couldRun(m, gc) && !st.OwnsAvoidedGroup(m.name, gc) && n.Quarantined == 0 && !m.diskFaults.space.Short && !st.IsMarkedForFencing(m.name, m.boot)
		}
		hasHistory := g.MoveTo != "" || g.StopFence != nil || len(g.Failures) > 0 || slices.ContainsFunc(g.Evictions, func(e state.Eviction) bool { return e.Count > 1 })
		mayMove := !w.isLeftToOperator(g) && !hasHistory
		if mayMove && st.OwnsAvoidedGroup(g.Owner.Node, gc) && slices.ContainsFunc(w.machines, isFree) {
			return g.Name
		}
	}
	return ""
}
