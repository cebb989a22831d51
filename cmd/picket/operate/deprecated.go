package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// Examined is the former name of [Examination].
//
// Deprecated: Use [Examination] instead.
type Examined = Examination

// File is the former name of [Examiner.ExamineConfig].
//
// Deprecated: Use [Examiner.ExamineConfig] instead.
func (r *Examiner) File(ctx context.Context, c *config.Cluster, s state.State, op control.Operation, a *control.Answer) (Examination, error) {
	return r.ExamineConfig(ctx, c, s, op, a)
}

// Follow is the former name of [Examiner.Run].
//
// Deprecated: Use [Examiner.Run] instead.
func (r *Examiner) Follow(ctx context.Context) error { return r.Run(ctx) }

// Again is the former name of [Examiner.FindStartBlockers].
//
// Deprecated: Use [Examiner.FindStartBlockers] instead.
func (r *Examiner) Again(ctx context.Context) []plan.StartBlocker { return r.FindStartBlockers(ctx) }

// Twins is the former name of [Examiner.FindIdentityConflicts].
//
// Deprecated: Use [Examiner.FindIdentityConflicts] instead.
func (r *Examiner) Twins(ctx context.Context, s state.State) []string {
	return r.FindIdentityConflicts(ctx, s)
}

// OfOlder is the former name of [ExplainUnknownOperation].
//
// Deprecated: Use [ExplainUnknownOperation] instead.
func OfOlder(err error, op control.Operation, daemon string) error {
	return ExplainUnknownOperation(err, op, daemon)
}

// Witness is the former name of [ParseWitness].
//
// Deprecated: Use [ParseWitness] instead.
func Witness(text string, shadow bool) (string, string, error) { return ParseWitness(text, shadow) }

// HandOver is the former name of [HandOverLeadership].
//
// Deprecated: Use [HandOverLeadership] instead.
func HandOver(ctx context.Context, c cluster.Cluster, stepDown func(context.Context) error) error {
	return HandOverLeadership(ctx, c, stepDown)
}
