package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
)

// WatchdogDrill is the kind of operation that tests a watchdog. Its command line is in package cli.
const WatchdogDrill = "watchdog-drill"

// watchdogDrill implements "picket fence drill --watchdog". It lets a node's watchdog reset the machine, to
// measure whether and when it does.
var watchdogDrill = Verb{
	Kind:   WatchdogDrill,
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		if op.Confirm != op.Node {
			return control.Usage("a watchdog test resets the machine, so it requires the node's name a second time: add --confirm %s", display.Truncate(op.Node, 80))
		}
		return nil
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.Drill(ctx, op)
	},
}
