package operate

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status"
)

var configRollback = Verb{
	Kind: Rollback,
	Check: func(op control.Operation) *control.Error {
		if op.Target == 0 {
			return control.Usage("operation %s requires a target revision", op.Kind)
		}
		return nil
	},
	Run: runRollback,
}

// runRollback applies a stored revision of the cluster configuration like any other file. It is validated
// against the current cluster and becomes a new revision.
func runRollback(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	old, err := status.StoredRevision(s, op.Target)
	// A rollback to the oldest stored revision drops that revision from the history.
	if active, _ := s.FindRevision(s.Revision); err != nil && strings.HasSuffix(active.Operator, state.RollbackOperatorLabel("", op.Target)) {
		old, err = active, nil
	}
	if err != nil {
		return control.Answer{}, err
	}
	if old.Source == "" {
		return control.Answer{}, control.Refused(string(reason.RefusedConfig),
			fmt.Sprintf("the text of revision %d is no longer stored", op.Target), "apply your own copy of the file: picket apply FILE")
	}
	op.File, op.Text = fmt.Sprintf("revision %d", op.Target), old.Source
	op.Operator = state.RollbackOperatorLabel(op.Operator, op.Target)
	return runApply(ctx, r, op)
}
