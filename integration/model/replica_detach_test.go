package model

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/replica"
	"github.com/picket-ha/picket/integration/tier"
)

// TestEveryScheduleWithFormerPrimaries checks rule 28: primaries that keep running after their ownership has lapsed
// acknowledge no new write, and no acknowledged write is lost.
func TestEveryScheduleWithFormerPrimaries(t *testing.T) {
	const dataFaults = replica.LostDisks | replica.Rejoins
	for _, tt := range []struct {
		name   string
		slow   bool
		config replica.Config
	}{
		{"two nodes", false, replica.Config{Nodes: 2, Writes: 1, Delayed: 1}},
		{"two nodes, two writes, lost data", true, replica.Config{Nodes: 2, Writes: 2, Delayed: 1, Faults: dataFaults}},
		{"three nodes", true, replica.Config{Nodes: 3, Writes: 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.slow {
				tier.SkipUnlessSlow(t, "it visits many states")
			}
			tt.config.Detach = true
			checkReplicas(t, tt.config, replica.None)
		})
	}
}

// TestDetachMutants checks that each rule of the nodes is needed for fencing by replication.
func TestDetachMutants(t *testing.T) {
	for _, tt := range []struct {
		without replica.Rule
		nodes   int
		want    replica.Violation
	}{
		{replica.DetachBeforeReport, 2, replica.DeposedWrite},
		{replica.StayDetached, 2, replica.DeposedWrite},
		{replica.KeepWaiting, 3, replica.DeposedWrite},
		{replica.CatchUpInherited, 3, replica.LostWrite},
	} {
		t.Run(string(tt.without), func(t *testing.T) {
			checkReplicas(t, replica.Config{Nodes: tt.nodes, Writes: 1, Detach: true, Without: tt.without}, tt.want)
		})
	}
}

// lapseIf returns a state.Apply that also lets an ownership lapse if proves accepts the report of any node.
func lapseIf(proves func(g *state.Group, c state.Copy, inSync bool) bool) applyFunc {
	return func(s state.State, index uint64, e state.Entry) (state.State, state.Result) {
		g, replicas := s.Group(replica.Group), s.Replicas
		switch x := s.Replica(replica.Resource); e.Cmd.(type) {
		case state.Lapse:
		case state.Lapsed:
			if !slices.ContainsFunc(x.Copies, func(c state.Copy) bool { return proves(g, c, slices.Contains(x.Complete, c.Node)) }) {
				return state.Apply(s, index, e)
			}
		default:
			return state.Apply(s, index, e)
		}
		x := editReplica(&s)
		x.Complete, x.Copies = []ids.Node{"n1", "n2"}, nil
		for _, n := range x.Complete {
			x.Copies = append(x.Copies, state.Copy{Node: n, Boot: s.Node(n).Up.Boot, Detached: g.Epoch})
		}
		next, r := state.Apply(s, index, e)
		next.Replicas = replicas
		return next, r
	}
}

// TestDetachChecks checks that each condition that state.Apply sets for a detached standby is needed.
func TestDetachChecks(t *testing.T) {
	for name, proves := range map[string]func(*state.Group, state.Copy, bool) bool{
		"a standby has detached": func(g *state.Group, c state.Copy, inSync bool) bool {
			return inSync && c.Node != g.Owner.Node
		},
		"it is in the set, so a primary that is alone in the set does not lapse": func(g *state.Group, c state.Copy, _ bool) bool {
			return c.Detached == g.Epoch && c.Node != g.Owner.Node
		},
		"it is not the owner": func(g *state.Group, c state.Copy, inSync bool) bool {
			return inSync && c.Detached == g.Epoch
		},
		"it has detached from this epoch": func(g *state.Group, c state.Copy, inSync bool) bool {
			return inSync && c.Detached != 0 && c.Node != g.Owner.Node
		},
	} {
		t.Run(name, func(t *testing.T) {
			checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Detach: true, Apply: lapseIf(proves)}, replica.DeposedWrite)
		})
	}
}
