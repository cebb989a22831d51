package model

import (
	"cmp"
	"testing"

	"github.com/picket-ha/picket/consensus/model/replica"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// TestStopPosition checks that a replica that is restored after a graceful stop is not promoted, that no other replica is
// refused, and that each rule is needed for that.
func TestStopPosition(t *testing.T) {
	for without, want := range map[replica.Rule]replica.Violation{
		"":                       replica.None,
		replica.RefuseBehindStop: replica.LostWrite,
		replica.ReleaseAfterStop: replica.LostWrite,
		replica.StopReachedByAll: replica.NeedlessRefusal,
		replica.IncludeAfterStop: replica.NeedlessRefusal,
	} {
		t.Run(cmp.Or(string(without), "all rules"), func(t *testing.T) {
			checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, Restores: true, Without: without}, want)
		})
	}
	t.Run("accept-loss forgets the position", func(t *testing.T) {
		apply := wrapApply(func(s *state.State, _ state.ReplicaAccept) func(*state.State) {
			old := s.Replica(replica.Resource).Stop
			return func(s *state.State) { editReplica(s).Stop = old }
		})
		checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Restores: true, Apply: apply}, replica.NeedlessRefusal)
	})
	t.Run("larger bounds", func(t *testing.T) {
		tier.SkipUnlessSlow(t, "it visits many states")
		checkReplicas(t, replica.Config{Nodes: 2, Writes: 3, Delayed: 1, Restores: true}, replica.None)
		checkReplicas(t, replica.Config{Nodes: 3, Writes: 2, Restores: true, MinStandbys: 1}, replica.None)
	})
}

// TestMinStandbys checks that every acknowledged write is on enough standbys, and that each rule is needed for that.
func TestMinStandbys(t *testing.T) {
	for without, want := range map[replica.Rule]replica.Violation{
		"":                         replica.None,
		replica.BlockFromPromotion: replica.UnprotectedWrite,
		replica.BlockWithExclude:   replica.UnprotectedWrite,
	} {
		t.Run(cmp.Or(string(without), "all rules"), func(t *testing.T) {
			checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, MinStandbys: 1, Faults: replica.Rejoins, Without: without}, want)
			checkReplicas(t, replica.Config{Nodes: 3, Writes: 1, MinStandbys: 2, Without: without}, want)
		})
	}
}
