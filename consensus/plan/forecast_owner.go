package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// stepOwner has the group's owner, if it survives, carry out the start, update or stop that the state requires.
// It reports whether anything happened.
func (w *world) stepOwner(g state.Group) bool {
	n := g.Owner.Node
	switch {
	case g.Epoch == 0 || !w.isAlive(n) || !w.isOwnerLatestUnfencedBoot(&g):
		return false
	case w.s.IsUnmanaged(&g) && g.Phase != state.PhaseRevoked:
		w.recordDeferredUpdate(g)
		return false
	case !w.storesLog(n): // The owner never learns what is required of it.
		return false
	}
	runs := w.running[g.Name]
	switch g.Phase {
	case state.PhaseGranted:
		w.running[g.Name] = g.Held
		if c := w.findStartBlocker(g, g.Held); c != nil {
			return w.applyAndRecord(state.StartFailed{
				Group:    g.Name,
				Inc:      g.Owner,
				Epoch:    g.Epoch,
				Why:      c.Why,
				Resource: c.Resource,
				At:       g.HeldAt,
			}, Step{
				Kind:  StepFail,
				Node:  n,
				Group: g.Name,
				Text:  fmt.Sprintf("%s cannot start group %s and is skipped: %s", n, g.Name, c.Why),
			})
		}
		return w.applyAndRecord(
			state.Started{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch},
			Step{
				Kind:  StepStart,
				Node:  n,
				Group: g.Name,
				Text:  fmt.Sprintf("%s starts group %s: %s", n, g.Name, state.JoinResources(g.Held)),
			},
		)
	case state.PhaseStarted:
		return w.updateInPlace(g)
	case state.PhaseRevoked:
		return w.applyAndRecord(
			state.Released{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Why: g.Why},
			Step{
				Kind:  StepStop,
				Node:  n,
				Group: g.Name,
				Text:  fmt.Sprintf("%s stops group %s and releases it: %s", n, g.Name, state.JoinResources(inStopOrder(runs))),
			},
		)
	}
	return false
}

// isOwnerLatestUnfencedBoot reports whether the boot that owns the group is its node's latest boot and is not marked for
// fencing.
func (w *world) isOwnerLatestUnfencedBoot(g *state.Group) bool {
	n := w.s.Node(g.Owner.Node)
	return n != nil && n.Up.Boot == g.Owner.Boot && !w.s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

// updateInPlace has the owner of a running group stop and start the resources that a new configuration has
// changed (see state.Group.HeldAt). It reports whether anything happened.
func (w *world) updateInPlace(g state.Group) bool {
	if len(g.Dropped) == 0 && state.Untouched(w.running[g.Name], g.Held) {
		return false
	}
	changes, added := describeResourceChanges(w.running[g.Name], g), state.ResourcesToStop(g.Held, w.running[g.Name])
	w.running[g.Name] = g.Held
	if changes != "" {
		w.addStep(Step{
			Kind:  StepChange,
			Node:  g.Owner.Node,
			Group: g.Name,
			Text:  fmt.Sprintf("%s updates group %s in place: it %s", g.Owner.Node, g.Name, changes),
		})
	}
	if c := w.findStartBlocker(g, added); c != nil {
		w.addStep(Step{
			Kind:  StepFail,
			Node:  g.Owner.Node,
			Group: g.Name,
			Text:  fmt.Sprintf("%s cannot start %s; the rest of group %s keeps running: %s", c.Node, c.Resource, g.Name, c.Why),
		})
	}
	settled := len(g.Dropped) > 0 && w.tryApply(state.Settled{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, At: g.HeldAt})
	return settled || changes != ""
}

// findStartBlocker returns the blocker for the first resource in list that the group's owner cannot start, or
// nil.
func (w *world) findStartBlocker(g state.Group, list []state.ResourceConfig) *StartBlocker {
	for _, r := range list {
		for i, c := range w.assume.Cannot {
			if c.Group == g.Name && c.Node == g.Owner.Node && c.Resource == r.ID {
				return &w.assume.Cannot[i]
			}
		}
	}
	return nil
}

// recordDeferredUpdate adds a step, once per configuration, for resource changes that are deferred because the
// group is unmanaged or its owner is in maintenance mode.
func (w *world) recordDeferredUpdate(g state.Group) {
	changes := describeResourceChanges(w.running[g.Name], g)
	if changes == "" || w.deferredAt[g.Name] == g.HeldAt {
		return
	}
	w.deferredAt[g.Name] = g.HeldAt
	w.addStep(Step{
		Kind:   StepLater,
		Node:   g.Owner.Node,
		Group:  g.Name,
		Reason: unmanagedOrMaintenanceReason(w.s, w.f, &g),
		Text: fmt.Sprintf("group %s is not changed while it is unmanaged or its node is in maintenance mode; afterward, %s %s", g.Name,
			g.Owner.Node, changes),
	})
}

// describeResourceChanges describes the stops and starts that turn the running resources into those that the
// group now holds. It returns "" if none are needed.
func describeResourceChanges(runs []state.ResourceConfig, g state.Group) string {
	runs = state.WithGainedDeadlines(runs, g.Held)
	restarted := state.ResourcesToRestart(runs, g.Held, g.HeldParallel)
	var actions []string
	for _, x := range []struct {
		verb string
		list []state.ResourceConfig
	}{{"stops", append(state.ResourcesToStop(runs, g.Held), restarted...)}, {"starts", append(state.ResourcesToStop(g.Held, runs), restarted...)}} {
		if len(x.list) > 0 {
			actions = append(actions, x.verb+" "+state.JoinResources(x.list))
		}
	}
	return strings.Join(actions, " and ")
}

// inStopOrder returns a reversed copy of list, which is the order in which resources are stopped.
func inStopOrder(list []state.ResourceConfig) []state.ResourceConfig {
	out := slices.Clone(list)
	slices.Reverse(out)
	return out
}

// applyAndRecord applies cmd and, if the state machine accepts it, adds step s to the forecast. It reports
// whether cmd was accepted.
func (w *world) applyAndRecord(cmd state.Command, s Step) bool {
	if !w.tryApply(cmd) {
		return false
	}
	w.addStep(s)
	return true
}
