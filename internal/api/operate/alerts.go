package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

var alertsTest = Verb{
	Kind: "alerts-test",
	Line: &Line{
		Parent: "alerts",
		Use:    "test",
		Short:  "Send a test alert to every alert target",
		Long: `Makes every node send a test alert to every target under 'alerts:', because any node may
have to send a real alert, and reports each result. A Heartbeat status script is checked
but not run.`,
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, _ control.Operation) (control.Answer, error) {
		if err := r.refuseInShadow("a test of alerts"); err != nil {
			return control.Answer{}, err
		}
		return r.TestAlerts(ctx)
	},
}
