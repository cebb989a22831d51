package model

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/replica"
	"github.com/picket-ha/picket/integration/tier"
)

func checkReplicas(t *testing.T, c replica.Config, want replica.Violation) {
	t.Helper()
	r, err := replica.Check(c)
	if err != nil {
		t.Fatal(err)
	}
	logSearch(t, r.Stats, r.Schedule)
	if r.Violation != want {
		t.Errorf("got: %v; want: %v", r.Violation, want)
	}
}

// TestEveryScheduleOfReplicaSet checks that the replica model has no violation when all rules are enforced.
func TestEveryScheduleOfReplicaSet(t *testing.T) {
	const dataFaults = replica.LostDisks | replica.Rejoins
	for _, tt := range []struct {
		name   string
		slow   bool
		config replica.Config
	}{
		{"two nodes", false, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, Faults: replica.AllFaults}},
		{"two nodes, async", false, replica.Config{Nodes: 2, Writes: 1, Delayed: 1, Async: true, Faults: dataFaults}},
		{"three nodes", false, replica.Config{Nodes: 3, Writes: 1, Delayed: 1}},
		{"three nodes, promotion by hand", false, replica.Config{Nodes: 3, Faults: replica.StrayPrimary}},
		{"two nodes, two writes", true, replica.Config{Nodes: 2, Writes: 2, Delayed: 1, Faults: replica.AllFaults}},
		{"two nodes, two delayed requests", true, replica.Config{Nodes: 2, Writes: 1, Delayed: 2, Faults: dataFaults}},
		{"two nodes, two writes, async", true, replica.Config{Nodes: 2, Writes: 2, Delayed: 1, Async: true, Faults: replica.AllFaults}},
		{"three nodes, two writes", true, replica.Config{Nodes: 3, Writes: 2, Delayed: 1}},
		{"three nodes, all faults", true, replica.Config{Nodes: 3, Writes: 1, Faults: replica.AllFaults}},
		{"three nodes, lost data", true, replica.Config{Nodes: 3, Writes: 1, Delayed: 1, Faults: dataFaults}},
		{"three nodes, lost data, async", true, replica.Config{Nodes: 3, Writes: 1, Delayed: 1, Async: true, Faults: dataFaults}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.slow {
				tier.SkipUnlessSlow(t, "it visits many states")
			}
			checkReplicas(t, tt.config, replica.None)
		})
	}
}

// mutantConfig returns the smallest model in which a mutant can show the given violation.
func mutantConfig(v replica.Violation, faults replica.Faults) replica.Config {
	return replica.Config{Nodes: 2, Writes: 1, Delayed: 1, Async: v == replica.LossySwitchover, Faults: faults}
}

// A replicaMutant is the model without one rule, and the violation that must follow.
type replicaMutant struct {
	without replica.Rule
	want    replica.Violation
	faults  replica.Faults
}

func (m replicaMutant) run(t *testing.T) {
	c := mutantConfig(m.want, m.faults)
	c.Without = m.without
	checkReplicas(t, c, m.want)
}

// TestReplicaMutants checks that removing any one rule from the replica model causes the expected violation.
func TestReplicaMutants(t *testing.T) {
	for _, m := range []replicaMutant{
		{replica.WaitFromPromotion, replica.LostWrite, 0},
		{replica.ExcludeFirst, replica.LostWrite, 0},
		{replica.ExcludeAlways, replica.LostWrite, 0},
		{replica.WaitBeforeInclude, replica.LostWrite, 0},
		{replica.CatchUpFirst, replica.LostWrite, 0},
		{replica.ResyncBeforeReturn, replica.LostWrite, replica.LostDisks},
		{replica.RefuseLostDisk, replica.LostWrite, replica.LostDisks},
		{replica.ReportLostDisk, replica.LostWrite, replica.LostDisks},
		{replica.CheckOnRestart, replica.LostWrite, replica.LostDisks},
		{replica.AwaitDemotion, replica.TwoPrimaries, replica.StrayPrimary},
		{replica.DemoteBeforeRelease, replica.TwoPrimaries, 0},
		{replica.Handover, replica.LossySwitchover, 0},
		{replica.ReleaseAfterExclude, replica.LossySwitchover, 0},
		{replica.CancelIncludes, replica.LostWrite, 0},
		{replica.CancelIncludes, replica.LossySwitchover, 0},
	} {
		t.Run(string(m.without), m.run)
	}
}

// editReplica returns the model's replica in s, after copying it so that other states are not changed.
func editReplica(s *state.State) *state.Replica {
	s.Replicas = slices.Clone(s.Replicas)
	r := s.Replica(replica.Resource)
	r.Complete, r.Copies = slices.Clone(r.Complete), slices.Clone(r.Copies)
	return r
}

