// Package send brings one alert to one target: by mail, to a webhook, through a program. Each try is bounded in time,
// and says whether the alert may have arrived all the same.
package send

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/redact"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

// sendTimeout bounds one try by mail or webhook.
const sendTimeout = 20 * time.Second

// Sender is what this machine sends with.
type Sender struct {
	// Host is the machine's name, for the sender of a mail. Canonical looks up its full name, as hostname -f does; it
	// may be nil.
	Host      string
	Canonical func(ctx context.Context, host string) (string, error)
	// Page is the address at which this node serves the page, "" where it does not.
	Page string
	// Run runs a program, as those of resources are run.
	Run func(context.Context, process.Job) (process.Outcome, error)
	// Transport takes requests to webhooks; nil: the network.
	Transport http.RoundTripper
	// Now is the wall clock.
	Now func() time.Time
}

// Failure is why an alert did not arrive.
type Failure struct {
	Why string
	// Maybe says that it may have arrived: there was no answer, or a program did not end.
	Maybe bool
	// Refused says that the receiver has said no to this very alert: it may take the next one.
	Refused bool
	// Wait is how long the receiver wants to be left alone; 0 where it does not say.
	Wait time.Duration

	remedy string // ends Why, however long the receiver's words are
}

// Error is the reason.
func (f *Failure) Error() string { return f.Why }

// Send brings a letter to a target. Its errors are a *Failure of one line, without secrets.
func (s *Sender) Send(ctx context.Context, t *state.AlertTarget, l compose.Notification) error {
	var err error
	var secrets []string
	link := cmp.Or(t.Link, s.Page)
	switch {
	case t.Mail != nil:
		secrets, err = s.sendMail(ctx, t.Mail, l, link)
	case t.Webhook != nil:
		secrets, err = s.sendWebhook(ctx, t.Webhook, l, link)
	case t.Program != nil:
		return s.sendToProgram(ctx, t.Program, l, link)
	}
	if err == nil {
		return nil
	}
	var f *Failure
	if !errors.As(err, &f) {
		f = &Failure{Why: err.Error()}
	}
	f.Why = shortenError(redactSecrets(secrets, f.Why))
	if f.remedy != "" {
		f.Why += "; " + f.remedy
	}
	return f
}

// redactSecrets is what others said, without the secrets.
func redactSecrets(secrets []string, text string) string {
	var known redact.Set
	for _, x := range secrets {
		known.Add("", x)
	}
	return redact.Replace(text, known.Find(text), "***")
}

// shortenError is one line of what others said.
func shortenError(s string) string {
	const maxLen = 300
	if s = compose.OneLine(s); len(s) > maxLen {
		s = strings.ToValidUTF8(s[:maxLen], "") + "..."
	}
	return s
}
