package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

var groupMove = Verb{
	Kind:      "group-move",
	Object:    "group",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "group",
		Use:    "move GROUP [--to NODE] [--for TIME] [--force] [--accept-loss]",
		Short:  "Move a group to another node (switchover)",
		Long: `Stops GROUP gracefully and starts it on another node. Without --to, picket chooses the next
best node. The group stays there as long as that node can run it. If the group has
"failback: true", it stays there until you run "picket group cleanup". With --for, NODE is
the preferred node for that time, after which the cluster configuration applies again.

The move is refused if the node lacks a script, an agent or a systemd unit that the group
needs, or if its network interface passes no heartbeats although it has a carrier. If the
node's replica is catching up, the command waits up to five seconds and is then refused. If
the move cannot happen yet, for example because the group is stopped or the interface is
down, the command says what it is waiting for, and the move happens once that has ended.

A move that would lose data, such as a replication slot, is refused unless you use
--accept-loss.`,
		Example: "  picket group move web --to node2",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.To, "to", "", "the `NODE` to move to (default: the next best node)")
			f.BoolVar(&op.Force, "force", false, "request the move even if the group is held, or the node appears to lack something")
			return addMoveFlags(f, op)
		},
	},
	already:     describeExistingMove,
	waits:       moveWaits,
	movesGroups: true,
	pending: func(op control.Operation) string {
		return fmt.Sprintf("group %s is set to run on %s%s", op.Group, op.To, durationSuffix(op))
	},
	// The state machine does not keep a move to the node that owns the group, even if the group is about to leave it.
	checkEffective: func(o *prediction, op control.Operation) error {
		name, to := ids.Group(op.Group), ids.Node(op.To)
		if o.before.Group(name).Owner.Node != to || o.runsOn(name) == to || o.forecast.State.Group(name).MoveTo == to {
			return refuseIfStaysHeld(o, op)
		}
		return o.newGroupWait(name, fmt.Sprintf("group %s cannot stay on %s", name, to), o.departureReason(name)).refusal()
	},
	Run: runMove,
}

// refuseIfStaysHeld refuses the move of a held group that is predicted to stay held, because an operator who tries to end
// an outage that way would take a successful command for a recovery. o may be nil.
func refuseIfStaysHeld(o *prediction, op control.Operation) error {
	name := ids.Group(op.Group)
	if o == nil || op.Force || !findGroupView(o.plan.Groups, name).Is(state.GroupHeld) || !findGroupView(o.forecast.Groups, name).Is(state.GroupHeld) {
		return nil
	}
	if findGroupView(o.forecast.Groups, name).Reason.Code.Has(reason.Transient) { // For example, its owner's daemon is being reloaded.
		return nil
	}
	return o.groupWait(name, "was not moved, because it is held")[0].refusal()
}

func describeExistingMove(op control.Operation) string {
	return fmt.Sprintf("group %s is already set to run on %s", op.Group, op.To)
}

// isMovingTo reports whether g already has the move that op requests, and nothing has happened on the target
// that another move would clear.
func isMovingTo(g *state.Group, op control.Operation) bool {
	to := ids.Node(op.To)
	return g.MoveTo == to && g.MoveTerm.For == op.For &&
		!slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Node == to }) &&
		!slices.ContainsFunc(g.Evictions, func(e state.Eviction) bool { return e.Node == to })
}

// moveWaits returns the waits that keep a group from running on the target of a move.
func moveWaits(o *prediction, op control.Operation) []wait {
	name, to := ids.Group(op.Group), ids.Node(op.To)
	if o.runsOn(name) == to {
		return nil
	}
	waits := o.groupWait(name, fmt.Sprintf("cannot move to %s yet", to))
	if obstacle := targetObstacle(findGroupView(o.forecast.Groups, name), to); !obstacle.IsZero() && !o.forecast.State.Group(name).Stopped {
		waits[0].cause, waits[0].trouble = obstacle, nil
	}
	return waits
}

// targetObstacle returns what keeps a group from node to, or the zero Reason. A running group also stays away from a node that is
// eligible but worse than its owner, for example because an interface has no carrier there.
func targetObstacle(g plan.GroupView, to ids.Node) reason.Reason {
	for _, x := range g.Nodes {
		isWorse := x.Is == plan.VerdictEligible && g.Is(state.GroupRunning) && !x.Reason.Code.Has(reason.AdmitsNode)
		if x.Node == to && (x.Is == plan.VerdictExcluded || isWorse) {
			return x.Reason
		}
	}
	return reason.Reason{}
}

