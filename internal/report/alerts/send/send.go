// Package send delivers one alert to one target, by mail, webhook or alert program. Every attempt has a time
// limit, and a failed attempt reports whether the alert may have arrived nevertheless.
package send

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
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

// sendToProgram runs an alert agent once for each event that Pacemaker would report to it. Texts are passed
// only in environment variables, so no shell interprets them on the way.
func (s *Sender) sendToProgram(ctx context.Context, p *state.AlertProgram, l compose.Notification, link string) error {
	if err := process.CheckProgram(p.Path, []string{filepath.Dir(p.Path)}); err != nil {
		return &Failure{Why: shortenError(err.Error())}
	}
	env := append(process.Environment(l.By, 0), "PICKET_alert_link="+link)
	var secrets []string
	for _, x := range p.Params {
		if x.File != "" {
			secret, err := secretfile.ReadLine(x.File)
			if err != nil {
				return &Failure{Why: shortenError(err.Error())}
			}
			secrets, x.Value = append(secrets, secret), secret
		}
		env = append(env, x.Name+"="+x.Value)
	}
	recipient := p.Recipient
	if p.RecipientInFile {
		var err error
		if recipient, err = secretfile.ReadLine(p.Recipient); err != nil {
			return &Failure{Why: shortenError(err.Error())}
		}
		secrets = append(secrets, recipient)
		if u, err := url.Parse(recipient); err == nil && u.Host != "" {
			secrets = append(secrets, redact.URLSecretParts(u)...)
		}
	}
	found, _ := redact.InArguments(recipient)
	for _, x := range found {
		secrets = append(secrets, x.Text)
	}
	for n, alertEnv := range l.AgentEnvironments(recipient, s.Now()) {
		err := s.runAgent(ctx, p, append(env[:len(env):len(env)], alertEnv...), secrets)
		var f *Failure
		if errors.As(err, &f) {
			f.Maybe = f.Maybe || n > 0 // A retry will repeat the runs that have already succeeded.
			return f
		}
	}
	return nil
}

// runAgent runs an alert agent once. Every error is a *Failure.
func (s *Sender) runAgent(ctx context.Context, p *state.AlertProgram, env, secrets []string) error {
	ctx, cancel := context.WithTimeout(ctx, process.AddTerminationReserve(p.Timeout))
	defer cancel()
	out, err := s.Run(ctx, process.Job{
		Resource: ids.Resource("alert:" + p.Path + " " + p.Recipient),
		Action:   "alert",
		Path:     p.Path,
		Env:      env,
		Hide:     secrets,
		Keep:     2048,
	})
	if err != nil {
		return &Failure{Why: shortenError(err.Error()), Maybe: true}
	}
	if out.Code == 0 {
		return nil
	}
	output := strings.TrimSpace(redact.MaskParams(out.Stderr+"\n"+out.Stdout, p.Params))
	if i := strings.LastIndexByte(output, '\n'); i >= 0 {
		output = output[i+1:]
	}
	return &Failure{Why: shortenError(fmt.Sprintf("the program exited with code %d: %s", out.Code, output)), Maybe: true}
}
