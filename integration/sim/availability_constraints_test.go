package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file adds constraints between groups to the availability worlds, and to the rule that judges them.

// constrainedOptions is like lastingOptions for three groups, each of which has a constraint on an earlier one.
func constrainedOptions(seed uint64) Options {
	o := lastingOptions(seed, 3)
	shape := o.Adjust
	o.Adjust = func(c *state.Config) {
		shape(c)
		rng := rand.New(rand.NewPCG(seed, 2))
		for i := 1; i < len(c.Groups); i++ {
			g, other := &c.Groups[i], &c.Groups[rng.IntN(i)]
			g.KeepWithoutQuorum = g.KeepWithoutQuorum && other.KeepWithoutQuorum
			switch names := []ids.Group{other.Name}; rng.IntN(4) {
			case 0:
				g.With = names
			case 1:
				g.With, g.After = names, names
			case 2:
				g.After = names
			case 3:
				g.Apart = names
			}
		}
		c.Nodes[1].MaxGroups = rng.IntN(3)
	}
	return o
}

// renameInConstraints makes the constraints of c follow the renaming of a group.
func renameInConstraints(c *state.Config, from, to ids.Group) {
	for i := range c.Groups {
		for _, list := range []*[]ids.Group{&c.Groups[i].With, &c.Groups[i].After, &c.Groups[i].Apart, &c.Groups[i].PreferApart} {
			if at := slices.Index(*list, from); at >= 0 {
				*list = slices.Clone(*list)
				(*list)[at] = to
			}
		}
		if c.Groups[i].RecoverWith == from {
			c.Groups[i].RecoverWith = to
		}
	}
}

// constraintsAllow reports whether the group can run on m, given where the other groups are.
func (j *availabilityJudge) constraintsAllow(m *machine, gc *state.GroupConfig) bool {
	st, others := &j.ledger.head, 0
	for i := range st.Groups {
		o := &st.Groups[i]
		oc, isHere := st.Config.Group(o.Name), o.Owner.Node == m.name
		isNeeded := slices.Contains(gc.With, o.Name) || slices.Contains(gc.After, o.Name)
		mustYield := isHere && oc != nil && slices.Contains(oc.Apart, gc.Name)
		switch {
		case isNeeded && (o.Phase != state.PhaseStarted || !j.machine(o.Owner.Node).takesPart() || !j.isServed(oc)),
			slices.Contains(gc.With, o.Name) && !isHere,
			slices.Contains(gc.Apart, o.Name) && isHere,
			mustYield && !j.canBeStopped(o):
			return false
		case isHere && !mustYield && o.Name != gc.Name && !holdsAnyOf(o, gc):
			others++
		}
	}
	limit := st.Config.Node(m.name).MaxGroups
	return limit == 0 || others < limit
}

// canBeStopped reports whether the owner of g may stop it and succeeds, and whether the same holds for the groups that must stop first.
func (j *availabilityJudge) canBeStopped(g *state.Group) bool {
	if g.Epoch == 0 {
		return true
	}
	st := &j.ledger.head
	isInTheWay := func(o state.GroupConfig) bool {
		return slices.Contains(o.After, g.Name) && !j.canBeStopped(st.Group(o.Name))
	}
	return !j.isLeftToOperator(g) && !j.machine(g.Owner.Node).cannotStopAnyOf(g.Held) && !slices.ContainsFunc(st.Config.Groups, isInTheWay)
}
