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

// FirewallFacts describes how the packet filter treats picket's port.
//
// Deprecated: The rules are no longer interpreted. Use Facts.Inbound instead.
type FirewallFacts struct {
	Why  string // the reason why the rules could not be read
	Tool string // "nft" or "iptables-save"
	// the rules that drop or reject the port
	Drops []string
	// Policy lists the input and output chains that drop packets by default when no rule accepts the port.
	Policy []string
}