// wrapApply returns state.Apply with a change for commands of type C. The change may edit the state before the
// command, and returns a function that edits the state after it.
func wrapApply[C state.Command](change func(*state.State, C) func(*state.State)) applyFunc {
	return func(s state.State, index uint64, e state.Entry) (state.State, state.Result) {
		cmd, ok := e.Cmd.(C)
		if !ok {
			return state.Apply(s, index, e)
		}
		after := change(&s, cmd)
		next, r := state.Apply(s, index, e)
		after(&next)
		return next, r
	}
}

// withExtraNode hides from a command of type C that a node is the last one in the set.
func withExtraNode[C state.Command](s *state.State, _ C) func(*state.State) {
	r := editReplica(s)
	r.Complete = append(r.Complete, "n9")
	return func(s *state.State) {
		r := editReplica(s)
		r.Complete = slices.DeleteFunc(r.Complete, func(n ids.Node) bool { return n == "n9" })
	}
}

// TestReplicaChecks checks that removing any one of these checks from state.Apply causes the expected
// violation.
func TestReplicaChecks(t *testing.T) {
	for _, tt := range []struct {
		name   string
		want   replica.Violation
		faults replica.Faults
		apply  applyFunc
	}{
		// The node must remain in the in-sync set. Otherwise the owner's own check before the promotion would
		// hide this mutant.
		{"only a node of the set is granted the group", replica.LostWrite, 0,
			bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
				editReplica(s).Complete = []ids.Node{cmd.To.Node}
				return cmd
			})},
		{"no grant while another node reports that it is a primary", replica.TwoPrimaries, replica.StrayPrimary,
			bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
				editReplica(s).Copies = nil
				return cmd
			})},
		{"no grant while the group has an owner", replica.TwoPrimaries, 0,
			bypassCheck(func(s *state.State, cmd state.Grant) state.Command {
				*s.Group(cmd.Group) = state.Group{Name: cmd.Group}
				return cmd
			})},
		{"an Include with an old version is refused", replica.LostWrite, 0,
			bypassCheck(func(s *state.State, cmd state.ReplicaSet) state.Command {
				cmd.Version = s.Replica(cmd.Resource).Version
				return cmd
			})},
		{"an Include of an earlier grant is refused", replica.LostWrite, 0,
			bypassCheck(func(s *state.State, cmd state.ReplicaSet) state.Command {
				g := s.Group(replica.Group)
				cmd.Inc, cmd.Epoch = g.Owner, g.Epoch
				return cmd
			})},
		{"an Exclude changes the version even if the node is not in the set", replica.LostWrite, 0,
			wrapApply(func(s *state.State, cmd state.ReplicaSet) func(*state.State) {
				old := s.Replica(cmd.Resource)
				return func(s *state.State) {
					if !cmd.Complete && !slices.Contains(old.Complete, cmd.Node) {
						editReplica(s).Version = old.Version
					}
				}
			})},
		{"no accept-loss while the group has an owner", replica.LostWrite, 0,
			wrapApply(func(s *state.State, _ state.ReplicaAccept) func(*state.State) {
				groups := s.Groups
				s.Groups = []state.Group{{Name: replica.Group}}
				return func(s *state.State) { s.Groups = groups }
			})},
		{"a node that is removed leaves the set", replica.LostWrite, replica.Rejoins,
			wrapApply(func(s *state.State, _ state.NodeRemove) func(*state.State) {
				replicas := s.Replicas
				return func(s *state.State) { s.Replicas = replicas }
			})},
		{"removing a node changes the version even if the node is not in the set", replica.LostWrite, replica.Rejoins,
			wrapApply(func(s *state.State, cmd state.NodeRemove) func(*state.State) {
				old := s.Replica(replica.Resource)
				return func(s *state.State) {
					if !slices.Contains(old.Complete, cmd.Name) {
						editReplica(s).Version = old.Version
					}
				}
			})},
		{"a grant keeps the reports of unexpected primaries in force", replica.TwoPrimaries, replica.StrayPrimary,
			wrapApply(func(s *state.State, _ state.Grant) func(*state.State) {
				old := s.Replica(replica.Resource)
				return func(s *state.State) { editReplica(s).Copies = old.Copies }
			})},
		{"the last node is not excluded", replica.EmptySet, replica.LostDisks, wrapApply(withExtraNode[state.ReplicaSet])},
		{"the last node stays although it reports a lost disk", replica.EmptySet, replica.LostDisks,
			wrapApply(withExtraNode[state.ReplicaReport])},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := mutantConfig(tt.want, tt.faults)
			c.Apply = tt.apply
			checkReplicas(t, c, tt.want)
		})
	}
}
