package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status"
)

// prediction is the planner's prediction of what follows a command. It assumes that starts and stops succeed,
// and that unreachable nodes stay unreachable.
type prediction struct {
	// before and plan are the state and the plan before the command.
	before   state.State
	plan     plan.Plan
	forecast plan.Forecast
	// status is the snapshot's status.
	status func() control.Status
}

const (
	// predictTimeout bounds the prediction for one command. Only clusters with hundreds of groups reach it.
	predictTimeout = time.Second
	// maxWaits bounds Answer.Waiting, and maxWaitLines the number of entries that the text repeats.
	maxWaits     = 256
	maxWaitLines = 5

	noPredictionNote = "picket could not predict whether the command takes effect immediately; check with: picket status"
)

// commit appends the command of an operation to the Raft log, unless the verb's checkEffective refuses it or
// it is already in effect. The answer has the given text, followed by everything that the effect of the command has
// to wait for.
func (r *Operations) commit(ctx context.Context, op control.Operation, cmd state.Command, text string) (control.Answer, error) {
	verb, before := r.verbs[op.Kind], r.takeSnapshot(ctx)
	// The prediction is deferred so that it does not delay an urgent command.
	predict := sync.OnceValue(func() *prediction { return predictFrom(ctx, before, cmd) })
	if verb.checkEffective != nil && predict() != nil {
		if err := verb.checkEffective(predict(), op); err != nil {
			return control.Answer{}, err
		}
	}
	if verb.movesGroups {
		if err := r.refuseLossySwitchover(ctx, op, cmd); err != nil {
			return control.Answer{}, err
		}
	}
	var i uint64
	var err error
	if verb.already == nil {
		i, err = r.ProposeOnce(ctx, op.ID, cmd)
	} else {
		i, err = r.proposeUnless(ctx, op, cmd, func(s state.State) bool { return changesNothing(s, cmd) })
	}
	if err != nil {
		return control.Answer{}, err
	}
	if i == 0 {
		return r.answerUnchanged(ctx, op, verb.already(op)), nil
	}
	a := control.Answer{Text: text, Index: i}
	if verb.pending != nil && mustWait(verb, op, predict(), before.view.Plan) {
		a.Text = verb.pending(op)
	}
	if !verb.excludesNode {
		return withWaits(a, verb, op, predict()), nil
	}
	// Commands that arrive together can each leave a group a node, and yet exclude all of its nodes between them.
	// Only the state after the entry is certain to include the commands that precede it in the Raft log.
	o := r.predictCurrent(ctx)
	if o != nil {
		o.before, o.plan = before.state, before.view.Plan
	}
	return withWaits(a, verb, op, o), nil
}

// mustWait reports whether an operation on a group cannot take effect yet. Without a prediction, it judges by the plan.
func mustWait(verb Verb, op control.Operation, o *prediction, p plan.Plan) bool {
	if o == nil {
		return findGroupView(p.Groups, ids.Group(op.Group)).Is(state.GroupHeld, state.GroupFailed, state.GroupStopped, state.GroupUnmanaged)
	}
	return len(verb.waits(o, op)) > 0
}

// snapshot is the cluster at one moment, as the leader knows it.
type snapshot struct {
	view core.View
	// state is at least as new as the state in view.
	state state.State
	// status renders view on first use. It may be nil.
	status func() control.Status
}

// takeSnapshot returns the current snapshot. Its view is empty if the core does not respond.
func (r *Operations) takeSnapshot(ctx context.Context) snapshot {
	v, err := r.View(ctx)
	if err != nil {
		v = core.View{}
	}
	s := snapshot{view: v, state: r.State()}
	if r.Render != nil && err == nil {
		s.status = sync.OnceValue(func() control.Status { return r.Render(v) })
	}
	return s
}

// predictCurrent predicts what follows from the current state without a further command.
func (r *Operations) predictCurrent(ctx context.Context) *prediction {
	return predictFrom(ctx, r.takeSnapshot(ctx), nil)
}

