package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// mayFreeGroups reports whether a command may allow a group to be granted to another node, either directly or
// through the proof that it provides.
func mayFreeGroups(cmd state.Command) bool {
	switch cmd.(type) {
	case state.Released, state.FenceEnd, state.FenceConfirm:
		return true
	}
	return false
}

// proposeFollowUps proposes, directly after an entry, the entries that the leader would propose as soon as that
// entry is applied: the grant of a released group, the confirmation that a power attempt justifies, and the
// grants of a fenced node's groups. They are then written, replicated and committed together.
//
// This is safe because the log preserves their order, and state.Apply refuses a follow-up if the entry that it
// depends on is missing. The optimization is skipped while many entries are in flight or the cluster is overloaded,
// because the extra decision would then cost more than it saves.
func (d *leader) proposeFollowUps() {
	pending := d.queue.takeGroupFreeingCommands()
	if len(pending) == 0 || d.queue.isAtGroupEntryLimit() || d.queue.isThrottled() {
		return
	}
	s, f := d.st, d.facts()
	for ; len(pending) > 0; pending = d.queue.takeGroupFreeingCommands() {
		for _, cmd := range pending {
			s, f = predictAfter(s, f, cmd)
		}
		for _, op := range plan.DecideFor(s, f, func(g *state.Group) bool { return g.Epoch == 0 }).Ops {
			if d.dependsOnPending(op.Cmd) {
				d.queue.propose(op.Key, op.Cmd, true)
			}
		}
	}
}

// predictAfter returns the state and the facts that the leader will have once cmd has been applied.
func predictAfter(s state.State, f plan.Facts, cmd state.Command) (state.State, plan.Facts) {
	next, r := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	end, ok := cmd.(state.FenceEnd)
	if !r.OK() || !ok {
		return next, f
	}
	for i := range f.Fences {
		if x := &f.Fences[i]; x.ID == end.Fence {
			x.SinceEnd = 0
			if end.Report.Outcome == fencing.OutcomeOff {
				x.SinceProof = 0
			}
		}
	}
	return next, f
}

// dependsOnPending reports whether a command depends on an entry that has not been applied yet. All other
// commands are left to the regular decision on the applied state.
func (d *leader) dependsOnPending(cmd state.Command) bool {
	switch cmd := cmd.(type) {
	case state.Grant:
		g := d.st.Group(cmd.Group)
		return g != nil && g.Epoch != 0
	case state.FenceConfirm:
		f := d.st.Fence(cmd.Fence)
		return cmd.Evidence.Kind == state.PowerOff && f != nil && slices.ContainsFunc(f.Attempts,
			func(a state.Attempt) bool { return a.N == cmd.Evidence.Attempt && a.End == 0 })
	}
	return false
}
