package send

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/smtptest"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/resources/process"
)

const canary = "canary-Pa55"

// hostileText is text that an agent might print, with attempts at header, shell, terminal and SMTP injection.
const hostileText = "it failed\r\nBcc: eve@example.org\r\n\r\n<b>$(touch /tmp/x)</b> `id` \x1b[2J\u202e\n.\nMAIL FROM:<eve>"

// hostileNotification returns a notification that has hostileText in every field.
func hostileNotification(t *testing.T) compose.Notification {
	t.Helper()
	return notificationWithText(hostileText)
}

// notificationWithText returns a notification that has the given text in every field.
func notificationWithText(text string) compose.Notification {
	item := state.AlertItem{
		Kind:     state.AlertProblem,
		Code:     reason.Code(text),
		Severity: reason.Critical,
		Text:     text,
		Action:   text,
		Subject:  text,
		Node:     ids.Node(text),
		Groups:   []ids.Group{ids.Group(text)},
	}
	s := state.State{Config: state.Config{Cluster: "prod"}}
	m := state.AlertMessage{ID: 12, At: 1700000000000, Thread: 7, Items: []state.AlertItem{item}}
	return compose.NewNotification(&s, &m, &state.AlertTarget{ID: "x"}, "node2", "u1")
}

func newSender(t *testing.T) *Sender {
	t.Helper()
	return &Sender{
		Host: "node2.example.org",
		Now:  func() time.Time { return time.Unix(1700000000, 123456000) },
		Run: func(ctx context.Context, j process.Job) (process.Outcome, error) {
			h, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: "alerts-" + t.Name(), NoCgroup: true})
			if err != nil {
				return process.Outcome{}, err
			}
			return h.Run(ctx, j)
		},
	}
}

func startSMTPServer(t *testing.T, s *smtptest.Server) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { s.Serve(ln); close(done) }()
	t.Cleanup(func() { ln.Close(); <-done })
	return ln.Addr().String()
}

func writeSecret(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestMail checks that one mail is sent with the headers that mail clients rely on, and that hostile text
// cannot inject a header, a second mail or a line.
func TestMail(t *testing.T) {
	var s smtptest.Server
	at := startSMTPServer(t, &s)
	target := &state.AlertTarget{Mail: &state.AlertMail{To: "ann@example.org", Server: at, TLS: state.MailTLSNone, User: "picket", PasswordFile: writeSecret(t, canary)}}
	l := hostileNotification(t)
	l.Again = true
	if err := newSender(t).Send(t.Context(), target, l); err != nil {
		t.Fatal(err)
	}
	list := s.Messages()
	if len(list) != 1 {
		t.Fatalf("%d mails", len(list))
	}
	got := list[0]
	for name, want := range map[string]string{"Message-ID": "<picket-u1-12@prod.picket>", "In-Reply-To": "<picket-u1-7@prod.picket>",
		"Auto-Submitted": "auto-generated", "From": `"picket prod" <picket@node2.example.org>`, "To": "<ann@example.org>", "Bcc": ""} {
		if h := got.Header(name); h != want {
			t.Errorf("%s: %q, want %q", name, h, want)
		}
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(got.Header("Subject"))
	if err != nil || !strings.HasPrefix(subject, "prod: it failed Bcc: eve@example.org") || len(subject) > 130 {
		t.Errorf("subject %q, %v", subject, err)
	}
	_, body, _ := strings.Cut(got.Data, "\n\n")
	text, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(body)))
	if err != nil || !strings.HasPrefix(string(text), "This message may be a duplicate") || strings.ContainsAny(string(text), "\x1b\u202e") ||
		strings.Count(string(text), "\nBcc:") != 0 || !strings.Contains(string(text), "<b>$(touch /tmp/x)</b>") {
		t.Errorf("%v\n%s", err, text)
	}
	if got.User != "picket" || got.Password != canary || strings.Contains(got.Data, canary) {
		t.Errorf("logged in as %q with %q", got.User, got.Password)
	}
}

// TestMailFails checks that a mail that the server refuses counts as not delivered, and one that it does not
// acknowledge as possibly delivered.
func TestMailFails(t *testing.T) {
	var s smtptest.Server
	at := startSMTPServer(t, &s)
	target := &state.AlertTarget{Mail: &state.AlertMail{To: "ann@example.org", Server: at, TLS: state.MailTLSNone, User: "picket", PasswordFile: writeSecret(t, canary)}}
	try := func(maybe bool, want string) {
		t.Helper()
		var f *Failure
		err := newSender(t).Send(t.Context(), target, hostileNotification(t))
		if !errors.As(err, &f) || f.Maybe != maybe || !strings.Contains(f.Why, want) || strings.Contains(f.Why, canary) || strings.ContainsAny(f.Why, "\r\n") {
			t.Errorf("got error %v, want a failure containing %q with Maybe = %t", err, want, maybe)
		}
	}
	s.RejectRecipients("550 no such user " + canary)
	try(false, `550 "no such user ***"`)
	s.RejectRecipients("")
	s.DropAcks(true)
	try(true, at)
	s.DropAcks(false)
	target.Mail.TLS = state.MailTLSRequired
	try(false, "STARTTLS")
	target.Mail.PasswordFile = "/nowhere"
	try(false, "/nowhere")
}

