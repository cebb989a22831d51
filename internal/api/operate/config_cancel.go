package operate

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine"
)

// ConfigCancel is the kind of operation that rolls an unconfirmed configuration back at once.
const ConfigCancel = "config-cancel"

var configCancel = Verb{Kind: ConfigCancel, Run: runConfigCancel}

// runConfigCancel restores the last confirmed configuration in the same way as a manual rollback. The rollback of
// a first configuration has no text to apply, and no groups for which the nodes would have to be examined.
func runConfigCancel(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	p := s.Confirmation
	if p == nil {
		return control.Answer{Text: nothingUnconfirmedText, Revision: s.Revision}, nil
	}
	if op.Target, op.Revision = p.PreviousRevision, p.Revision; p.Previous.Source != "" {
		return runRollback(ctx, r, op)
	}
	a := control.Answer{Changed: true, Revision: s.Revision, Changes: s.DescribeChanges(&p.Previous)}
	set := state.ConfigSet{Base: p.Revision, Config: p.Previous, Operator: state.RollbackOperatorLabel(op.Operator, op.Target), Summary: a.Changes}
	if err := r.forecastApply(ctx, s, set, examine.Examination{}, op.Force, &a); err != nil {
		return a, err
	}
	if op.DryRun {
		a.Text = "the rollback is possible; nothing was changed"
		return a, nil
	}
	i, err := r.ProposeOnce(ctx, op.ID, set)
	a.Index, a.Revision, a.Text = i, i, fmt.Sprintf("applied: revision %d is active", i)
	return a, err
}
