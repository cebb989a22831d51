package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/postgresql"
)

// lossQueryTimeout limits how long the primaries may take to say what their switchovers would lose.
const lossQueryTimeout = 3 * time.Second

// AddAcceptLossFlag registers the flag of every command that can move a primary.
func AddAcceptLossFlag(f Flags, accept *bool) {
	f.BoolVar(accept, "accept-loss", false, "move a primary even if that loses data that is not replicated")
}

// switchover is a move of the primary of a resource. to is "" if the target is not known yet.
type switchover struct {
	resource *state.ResourceConfig
	from, to ids.Node
}

// refuseLossySwitchover refuses cmd if it would move a primary and thereby lose data, unless the operator accepts that.
func (r *Operations) refuseLossySwitchover(ctx context.Context, op control.Operation, cmd state.Command) error {
	s := r.State()
	if op.AcceptLoss || len(promotableResourceNodes(&s.Config)) == 0 {
		return nil
	}
	if move, ok := cmd.(state.Move); ok { // Otherwise the forecast would show the planner waiting for consent.
		move.AcceptLoss = s.Has(state.RuleUnreplicatedData)
		cmd = move
	}
	after, res := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	if !res.OK() {
		return nil // The proposal reports the refusal.
	}
	before := r.takeSnapshot(ctx)
	if _, changesConfig := cmd.(state.ConfigSet); changesConfig {
		before.state = withSuspensionsExpired(before.state)
	}
	o := predictFrom(ctx, before, cmd)
	if o != nil {
		after = o.forecast.State
	}
	ctx, cancel := context.WithTimeout(ctx, lossQueryTimeout)
	defer cancel()
	var losses []string
	for _, x := range findSwitchovers(&s, &after, before.view.Plan, o != nil) {
		if loss := r.switchoverLoss(ctx, &s, x); loss != "" {
			losses = append(losses, describeSwitchoverLoss(x.resource.ID, x.from, loss))
		}
	}
	if len(losses) == 0 {
		return nil
	}
	return lossRefusal(strings.Join(losses, "; "))
}

// withSuspensionsExpired ends maintenance mode and unmanaged mode wherever they have a time limit. Nobody can be asked for consent
// when that limit expires.
func withSuspensionsExpired(s state.State) state.State {
	for _, t := range timedSuspensions(&s) {
		s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.Expire{Entry: t.Entry}})
	}
	return s
}

// SwitchoverRefusal returns the error for a command that would move the primary of resource r, and thereby lose what loss describes.
func SwitchoverRefusal(r ids.Resource, from ids.Node, loss string) error {
	return lossRefusal(describeSwitchoverLoss(r, from, loss))
}

func describeSwitchoverLoss(r ids.Resource, from ids.Node, loss string) string {
	return "a switchover of " + string(r) + " from " + string(from) + " would lose " + loss
}

func lossRefusal(why string) error {
	return cluster.RefusalError(reason.New(reason.RefusedSwitchoverLoss, "why", why))
}

// findSwitchovers returns the primaries that move between the states before and after a command. It omits those that are leaving
// their nodes anyway according to p. Unless isForecast is set, after is only the state that the command itself produces.
func findSwitchovers(before, after *state.State, p plan.Plan, isForecast bool) (out []switchover) {
	for _, conf := range before.Config.Groups {
		for i := range conf.Resources {
			x, old := switchover{resource: &conf.Resources[i]}, before.Group(conf.Name)
			if x.resource.Copies != state.Promoted {
				continue
			}
			x.from = settledPrimary(before, p, old, x.resource.ID)
			next := after.Config.Group(after.GroupOf(x.resource.ID))
			if x.from == "" || next == nil || next.Resource(x.resource.ID) == nil {
				continue
			}
			g := after.Group(next.Name)
			switch {
			case g.MoveTo != "" && g.MoveTo != old.MoveTo: // The move may have to wait.
				x.to = g.MoveTo
			case isForecast && g.Epoch != 0 && g.Owner.Node != x.from:
				x.to = g.Owner.Node
			case !isEvicted(before, old, x.from) && isEvicted(after, g, x.from) && !g.Stopped && len(before.Replica(x.resource.ID).Complete) > 1:
			default:
				continue
			}
			if x.to != x.from {
				out = append(out, x)
			}
		}
	}
	return out
}

// settledPrimary returns the online node on which the primary of resource r is and stays, or "". For a stopped group, that is
// the node that has data which the others lack.
func settledPrimary(s *state.State, p plan.Plan, g *state.Group, r ids.Resource) ids.Node {
	revokes := func(op plan.Op) bool { x, ok := op.Cmd.(state.Revoke); return ok && x.Group == g.Name }
	n := g.Owner.Node
	if g.Stopped {
		n = cmp.Or(n, s.UnreplicatedDataNode(r))
	} else if g.Phase == state.PhaseRevoked || slices.ContainsFunc(p.Ops, revokes) {
		return ""
	}
	if v := findNodeView(p.Nodes, n); v.Name != "" && !v.Is(state.NodeOnline) {
		return ""
	}
	return n
}

// isEvicted reports whether the configuration or a restriction keeps group g from staying on node n.
func isEvicted(s *state.State, g *state.Group, n ids.Node) bool {
	return !slices.Contains(s.Config.Group(g.Name).Nodes, n) || s.Restrictions(s.Node(n), g).Forbids(state.ActKeepMovable)
}

// switchoverLoss describes what x loses, or returns "". It asks the primary, because its report in the Raft log may lack a slot
// that was created a moment ago.
func (r *Operations) switchoverLoss(ctx context.Context, s *state.State, x switchover) (loss string) {
	if x.resource.Kind() == postgresql.Kind.Name {
		out, err := r.AskReplicaOn(ctx, x.from, x.resource.ID, []string{postgresql.RequestSwitchoverLoss, string(x.to)})
		if err == nil && json.Unmarshal([]byte(out), &loss) == nil {
			return loss
		}
	}
	return s.SwitchoverLoss(x.resource.ID, x.from, x.to)
}
