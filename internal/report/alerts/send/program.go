package send

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
	"github.com/picket-ha/picket/resources/process"
)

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
