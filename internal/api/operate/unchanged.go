package operate

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// proposeUnless appends cmd to the Raft log and returns its index, unless inEffect reports that the current state
// already is what the operation asks for. In that case it returns 0.
//
// The calls run one at a time, so that exactly one of several identical operations that arrive together makes
// the change.
func (r *Operations) proposeUnless(ctx context.Context, op control.Operation, cmd state.Command, inEffect func(state.State) bool) (uint64, error) {
	select {
	case r.proposing <- struct{}{}:
		defer func() { <-r.proposing }()
	case <-ctx.Done():
		return 0, control.Unavailable("", "the leader is still busy with an earlier command", "try again in a moment")
	}
	if inEffect(r.State()) {
		return 0, nil
	}
	if !r.Leads() { // The previous call may have ended because this node lost its leadership.
		return 0, cluster.NoLeaderError()
	}
	return r.ProposeOnce(ctx, op.ID, cmd)
}

// changesNothing reports whether cmd is valid and would leave s as it is, apart from the record of who made a
// request and when.
func changesNothing(s state.State, cmd state.Command) bool {
	// The state machine refuses to lift a ban that does not exist. That is an error only if a name is unknown.
	if ban, ok := cmd.(state.GroupBan); ok && ban.Lift && s.Node(ban.Node) != nil && s.Config.Group(ban.Group) != nil {
		return s.Group(ban.Group).BanFrom(ban.Node) == nil
	}
	after, res := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	return res.OK() && reflect.DeepEqual(withoutProvenance(s), withoutProvenance(after))
}

// withoutProvenance returns a copy of s without the fields that differ only because a request was made again.
// Of a time limit, it keeps the duration: repeating a request does not restart its timer.
func withoutProvenance(s state.State) state.State {
	duration := func(t state.OverrideExpiry) state.OverrideExpiry { return state.OverrideExpiry{For: t.For} }
	s.Index, s.Nodes, s.Groups = 0, slices.Clone(s.Nodes), slices.Clone(s.Groups)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.StandbyTerm, n.MaintenanceTerm = duration(n.StandbyTerm), duration(n.MaintenanceTerm)
		n.QuarantineClearedAt = 0
		if len(n.Crashes) == 0 {
			n.Crashes = nil
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		g.MoveTerm, g.UnmanagedTerm = duration(g.MoveTerm), duration(g.UnmanagedTerm)
		g.Bans = slices.Clone(g.Bans)
		for j := range g.Bans {
			g.Bans[j].Term = duration(g.Bans[j].Term)
		}
		// Whether an operator has stopped the group matters, because that stop outlasts "start: false".
		if g.StoppedBy != "" {
			g.StoppedBy = "an operator"
		}
		if len(g.Failures) == 0 {
			g.Failures = nil
		}
	}
	return s
}

// unchangedText returns the text of the answer to an operation that is already in effect. situation describes
// that effect.
func unchangedText(op control.Operation, situation string) string {
	text := "nothing to change: " + situation
	if op.For != 0 {
		text += fmt.Sprintf("; its time limit of %v was not restarted (to set a new limit, use a different duration)", op.For)
	}
	return text
}

// answerUnchanged returns the answer to an operation that is already in effect, together with what that effect
// is still waiting for.
func (r *Operations) answerUnchanged(ctx context.Context, op control.Operation, situation string) control.Answer {
	return withWaits(control.Answer{Text: unchangedText(op, situation)}, r.verbs[op.Kind], op, r.predictCurrent(ctx))
}