// predictFrom predicts what follows cmd, or what follows anyway if cmd is nil. It returns nil if there is no
// prediction.
func predictFrom(ctx context.Context, from snapshot, cmd state.Command) *prediction {
	v := from.view
	if v.Facts.Self == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, predictTimeout)
	defer cancel()
	s, facts := withOverdueStopsFailed(from.state, v.Plan), assumedFacts(v, cmd)
	o := &prediction{before: from.state, plan: v.Plan, status: from.status}
	timeoutErr := status.RunForecastExclusively(ctx, func(keepGoing func() bool) {
		assume := plan.Assumptions{Cannot: facts.Cannot, Goes: keepGoing}
		if cmd == nil {
			o.forecast = plan.Simulate(s, facts, assume)
		} else {
			o.forecast, _ = plan.SimulateEntry(s, facts, state.Entry{At: time.Now().UnixMilli(), Cmd: cmd}, assume)
		}
	})
	if timeoutErr != nil || !o.forecast.Settled || !o.forecast.Quorum {
		return nil
	}
	return o
}

// withOverdueStopsFailed marks stops that are past their deadline as failed, because a forecast lets every pending stop succeed.
func withOverdueStopsFailed(s state.State, p plan.Plan) state.State {
	for _, view := range p.Groups {
		if g := s.Group(view.Name); g != nil && g.Phase == state.PhaseRevoked && view.Reason.Code == reason.StopBlocked {
			failed := state.StopFailed{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Why: view.Reason.Get("why")}
			s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: failed})
		}
	}
	return s
}

// assumedFacts returns the facts on which the prediction for cmd is based.
func assumedFacts(v core.View, cmd state.Command) plan.Facts {
	f := v.Facts
	// The state can be newer than the facts. A node that has just been granted its first group would then seem to have
	// lost its lease.
	f.Nodes = slices.Clone(f.Nodes)
	for i, n := range f.Nodes {
		if !n.Silent && findNodeView(v.Plan.Nodes, n.Name).Is(state.NodeOnline) {
			f.Nodes[i].TickAge = 0
		}
	}
	// A forecast trusts the latest check of a fence device, which may predate the attempts that have failed.
	f.Devices = slices.Clone(f.Devices)
	for i, d := range f.Devices {
		for _, c := range v.Plan.Conditions {
			if d.OK && c.Reason.Code == reason.FenceUnproven && c.Reason.Get("node") == string(d.Node) {
				f.Devices[i].OK, f.Devices[i].Detail = false, c.Reason.Get("why")
			}
		}
	}
	// A move has either examined its target again or was forced, so earlier findings about the target no longer count.
	if m, ok := cmd.(state.Move); ok {
		f.Cannot = slices.DeleteFunc(slices.Clone(f.Cannot), func(c plan.StartBlocker) bool { return c.Group == m.Group && c.Node == m.To })
	}
	return f
}

// withWaits adds to an answer what the operation waits for, and the groups that it leaves down. The text
// repeats the waits because older clients and the web UI show only the text.
func withWaits(a control.Answer, verb Verb, op control.Operation, o *prediction) control.Answer {
	if o == nil {
		a.Notes = append(a.Notes, noPredictionNote)
		return a
	}
	waits := verb.waits(o, op)
	a.Waiting = toControlWaits(waits)
	a.Text = strings.Join(append([]string{a.Text}, waitLines("waiting: ", waits)...), "\n")
	var unreported []wait
	for _, g := range o.groupsLeftDown(verb, op) {
		a.Down = append(a.Down, string(g))
		if !slices.ContainsFunc(waits, func(w wait) bool { return w.group == g }) {
			unreported = append(unreported, o.groupWait(g, "will be down")...)
		}
	}
	a.Warnings = append(a.Warnings, waitLines("", unreported)...)
	return a
}

func toControlWaits(waits []wait) (out []control.Wait) {
	for _, w := range waits[:min(len(waits), maxWaits)] {
		out = append(out, control.Wait{Group: string(w.group), Node: string(w.node), Reason: status.ReasonText(w.cause), Problem: w.problem()})
	}
	return out
}

// waitLines describes the first few waits, each with its cause and the next step.
func waitLines(prefix string, waits []wait) (out []string) {
	for i, w := range waits {
		if i == maxWaitLines {
			return append(out, fmt.Sprintf("%s%d more groups are affected; see: picket status", prefix, len(waits)-i))
		}
		out = append(out, prefix+w.text()+"; "+w.recommendedAction())
	}
	return out
}