// wouldStayOn reports whether group g is on node n and would remain there without a move.
func wouldStayOn(s *state.State, p plan.Plan, g *state.Group, n ids.Node) bool {
	conf, view := s.Config.Group(g.Name), findGroupView(p.Groups, g.Name)
	revokes := func(op plan.Op) bool { r, ok := op.Cmd.(state.Revoke); return ok && r.Group == g.Name }
	switch {
	case conf == nil || g.Owner.Node != n || g.Phase == state.PhaseRevoked || view.Is(state.GroupHeld):
		return false
	case s.IsUnmanaged(g):
		return true
	case g.Stopped || view.Reason.Code == reason.WaitsForAfterStop || slices.ContainsFunc(p.Ops, revokes):
		return false
	case g.MoveTo != "":
		return g.MoveTo == n
	case s.OwnsAvoidedGroup(n, conf):
		return false
	}
	return !conf.Failback || conf.Nodes[0] == n || len(conf.With) > 0
}

// runMove moves a group to op.To, or to the next best node if op.To is empty.
func runMove(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	g, to := s.Group(ids.Group(op.Group)), ids.Node(op.To)
	if g == nil {
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "group", "name", op.Group))
	}
	if res := s.CheckStartAllowed(g.Name); !res.OK() {
		return control.Answer{}, cluster.RefusalError(res.Refused)
	}
	v, err := r.leaderView(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	if to == "" {
		if to = nextBestNode(v.Plan, g); to == "" {
			return control.Answer{}, control.Refused(string(reason.NoCandidate),
				fmt.Sprintf("no other node can run group %s now", g.Name), "see: picket why "+op.Group)
		}
	}
	op.To = string(to)
	a, err := r.moveToTarget(ctx, op, s, v)
	a.To = op.To
	return a, err
}

// moveToTarget moves a group to op.To, which must be set. s and v are the state and the view before the move.
func (r *Operations) moveToTarget(ctx context.Context, op control.Operation, s state.State, v core.View) (control.Answer, error) {
	g, to := s.Group(ids.Group(op.Group)), ids.Node(op.To)
	if op.For == 0 && wouldStayOn(&s, v.Plan, g, to) {
		a := control.Answer{Text: fmt.Sprintf("nothing to do: group %s is already on %s", g.Name, to)}
		return withWaits(a, r.verbs[op.Kind], op, r.predictCurrent(ctx)), nil
	}
	// The checks below can fail in the middle of a switchover, for example while the target's replica is promoted.
	addsConsent := op.AcceptLoss && s.Has(state.RuleUnreplicatedData) && !g.MoveAcceptsLoss && g.Owner.Node != to && g.Phase == state.PhaseStarted
	if isMovingTo(g, op) && !addsConsent {
		if findGroupView(v.Plan.Groups, g.Name).Is(state.GroupHeld) {
			if err := refuseIfStaysHeld(r.predictCurrent(ctx), op); err != nil {
				return control.Answer{}, err
			}
		}
		return r.answerUnchanged(ctx, op, describeExistingMove(op)), nil
	}
	excluded := exclusionReason(v.Plan, g.Name, to)
	// Also consult the facts, because the planner reports only its first reason for excluding a node, and none
	// for the last remaining node.
	if excluded.Code == reason.CannotStartThere || hasStartBlocker(&s, v.Facts, g.Name, to) {
		if err := r.recheckMoveTarget(ctx, op); err != nil {
			return control.Answer{}, err
		}
	}
	if nic := v.Facts.UnconfirmedNIC(&s, g, to); nic != "" && !op.Force && !r.awaitConfirmedNICs(ctx, g, to) {
		return control.Answer{}, control.Refused(string(reason.NicUnheard),
			fmt.Sprintf("group %s was not moved because no heartbeats are known to pass on %s of %s, so clients may not reach it there", g.Name, nic, to),
			fmt.Sprintf("check %s on %s and repeat the command, or add --force to try anyway", nic, to))
	}
	if excluded.Code == reason.CopyBehind || excluded.Code == reason.CopyBusy {
		if err := r.awaitReplicaReady(ctx, g.Name, to); err != nil {
			return control.Answer{}, err
		}
	}
	return r.commitMove(ctx, op)
}

// commitMove commits a move that has passed all checks, and describes it.
func (r *Operations) commitMove(ctx context.Context, op control.Operation) (control.Answer, error) {
	s, name, to := r.State(), ids.Group(op.Group), ids.Node(op.To)
	text := fmt.Sprintf("group %s will move to %s", name, to)
	if g := s.Group(name); g != nil && g.Owner.Node == to && g.Phase != state.PhaseRevoked {
		text = fmt.Sprintf("group %s will stay on %s", name, to)
	}
	if op.For != 0 {
		text += fmt.Sprintf(", which is its preferred node for %v; after that, the cluster configuration applies again", op.For)
	}
	if conf := s.Config.Group(name); op.For == 0 && conf != nil && s.OwnsAvoidedGroup(to, conf) {
		text += "; this overrides its prefer_apart until you run 'picket group cleanup " + op.Group + "'"
	}
	if others := antiColocatedGroupsOn(&s, name, to); len(others) > 0 {
		text += fmt.Sprintf("; these groups must not share a node with it and will move away first: %s", strings.Join(others, ", "))
	}
	move := state.Move{Group: name, To: to, Operator: operatorNameWithReason(op), For: op.For, AcceptLoss: op.AcceptLoss && s.Has(state.RuleUnreplicatedData)}
	return r.commit(ctx, op, move, text)
}

