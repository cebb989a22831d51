package model

import (
	"testing"

	"github.com/picket-ha/picket/integration/model/witness"
	"github.com/picket-ha/picket/integration/tier"
)

// TestEveryScheduleOfWitnessVote checks that the witness model has no violation when all rules are enforced.
func TestEveryScheduleOfWitnessVote(t *testing.T) {
	for _, tt := range []struct {
		name   string
		slow   bool
		config witness.Config
	}{
		{"no overrule", false, witness.Config{Entries: 3, Terms: 3, Votes: 3}},
		{"one overrule", false, witness.Config{Entries: 3, Terms: 2, Votes: 2, Overrules: 1}},
		{"two overrules", false, witness.Config{Entries: 3, Terms: 2, Votes: 3, Overrules: 2, Depth: 11}},
		{"no overrule, long logs", true, witness.Config{Entries: 5, Terms: 4, Votes: 4}},
		{"one overrule, long logs", true, witness.Config{Entries: 4, Terms: 2, Votes: 3, Overrules: 1}},
		{"two overrules, any depth", true, witness.Config{Entries: 3, Terms: 2, Votes: 3, Overrules: 2}},
		{"three overrules", true, witness.Config{Entries: 3, Terms: 1, Votes: 2, Overrules: 3}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.slow {
				tier.SkipUnlessSlow(t, "it visits many states")
			}
			r := witness.Check(tt.config)
			logSearch(t, r.Stats, r.Schedule)
			if r.Violated != 0 {
				t.Error(r.Violated)
			}
		})
	}
}

// A witnessMutant is the model without one rule, and the property that must then fail.
type witnessMutant struct {
	without   witness.Rule
	violates  witness.Property
	overrules int
}

func (m witnessMutant) run(t *testing.T) {
	r := witness.Check(witness.Config{
		Entries: 3, Terms: 3, Votes: 3, Overrules: m.overrules, Depth: 13, Without: m.without, Check: m.violates,
	})
	logSearch(t, r.Stats, r.Schedule)
	if r.Violated != m.violates {
		t.Errorf("got %v; want: %v", r.Violated, m.violates)
	}
}

// TestWitnessMutants checks that removing any one rule from the witness model violates the expected property.
func TestWitnessMutants(t *testing.T) {
	for _, m := range []witnessMutant{
		{witness.FirstClaimWins, witness.Agreement, 0},
		{witness.OfferRequired, witness.Agreement, 0},
		{witness.OfferReadLast, witness.Agreement, 0},
		{witness.OfferOnce, witness.Agreement, 0},
		{witness.UniqueEpochs, witness.Agreement, 0},
		{witness.LatestVoteOnly, witness.Agreement, 0},
		{witness.HolderReplaces, witness.Agreement, 0},
		{witness.OneChangeAtATime, witness.Agreement, 0},
		{witness.AssignedToOneNode, witness.Agreement, 0},
		{witness.AssignedAfterAnnouncement, witness.LeaderCompleteness, 1},
		{witness.OverruleJumps, witness.LogMatching, 1},
		{witness.SeparateTerms, witness.LogMatching, 2},
		{witness.HolderRefusesVote, witness.Durability, 2},
		{witness.RenewWithPeer, witness.Durability, 2},
		{witness.TruthfulOverrule, witness.Agreement, 1},
		{witness.GuardOldOffer, witness.LeaderCompleteness, 1},
		{witness.GuardNewerLog, witness.Durability, 2},
		{witness.OverruledAssignmentUnused, witness.Agreement, 1},
	} {
		t.Run(string(m.without), m.run)
	}
}
