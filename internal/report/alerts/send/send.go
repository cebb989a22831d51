// Package send delivers one alert to one target, by mail, webhook or alert program. Every attempt has a time
// limit, and a failed attempt reports whether the alert may have arrived nevertheless.
package send

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/resources/process"
)

// sendTimeout bounds one attempt to send a mail or call a webhook.
const sendTimeout = 20 * time.Second

// Sender sends alerts from this machine.
type Sender struct {
	// Host is the machine's name, which is used in the sender address of mail. Canonical looks up its fully
	// qualified name, as hostname -f does, and may be nil.
	Host      string
	Canonical func(ctx context.Context, host string) (string, error)
	// Page is the URL of this node's web UI, or "" if the node does not serve it.
	Page string
	// Run runs a program in the same way as a resource agent.
	Run func(context.Context, process.Job) (process.Outcome, error)
	// Transport performs the requests to webhooks. If it is nil, each request uses a new network connection.
	Transport http.RoundTripper
	// Now returns the wall clock time.
	Now func() time.Time
}

// Failure is the error of a failed delivery attempt.
type Failure struct {
	// Why is the error message.
	Why string
	// Maybe is set if the alert may have arrived nevertheless, for example because there was no response or a
	// program did not exit.
	Maybe bool
	// Unavailable is set for HTTP status 503, after which the alert is unlikely to have arrived.
	Unavailable bool
	// Refused is set if the receiver rejected this particular alert, and so may still accept the next one.
	Refused bool
	// Wait is the delay that the receiver has requested before the next attempt, or 0 if it has requested none.
	Wait time.Duration

	remedy string // appended to Why after the receiver's response has been shortened
}

// Error returns f.Why.
func (f *Failure) Error() string { return f.Why }

// Send makes one attempt to deliver a notification to a target. Any error is a *Failure whose message is a
// single line without secrets.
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

// redactSecrets replaces each of the secrets in text with asterisks.
func redactSecrets(secrets []string, text string) string {
	var known redact.Set
	for _, x := range secrets {
		known.Add("", x)
	}
	return redact.Replace(text, known.Find(text), "***")
}

// shortenError reduces an error text of external origin to one line of limited length.
func shortenError(s string) string { return display.ShortLine(s, 300) }
