package send

import (
	"context"
	"sync"

	"github.com/picket-ha/picket/consensus/state"
)

// CheckTargets returns, by target ID, the problems that may keep this machine's alerts from arriving. It sends
// no alerts.
func (s *Sender) CheckTargets(ctx context.Context, targets []state.AlertTarget) map[string]string {
	out := map[string]string{}
	name := sync.OnceValue(func() string { return s.lookupFQDN(ctx) })
	for _, t := range targets {
		switch {
		case t.Mail != nil && needsFQDN(t.Mail) && name() == "":
			out[t.ID] = noFQDNWarning
		case t.Webhook != nil:
			if warning := findWebhookProblem(t.Webhook); warning != "" {
				out[t.ID] = warning
			}
		}
	}
	return out
}

func findWebhookProblem(w *state.AlertWebhook) string {
	r, err := loadWebhookReceiver(w)
	switch {
	case err != nil:
		return shortenError(err.Error())
	case r.sendsSecretInPlaintext():
		// Apply refuses this, but an already active target still gets its alerts, or nobody would learn of an
		// outage.
		return state.PlaintextHeaderWarning
	case w.URLFile != "": // A URL in the cluster configuration is validated with that configuration.
		return r.formatMismatchHint()
	}
	return ""
}
