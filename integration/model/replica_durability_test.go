package model

import (
	"cmp"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/replica"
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

// TestStalledStandby checks that a stalled standby can stay in the in-sync set, provided that writes keep waiting for it. That they
// are blocked anyway is not enough, because another standby can release them.
func TestStalledStandby(t *testing.T) {
	checkReplicas(t, replica.Config{Nodes: 3, Writes: 1, DefaultStandby: true, Stalls: true}, replica.None)
	checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, MinStandbys: 1, Stalls: true, Restores: true, Confirms: true}, replica.None)
	checkReplicas(t, replica.Config{Nodes: 3, Writes: 1, DefaultStandby: true, Stalls: true, Without: replica.AwaitStalled}, replica.LostWrite)
}

// TestDefaultStandby checks that a write needs a standby exactly from the moment at which one has been in sync, until accept-loss.
func TestDefaultStandby(t *testing.T) {
	keepsPeak := wrapApply(func(s *state.State, _ state.ReplicaAccept) func(*state.State) {
		old := s.Replica(replica.Resource).PeakStandbys
		return func(s *state.State) { editReplica(s).PeakStandbys = old }
	})
	forgetsPeak := wrapApply(func(*state.State, state.Grant) func(*state.State) {
		return func(s *state.State) { editReplica(s).PeakStandbys = 0 }
	})
	type c = replica.Config
	for name, tt := range map[string]struct {
		config replica.Config
		want   replica.Violation
	}{
		"all rules":                     {c{Nodes: 3, Writes: 1, Delayed: 1, DefaultStandby: true}, replica.None},
		"a stated minimum":              {c{Nodes: 2, Writes: 1, Delayed: 1, MinStandbys: 1}, replica.None},
		"a promotion does not block":    {c{Nodes: 3, Writes: 1, DefaultStandby: true, Without: replica.BlockFromPromotion}, replica.UnprotectedWrite},
		"a grant forgets the standby":   {c{Nodes: 3, Writes: 1, DefaultStandby: true, Apply: forgetsPeak}, replica.UnprotectedWrite},
		"accept-loss keeps the default": {c{Nodes: 3, DefaultStandby: true, Apply: keepsPeak}, replica.NeedlessBlock},
	} {
		t.Run(name, func(t *testing.T) {
			tt.config.FirstStart = true
			checkReplicas(t, tt.config, tt.want)
		})
	}
}

// TestConfirmedPosition checks that a replica that is restored after a crash is not promoted, and that no other replica is refused.
func TestConfirmedPosition(t *testing.T) {
	// rewritten returns state.Apply with a change of each position from a running primary.
	rewritten := func(change func(*state.ReplicaSet)) applyFunc {
		return func(s state.State, index uint64, e state.Entry) (state.State, state.Result) {
			if cmd, ok := e.Cmd.(state.ReplicaSet); ok && cmd.Stop.Known() && cmd.Version != 0 {
				change(&cmd)
				e.Cmd = cmd
			}
			return state.Apply(s, index, e)
		}
	}
	for name, tt := range map[string]struct {
		apply applyFunc
		want  replica.Violation
	}{
		"all rules":                {nil, replica.None},
		"the position is not kept": {rewritten(func(cmd *state.ReplicaSet) { cmd.Stop.Offset = -1 }), replica.LostWrite},
		"the version is ignored":   {rewritten(func(cmd *state.ReplicaSet) { cmd.Version = 0 }), replica.NeedlessRefusal},
	} {
		t.Run(name, func(t *testing.T) {
			checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, Restores: true, Confirms: true, Apply: tt.apply}, tt.want)
		})
	}
}

// TestCanceledCommits checks that each rule for a commit whose wait is canceled is needed.
func TestCanceledCommits(t *testing.T) {
	for _, without := range []replica.Rule{replica.HoldCanceled, replica.EndUnconfirmed} {
		checkReplicas(t, replica.Config{Nodes: 2, Writes: 1, Without: without}, replica.LostWrite)
	}
}
