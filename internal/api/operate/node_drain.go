package operate

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/status"
)

// The kinds of the operations that drain and undrain a node. Package cli defines their command lines, because
// the node is optional and a drain takes many requests.
const (
	NodeDrain   = "node-drain"
	NodeUndrain = "node-undrain"
)

var (
	nodeDrain = Verb{Kind: NodeDrain, Object: "node", Operators: true, Run: runDrain, Check: func(op control.Operation) *control.Error {
		for _, g := range op.AllowDown {
			if err := ids.CheckName("group name", display.Truncate(g, control.MaxSubject)); err != nil {
				return control.Usage("--allow-down: %v", err)
			}
		}
		return nil
	}}
	nodeUndrain = Verb{Kind: NodeUndrain, Object: "node", Operators: true, Run: runUndrain}
)

const (
	// probeTimeout is how long one request waits for the nodes to apply a liveness probe, which it checks every
	// probePollInterval.
	probeTimeout      = 2 * time.Second
	probePollInterval = 10 * time.Millisecond
)

// runDrain performs the next step of a drain, and never waits for a group. The answer lists what the drain is waiting
// for, so the node may go down only if that list is empty.
func runDrain(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	if err := r.refuseInShadow("draining a node"); err != nil {
		return control.Answer{}, err
	}
	q := plan.DrainRequest{Operator: operatorNameWithReason(op), Keep: op.Keep, Entry: op.Drain}
	q.Node = ids.Node(op.Node)
	for _, g := range op.AllowDown {
		q.AllowDown = append(q.AllowDown, ids.Group(g))
	}
	d, err := r.decideDrain(ctx, q, 0)
	if err == nil && d.ReliesOnSurvivors() {
		d, err = r.decideDrainAfterProbe(ctx, q)
	}
	if err != nil {
		return control.Answer{}, err
	}
	if !d.Refused.IsZero() {
		return control.Answer{}, cluster.RefusalError(d.Refused)
	}
	var a control.Answer
	if d.Cmd != nil && d.Cmd.Step == state.DrainAcquire {
		if err := r.refuseLossySwitchover(ctx, op, *d.Cmd); err != nil {
			return a, err
		}
	}
	if d.Cmd != nil {
		if a.Index, err = r.Propose(ctx, *d.Cmd); err != nil {
			return control.Answer{}, err
		}
		if d.Cmd.Step == state.DrainAcquire {
			d.Waiting = reason.New(reason.NodeDraining, "node", op.Node, "why", "its groups are about to move")
		}
	}
	s := r.State()
	switch a.Drain = status.RenderDrain(&s); {
	case s.Drain.Node != q.Node:
		return control.Answer{}, cluster.RefusalError(reason.New(reason.DrainEnded, "node", op.Node))
	case !d.Waiting.IsZero():
		a.Text = fmt.Sprintf("%s holds the drain lock, but must not go down yet: %s", op.Node, d.Waiting.Text())
		a.Waiting = toControlWaits([]wait{{node: q.Node, group: ids.Group(d.Waiting.Get("group")), cause: d.Waiting}})
	case s.Drain.Keep:
		a.Text = fmt.Sprintf("%s is drained and may go down; to use it again, run: picket node undrain %[1]s", op.Node)
	default:
		a.Text = op.Node + " is drained and may go down; it is undrained automatically when it is back and healthy"
	}
	return a, nil
}

// decideDrain calls View.DecideDrain with this leader's current view.
func (r *Operations) decideDrain(ctx context.Context, q plan.DrainRequest, probe uint64) (d plan.DrainDecision, err error) {
	v, err := r.leaderView(ctx)
	if err != nil {
		return d, err
	}
	if v.State.Index < max(probe, q.Entry) { // The core applies entries a moment after the state machine.
		return plan.DrainDecision{Refused: reason.New(reason.UnsafeUnconfirmed, "node", string(r.Self()), "why", "it is applying the Raft log")}, nil
	}
	if status.RunForecastExclusively(ctx, func(proceed func() bool) {
		q.Goes = proceed
		d = v.DecideDrain(q, probe)
	}) != nil {
		return d, cluster.RefusalError(reason.New(reason.UnsafeUnknown, "node", string(q.Node), "why", "the forecast has not finished"))
	}
	return d, nil
}

// decideDrainAfterProbe makes the other nodes show that they are alive now, and decides with that knowledge. Because
// the probe is committed, it also shows that this node still leads.
func (r *Operations) decideDrainAfterProbe(ctx context.Context, q plan.DrainRequest) (plan.DrainDecision, error) {
	probe, err := r.Propose(ctx, core.LivenessProbe)
	if err != nil {
		return plan.DrainDecision{}, err
	}
	for deadline := time.Now().Add(probeTimeout); ; {
		d, err := r.decideDrain(ctx, q, probe)
		if err != nil || d.Refused.Code != reason.UnsafeUnconfirmed && d.Waiting.Code != reason.UnsafeUnconfirmed || time.Now().After(deadline) {
			return d, err
		}
		if !bounded.Sleep(ctx, probePollInterval) {
			return d, ctx.Err()
		}
	}
}

// runUndrain releases the drain lock if the node holds it. With op.Drain, it withdraws that drain instead, unless a
// requester may already have been notified that the node can go down.
func runUndrain(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	cmd := state.NodeDrain{Node: ids.Node(op.Node), Step: state.DrainRelease, Entry: op.Drain, Operator: operatorNameWithReason(op)}
	if op.Drain != 0 {
		cmd.Step = state.DrainCancel
	}
	if s := r.State(); s.Node(cmd.Node) == nil {
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	}
	index, err := r.proposeUnless(ctx, op, cmd, func(s state.State) bool {
		return s.Drain.Node != cmd.Node || op.Drain != 0 && (s.Drain.Entry != op.Drain || s.Drain.IsCompleted())
	})
	s := r.State()
	if err != nil && (s.Drain.Node == cmd.Node || control.ExitCode(err) != control.ExitRefused) { // The node's return may have released the lock first.
		return control.Answer{}, err
	}
	a := control.Answer{Text: op.Node + " is no longer drained", Drain: status.RenderDrain(&s)}
	switch {
	case err == nil && index != 0:
		a.Index = index
	case s.Drain.Node == cmd.Node:
		a.Text = unchangedText(op, op.Node+" keeps the drain lock")
	default:
		a.Text = unchangedText(op, op.Node+" is not drained")
	}
	if n := s.Node(cmd.Node); n != nil && n.Standby {
		a.Notes = append(a.Notes, fmt.Sprintf("%s is still on standby; to end that, run: picket node online %[1]s", op.Node))
	}
	if !s.Drain.IsZero() && s.Drain.Node != cmd.Node {
		a.Notes = append(a.Notes, s.Drain.HeldReason().Text())
	}
	return a, nil
}
