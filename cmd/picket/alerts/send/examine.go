package send

import (
	"context"
	"sync"

	"github.com/picket-ha/picket/consensus/state"
)

// Examine says what may keep alerts of this machine from arriving, by target. It sends nothing.
func (s *Sender) Examine(ctx context.Context, targets []state.AlertTarget) map[string]string {
	out := map[string]string{}
	name := sync.OnceValue(func() string { return s.fullName(ctx) })
	for _, t := range targets {
		switch {
		case t.Mail != nil && needsFullName(t.Mail) && name() == "":
			out[t.ID] = noFullName
		case t.Webhook != nil:
			if doubt := examineWebhook(t.Webhook); doubt != "" {
				out[t.ID] = doubt
			}
		}
	}
	return out
}

func examineWebhook(w *state.AlertWebhook) string {
	r, err := open(w)
	switch {
	case err != nil:
		return shorten(err.Error())
	case r.inClear(): // it is refused at apply, and sent where it is in force: nobody would hear of an outage otherwise
		return state.PlaintextHeaderWarning
	case w.URLFile != "": // an address in the cluster file is judged there
		return r.otherFormat()
	}
	return ""
}
