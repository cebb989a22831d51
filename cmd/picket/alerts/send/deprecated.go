package send

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
)

// Examine is the former name of [Sender.CheckTargets].
//
// Deprecated: Use [Sender.CheckTargets] instead.
func (s *Sender) Examine(ctx context.Context, targets []state.AlertTarget) map[string]string {
	return s.CheckTargets(ctx, targets)
}
