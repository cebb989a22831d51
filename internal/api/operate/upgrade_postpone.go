package operate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

const defaultPostponement = 30 * 24 * time.Hour

var upgradePostpone = Verb{
	Kind:      "upgrade-postpone",
	MayExpire: true,
	Line: &Line{
		Parent: "upgrade",
		Use:    "postpone",
		Short:  "Keep a downgrade possible for longer than a week",
		Long: `picket finalizes an upgrade a week after the last node has been upgraded. This command postpones
that, and with it the safety rules of the new version. This node records the request, which
therefore ends if the node is removed or reinstalled.`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.DurationVar(&op.For, "for", 0, "postpone the finalization for this `TIME` from now (default: 720h)")
			return nil
		},
	},
	RunHere: func(_ context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		if s := r.State(); s.FormatEnabled(state.Format) {
			return control.Answer{Text: fmt.Sprintf(nothingToFinalize+formatNote, state.Format)}, nil
		}
		until, err := r.PostponeFinalization(cmp.Or(op.For, defaultPostponement))
		if err != nil {
			return control.Answer{}, err
		}
		r.Log.Info("finalization of the upgrade postponed", "until", until, "operator", op.Operator)
		return control.Answer{Changed: true, Text: "picket will not finalize the upgrade before " + until.Format(time.RFC3339)}, nil
	},
}
