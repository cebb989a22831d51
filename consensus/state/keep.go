package state

import (
	"fmt"
	"slices"
)

// This file holds the log's part of 'on_quorum_loss: keep' (rule 32). If only a power-off, a reboot or an operator can end an
// ownership, no successor exists while the owner's machine runs, and the owner need not stop the group when it loses quorum.

// IsKeptWithoutQuorum reports whether the owner of g, if it has applied this state, keeps the group running when its lease ends.
func (s *State) IsKeptWithoutQuorum(g *Group) bool {
	return g.MayBeKept && g.Phase == PhaseStarted && s.Config.keepsWithoutQuorum(g)
}

// AwaitsKeepEnded reports whether the owner of g has yet to confirm that the group depends on its lease again.
func (s *State) AwaitsKeepEnded(g *Group) bool { return g.MayBeKept && !s.Config.keepsWithoutQuorum(g) }

func (c *Config) keepsWithoutQuorum(g *Group) bool {
	gc := c.Group(g.Name)
	return gc != nil && gc.KeepWithoutQuorum
}

// KeepObstacle explains why group g cannot have 'on_quorum_loss: keep' in this configuration, and how to resolve that. The results
// are empty if it can.
func (c *Config) KeepObstacle(g *GroupConfig) (why, fix string) {
	if slices.ContainsFunc(g.Resources, func(r ResourceConfig) bool { return r.Copies == Promoted || r.Copies == Followed }) || g.ReplicaOf != nil {
		return "it depends on a replicated resource, whose primary needs quorum to continue without a standby", "remove 'on_quorum_loss'"
	}
	if !g.Proof().NeedsFencing() || slices.ContainsFunc(g.Resources, func(r ResourceConfig) bool { return r.MayRunTwice || r.Proof().Lifetime > 0 }) {
		return "it can fail over without fencing, so another node could start it while it is still running",
			"remove either 'proof' or 'on_quorum_loss'"
	}
	for _, name := range g.Nodes {
		if n := c.Node(name); n != nil && n.Watchdog != nil {
			return fmt.Sprintf("its node %s has a watchdog, which resets a node that runs a group without quorum", name),
				fmt.Sprintf("remove either the watchdog of %s or 'on_quorum_loss'", name)
		}
	}
	for _, name := range slices.Concat(g.With, g.After) {
		if other := c.Group(name); other != nil && !other.KeepWithoutQuorum {
			return fmt.Sprintf("it depends on group %s, which stops without quorum", name),
				fmt.Sprintf("give group %s 'on_quorum_loss: keep' too, or remove it from group %s", name, g.Name)
		}
	}
	return "", ""
}

func checkKeptGroups(c *Config) error {
	for i := range c.Groups {
		if g := &c.Groups[i]; g.KeepWithoutQuorum {
			if why, _ := c.KeepObstacle(g); why != "" {
				return fmt.Errorf("group %s cannot keep running without quorum: %s", g.Name, why)
			}
		}
	}
	return nil
}

// noteKeepSetting records that the owner of g may learn of a new configuration gc, which may be nil, that lets it keep the group.
// An owner whose expiry or fence has begun learns of that first.
func (c applyContext) noteKeepSetting(g *Group, gc *GroupConfig) {
	if gc != nil && gc.KeepWithoutQuorum && g.Epoch != 0 && g.LapseAt == 0 && !c.s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) {
		g.MayBeKept = true
	}
}

// checkStepKept checks that the ownership of a group that may be kept does not end because time has passed.
func checkStepKept(old, new *State, cmd Command) (v []Violation) {
	_, isTimed := cmd.(Lapsed)
	if confirm, ok := cmd.(FenceConfirm); ok {
		isTimed = confirm.Evidence.Kind == ByWatchdog
	}
	for i := 0; isTimed && i < len(old.Groups); i++ {
		if o := &old.Groups[i]; o.MayBeKept {
			if n := new.Group(o.Name); n == nil || n.Epoch != o.Epoch {
				v = append(v, Violation{"rule 32", fmt.Sprintf("%s lost group %s by a wait, but may keep it running", o.Owner, o.Name)})
			}
		}
	}
	return v
}
