package cli

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Alerts returns alerts that include an escape sequence that would clear a terminal, and a text with a line
// break. A healthy cluster has no alerts.
func (b *fakeBackend) Alerts(context.Context) (control.Alerts, error) {
	if b.state == control.StateOK {
		return control.Alerts{}, nil
	}
	return control.Alerts{
		Targets: []control.AlertTarget{{Target: "mail:ann@example.org", Severity: "warning", State: "sent", At: testTime(0)},
			{Target: "webhook:https://example.org/hook", Severity: "critical", Groups: []string{"web"}, State: "given-up", Text: "it answers\n500"},
			{Target: "rcd:/etc/ha.d/rc.d", Severity: "warning"}},
		Messages: []control.AlertMessage{{
			Number:     4201,
			Thread:     4180,
			Time:       testTime(0),
			Well:       true,
			More:       2,
			Items:      []control.AlertItem{{Kind: "over", Code: "NODE_FENCED", Text: "node2 \x1b[2Jwas fenced"}},
			Deliveries: []control.AlertDelivery{{Target: "mail:ann@example.org", State: "sent"}},
		}},
	}, nil
}