// awaitConfirmedNICs reports whether heartbeats are seen on the target's interfaces within moveWaitTimeout. They pause
// briefly whenever its daemon is reloaded.
func (r *Operations) awaitConfirmedNICs(ctx context.Context, g *state.Group, to ids.Node) bool {
	return r.pollState(ctx, func(s state.State) bool {
		v, err := r.QuickView(ctx)
		return err == nil && v.Facts.UnconfirmedNIC(&s, g, to) == ""
	})
}

// pollState calls done with the current state until it returns true. It reports false if moveWaitTimeout passes
// or ctx ends first.
func (r *Operations) pollState(ctx context.Context, done func(state.State) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, moveWaitTimeout)
	defer cancel()
	for !done(r.State()) {
		if !bounded.Sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

// hasStartBlocker reports whether an examination found that node n lacks a prerequisite of group g.
func hasStartBlocker(s *state.State, f plan.Facts, g ids.Group, n ids.Node) bool {
	conf := s.Config.Group(g)
	return conf != nil && slices.ContainsFunc(f.Cannot, func(c plan.StartBlocker) bool {
		return c.Group == g && c.Node == n && c.AffectsPlacement(conf)
	})
}

// recheckMoveTarget refuses a move whose target cannot start the group, so that the service is not stopped in
// vain. It examines the nodes again first, because the operator may have just fixed the problem. op.Force skips
// the check.
func (r *Operations) recheckMoveTarget(ctx context.Context, op control.Operation) error {
	if op.Force {
		return nil
	}
	node := op.To
	for _, c := range r.Lacks(ctx) {
		if string(c.Group) == op.Group && string(c.Node) == node {
			return control.Refused(string(reason.CannotStartThere),
				fmt.Sprintf("group %s was not moved because it would not start on %s: %s", op.Group, node, c.Why),
				fmt.Sprintf("fix the problem on %s and repeat the command, or add --force to try anyway", node))
		}
	}
	return nil
}

// moveWaitTimeout is how long a move waits for the target's replica to catch up, or for the group to be
// released. A replica that has just been restarted needs a second or two.
const moveWaitTimeout = 5 * time.Second

// awaitReplicaReady waits until the state machine would accept a move to a node whose replica is not ready yet.
// After moveWaitTimeout it returns the state machine's refusal.
func (r *Operations) awaitReplicaReady(ctx context.Context, g ids.Group, to ids.Node) error {
	var res state.Result
	if r.pollState(ctx, func(s state.State) bool {
		_, res = state.Apply(s, s.Index+1, state.Entry{Cmd: state.Move{Group: g, To: to, Operator: "picket"}})
		return res.OK()
	}) {
		return nil
	}
	return control.Refused(string(res.Refused.Code), res.Refused.Text(),
		fmt.Sprintf("repeat the command when the replica on %s has caught up; to see its progress, run: picket why %s", to, g))
}

// antiColocatedGroupsOn returns the groups on node n that have an anti-colocation constraint with g, in either
// direction.
func antiColocatedGroupsOn(s *state.State, g ids.Group, n ids.Node) (out []string) {
	apart := func(a, b ids.Group) bool { c := s.Config.Group(a); return c != nil && slices.Contains(c.Apart, b) }
	for _, o := range s.Groups {
		if o.Epoch != 0 && o.Owner.Node == n && (apart(g, o.Name) || apart(o.Name, g)) {
			out = append(out, string(o.Name))
		}
	}
	return out
}

// nextBestNode returns the first node other than the owner that is currently eligible for g. Failing that, it
// returns the first node that is excluded because of a start blocker, which may be out of date, or "".
func nextBestNode(p plan.Plan, g *state.Group) ids.Node {
	var blocked ids.Node
	for _, gv := range p.Groups {
		for _, x := range gv.Nodes {
			switch {
			case gv.Name != g.Name || x.Node == g.Owner.Node:
			case x.Is != plan.VerdictExcluded:
				return x.Node
			case x.Reason.Code == reason.CannotStartThere && blocked == "":
				blocked = x.Node
			}
		}
	}
	return blocked
}

// exclusionReason returns the reason why the plan excludes node n from owning group g, or the zero Reason.
func exclusionReason(p plan.Plan, g ids.Group, n ids.Node) reason.Reason {
	for _, gv := range p.Groups {
		for _, x := range gv.Nodes {
			if gv.Name == g && x.Node == n && x.Is == plan.VerdictExcluded {
				return x.Reason
			}
		}
	}
	return reason.Reason{}
}
