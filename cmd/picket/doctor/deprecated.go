package doctor

import (
	"context"
	"io"
)

// Support is the former name of [WriteSupportBundle].
//
// Deprecated: Use [WriteSupportBundle] instead.
func Support(ctx context.Context, o Options, w io.Writer) (Redaction, error) {
	return WriteSupportBundle(ctx, o, w)
}

// Judge is the former name of [EvaluateFacts].
//
// Deprecated: Use [EvaluateFacts] instead.
func Judge(f Facts) []Finding { return EvaluateFacts(f) }

// Probe is the former name of [GatherFacts].
//
// Deprecated: Use [GatherFacts] instead.
func Probe(ctx context.Context, o Options) Facts { return GatherFacts(ctx, o) }

// Examine is the former name of [RunChecks].
//
// Deprecated: Use [RunChecks] instead.
func Examine(ctx context.Context, o Options) Report { return RunChecks(ctx, o) }
