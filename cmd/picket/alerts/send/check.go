package send

import (
	"context"
	"sync"

	"github.com/picket-ha/picket/consensus/state"
)

// CheckTargets says what may keep alerts of this machine from arriving, by target. It sends nothing.
func (s *Sender) CheckTargets(ctx context.Context, targets []state.AlertTarget) map[string]string {
	out := map[string]string{}
	name := sync.OnceValue(func() string { return s.lookupFQDN(ctx) })
	for _, t := range targets {
		switch {
		case t.Mail != nil && needsFQDN(t.Mail) && name() == "":
			out[t.ID] = noFQDNWarning
		case t.Webhook != nil:
			if warning := checkWebhook(t.Webhook); warning != "" {
				out[t.ID] = warning
			}
		}
	}
	return out
}

func checkWebhook(w *state.AlertWebhook) string {
	r, err := loadReceiver(w)
	switch {
	case err != nil:
		return shortenError(err.Error())
	case r.sendsSecretInPlaintext(): // it is refused at apply, and sent where it is in force: nobody would hear of an outage otherwise
		return state.PlaintextHeaderWarning
	case w.URLFile != "": // an address in the cluster file is judged there
		return r.formatMismatchHint()
	}
	return ""
}
