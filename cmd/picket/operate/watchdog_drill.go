package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// watchdogDrill implements "picket fence test --watchdog". It lets a node's watchdog reset the machine, to
// measure whether and when it does.
var watchdogDrill = Verb{
	Kind:   "watchdog-drill",
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		if op.Confirm != op.Node {
			return control.Usage("a watchdog test resets the machine, so it requires the node's name a second time: add --confirm %s", control.Truncate(op.Node, 80))
		}
		return nil
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.Drill(ctx, op)
	},
}