// TestWebhook checks the documented fields and the secret header, and that no error reveals a secret.
func TestWebhook(t *testing.T) {
	code, got, header := 200, []byte(nil), http.Header{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, _ = io.ReadAll(r.Body)
		header = r.Header
		w.Header().Set("Location", "http://127.0.0.1:1/elsewhere")
		w.WriteHeader(code)
	}))
	defer srv.Close()
	target := &state.AlertTarget{Webhook: &state.AlertWebhook{URLFile: writeSecret(t, srv.URL+"/"+canary), HeaderFile: writeSecret(t, "Authorization: Bearer "+canary)}}
	if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); err != nil {
		t.Fatal(err)
	}
	var h Hook
	if err := json.Unmarshal(got, &h); err != nil || h.ID != "picket-u1-12" || h.Thread != "picket-u1-7" || h.Severity != "critical" || len(h.Items) != 1 ||
		strings.ContainsAny(h.Items[0].Text+h.Items[0].Groups[0]+h.Title, "\r\n\x1b") || strings.Contains(string(got), "<b>") {
		t.Errorf("%v: %s", err, got)
	}
	if header.Get("Authorization") != "Bearer "+canary || header.Get("Idempotency-Key") != h.ID {
		t.Errorf("%v", header)
	}
	for _, c := range []struct {
		code  int
		maybe bool
		want  string
	}{{302, false, "does not follow redirects"}, {403, false, "403"}, {500, true, "500"}} {
		code = c.code
		var f *Failure
		if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); !errors.As(err, &f) || f.Maybe != c.maybe || !strings.Contains(f.Why, c.want) {
			t.Errorf("%d: %v", c.code, err)
		}
	}
	srv.Close()
	var f *Failure
	if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); !errors.As(err, &f) || f.Maybe || strings.Contains(f.Why, canary) {
		t.Errorf("Send to a closed port: got error %v, want a definite failure without the secret", err)
	}
}

func programTarget(t *testing.T, text string) *state.AlertTarget {
	t.Helper()
	path := filepath.Join(t.TempDir(), "agent")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755); err != nil {
		t.Fatal(err)
	}
	return &state.AlertTarget{Program: &state.AlertProgram{
		Path:      path,
		Recipient: filepath.Join(t.TempDir(), "out"),
		Timeout:   time.Minute,
		Params:    []state.Param{{Name: "community", File: writeSecret(t, canary)}},
	}}
}

// TestProgram checks that texts reach a program as single lines in its environment, and that no shell executes
// them.
func TestProgram(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "x")
	target := programTarget(t, `echo "$CRM_alert_kind $CRM_alert_desc $community" >"$CRM_alert_recipient"; env >"$CRM_alert_recipient.env"`)
	if err := newSender(t).Send(t.Context(), target, notificationWithText(strings.ReplaceAll(hostileText, "/tmp/x", marker))); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(target.Program.Recipient)
	if lines := strings.Split(string(b), "\n"); err != nil || len(lines) != 2 ||
		!strings.HasPrefix(lines[0], "resource it failed Bcc: eve@example.org <b>$(touch "+marker+")</b> `id`") || !strings.HasSuffix(lines[0], canary) {
		t.Errorf("%v: %q", err, b)
	}
	if b, err = os.ReadFile(target.Program.Recipient + ".env"); err != nil || regexp.MustCompile(`(?m)^(Bcc|MAIL)`).Match(b) {
		t.Errorf("the alert text injected a line into the environment: error %v, environment %q", err, b)
	}
	if _, err := os.Stat(marker); err == nil {
		t.Error("a shell command in the alert text was executed")
	}
	target = programTarget(t, `echo "no route for $community" >&2; exit 3`)
	if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); err == nil || !strings.Contains(err.Error(), "with code 3: no route for") || strings.Contains(err.Error(), canary) {
		t.Errorf("%v", err)
	}
	target = programTarget(t, "sleep 3600 & wait")
	target.Program.Timeout = 200 * time.Millisecond // The result is the same if the program has not even started by then.
	var f *Failure
	if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); !errors.As(err, &f) || !f.Maybe {
		t.Errorf("Send with a hanging program: got error %v, want a failure with Maybe set", err)
	}
}

// TestProgramGetsItsWholeTimeout checks that the time that the supervisor reserves for terminating a program is not
// deducted from the configured timeout.
func TestProgramGetsItsWholeTimeout(t *testing.T) {
	target := programTarget(t, "")
	synctest.Test(t, func(t *testing.T) {
		var allowed time.Duration
		s := newSender(t)
		s.Run = func(ctx context.Context, _ process.Job) (process.Outcome, error) {
			end, _ := ctx.Deadline()
			allowed = time.Until(end)
			return process.Outcome{}, nil
		}
		want := process.AddTerminationReserve(target.Program.Timeout)
		if err := s.Send(t.Context(), target, hostileNotification(t)); err != nil || allowed != want {
			t.Errorf("the supervisor was allowed %v, want %v (error: %v)", allowed, want, err)
		}
	})
}

// TestWebhookHandshakeEndsWithAttempt checks that a server that never answers the TLS handshake is not left with one
// open connection for each attempt.
func TestWebhookHandshakeEndsWithAttempt(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	closed := make(chan struct{})
	go func() {
		defer cancel()
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			_, _ = c.Read(make([]byte, 1))
			cancel()
			_, _ = io.Copy(io.Discard, c)
			close(closed)
		}
	}()
	target := &state.AlertTarget{Webhook: &state.AlertWebhook{URL: "https://" + l.Addr().String()}}
	if err := newSender(t).Send(ctx, target, hostileNotification(t)); err == nil {
		t.Error("Send succeeded without a response")
	}
	select {
	case <-closed:
	case <-wait.Context(t, time.Minute).Done():
		t.Error("the connection is still open")
	}
}
