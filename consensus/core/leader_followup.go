package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// mayFreeGroups reports whether others may be given something once a command is applied, or after what that proves.
func mayFreeGroups(cmd state.Command) bool {
	switch cmd.(type) {
	case state.Released, state.FenceEnd, state.FenceConfirm:
		return true
	}
	return false
}

// proposeFollowUps proposes right behind an entry what is decided as soon as that is applied: the grant of a group that its
// owner releases, the proof that a power attempt gives, the grants of what a dead node had. So they are written, sent
// and committed together. The log keeps their order, and Apply refuses what stands there without the entry that it
// rests on. Where many entries are on their way they travel together anyway, and deciding costs more than it saves.
func (d *leader) proposeFollowUps() {
	pending := d.queue.takeFreeing()
	if len(pending) == 0 || d.queue.isBusy() {
		return
	}
	s, f := d.st, d.facts()
	for ; len(pending) > 0; pending = d.queue.takeFreeing() {
		for _, cmd := range pending {
			s, f = predictAfter(s, f, cmd)
		}
		for _, op := range plan.Decide(s, f).Ops {
			if d.dependsOnPending(op.Cmd) {
				d.queue.propose(op.Key, op.Cmd, true)
			}
		}
	}
}

// predictAfter is what a leader will know once a command is applied.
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

// dependsOnPending reports whether a command rests on an entry that is on its way: any other is decided by what is applied.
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
