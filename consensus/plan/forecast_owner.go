package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// owner lets a living owner do what it was told of a group.
func (w *world) owner(g state.Group) bool {
	n := g.Owner.Node
	switch {
	case g.Epoch == 0 || !w.alive(n) || !w.owns(&g):
		return false
	case w.s.IsUnmanaged(&g) && g.Phase != state.PhaseRevoked:
		w.later(g)
		return false
	}
	runs := w.runs[g.Name]
	switch g.Phase {
	case state.PhaseGranted:
		w.runs[g.Name] = g.Held
		if c := w.cannot(g, g.Held); c != nil {
			return w.apply(state.StartFailed{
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
		return w.apply(
			state.Started{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch},
			Step{
				Kind:  StepStart,
				Node:  n,
				Group: g.Name,
				Text:  fmt.Sprintf("%s starts group %s: %s", n, g.Name, state.JoinResources(g.Held)),
			},
		)
	case state.PhaseStarted:
		return w.inPlace(g)
	case state.PhaseRevoked:
		return w.apply(
			state.Released{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Why: g.Why},
			Step{
				Kind:  StepStop,
				Node:  n,
				Group: g.Name,
				Text:  fmt.Sprintf("%s stops group %s and releases it: %s", n, g.Name, state.JoinResources(backward(runs))),
			},
		)
	}
	return false
}

// owns reports whether the boot that owns a group is the one that its node runs, and not condemned.
func (w *world) owns(g *state.Group) bool {
	n := w.s.Node(g.Owner.Node)
	return n != nil && n.Up.Boot == g.Owner.Boot && !w.s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

// inPlace lets the owner of a running group stop and start what a new configuration changed of it (state.Group.HeldAt).
func (w *world) inPlace(g state.Group) bool {
	does, fresh := turns(w.runs[g.Name], g), state.ResourcesToStop(g.Held, w.runs[g.Name])
	w.runs[g.Name] = g.Held
	if does != "" {
		w.step(Step{
			Kind:  StepChange,
			Node:  g.Owner.Node,
			Group: g.Name,
			Text:  fmt.Sprintf("%s updates group %s while it keeps running: it %s", g.Owner.Node, g.Name, does),
		})
	}
	if c := w.cannot(g, fresh); c != nil {
		w.step(Step{
			Kind:  StepFail,
			Node:  g.Owner.Node,
			Group: g.Name,
			Text:  fmt.Sprintf("%s cannot start %s; the rest of group %s keeps running: %s", c.Node, c.Resource, g.Name, c.Why),
		})
	}
	settled := len(g.Dropped) > 0 && w.enter(state.Settled{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, At: g.HeldAt})
	return settled || does != ""
}

// cannot is the first of some resources that the owner of a group cannot start, or nil.
func (w *world) cannot(g state.Group, list []state.ResourceConfig) *StartBlocker {
	for _, r := range list {
		for i, c := range w.assume.Cannot {
			if c.Group == g.Name && c.Node == g.Owner.Node && c.Resource == r.ID {
				return &w.assume.Cannot[i]
			}
		}
	}
	return nil
}

// later tells once what is not changed as long as nobody is to touch the group.
func (w *world) later(g state.Group) {
	does := turns(w.runs[g.Name], g)
	if does == "" || w.putOff[g.Name] == g.HeldAt {
		return
	}
	w.putOff[g.Name] = g.HeldAt
	w.step(Step{
		Kind:   StepLater,
		Node:   g.Owner.Node,
		Group:  g.Name,
		Reason: untouched(w.s, w.f, &g),
		Text: fmt.Sprintf("group %s is not changed while it is unmanaged or its node is in maintenance mode; afterward, %s %s", g.Name,
			g.Owner.Node, does),
	})
}

// turns says what an owner stops and starts to turn what runs into what the group holds now; "" for nothing.
func turns(runs []state.ResourceConfig, g state.Group) string {
	again := state.ResourcesToRestart(runs, g.Held, g.HeldParallel)
	var does []string
	for _, x := range []struct {
		verb string
		list []state.ResourceConfig
	}{{"stops", append(state.ResourcesToStop(runs, g.Held), again...)}, {"starts", append(state.ResourcesToStop(g.Held, runs), again...)}} {
		if len(x.list) > 0 {
			does = append(does, x.verb+" "+state.JoinResources(x.list))
		}
	}
	return strings.Join(does, " and ")
}

// backward are resources in the order in which they are stopped.
func backward(list []state.ResourceConfig) []state.ResourceConfig {
	out := slices.Clone(list)
	slices.Reverse(out)
	return out
}

func (w *world) apply(cmd state.Command, s Step) bool {
	if !w.enter(cmd) {
		return false
	}
	w.step(s)
	return true
}
