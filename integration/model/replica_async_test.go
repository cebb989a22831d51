package model

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/replica"
	"github.com/picket-ha/picket/integration/tier"
)

// withAsyncNodesListed makes a command of type C take asynchronous nodes for ordinary ones.
func withAsyncNodesListed[C state.Command](s *state.State, _ C) func(*state.State) {
	old := s.Config.Groups
	s.Config.Groups = slices.Clone(old)
	g := &s.Config.Groups[0]
	g.Nodes, g.Async = g.NodesFor(&g.Resources[0]), nil
	return func(s *state.State) { s.Config.Groups = old }
}

// TestAsyncNode checks that a node can change between synchronous and asynchronous replication at any moment, and that each rule
// is needed for that.
func TestAsyncNode(t *testing.T) {
	type c = replica.Config
	for name, tt := range map[string]struct {
		config c
		want   replica.Violation
	}{
		"fencing":               {c{Nodes: 2, Delayed: 1, Faults: replica.LostDisks | replica.Rejoins}, replica.None},
		"proof by replication":  {c{Nodes: 2, Delayed: 1, Detach: true}, replica.None},
		"stop positions":        {c{Nodes: 2, Restores: true}, replica.None},
		"strict mode":           {c{Nodes: 3, MinStandbys: 1}, replica.None},
		"no wait for the log":   {c{Nodes: 2, Without: replica.ExcludeBeforeAsync}, replica.LostWrite},
		"included":              {c{Nodes: 2, Apply: wrapApply(withAsyncNodesListed[state.ReplicaSet])}, replica.AsyncNodeTrusted},
		"granted":               {c{Nodes: 2, Apply: wrapApply(withAsyncNodesListed[state.Grant])}, replica.AsyncNodeTrusted},
		"chosen by accept-loss": {c{Nodes: 2, Apply: wrapApply(withAsyncNodesListed[state.ReplicaAccept])}, replica.AsyncNodeTrusted},
	} {
		t.Run(name, func(t *testing.T) {
			tt.config.Writes, tt.config.AsyncNode = 1, true
			checkReplicas(t, tt.config, tt.want)
		})
	}
	t.Run("larger bounds", func(t *testing.T) {
		tier.SkipUnlessSlow(t, "it visits many states")
		checkReplicas(t, c{Nodes: 3, Writes: 1, Detach: true, AsyncNode: true}, replica.None)
	})
}
