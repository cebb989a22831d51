package send

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
)

// sendMail sends a notification to a single recipient, so that one wrong address cannot block delivery to the
// others. It returns the secrets that must be redacted from err.
func (s *Sender) sendMail(ctx context.Context, m *state.AlertMail, l compose.Notification, link string) (secrets []string, err error) {
	host, port, err := net.SplitHostPort(m.Server)
	if err != nil {
		return nil, err
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	opts := []mail.Option{mail.WithPort(number), mail.WithTimeout(sendTimeout)}
	switch m.TLS {
	case state.MailTLSOpportunistic:
		// Opportunistic TLS also accepts plaintext, so rejecting an unverified certificate would gain nothing.
		opts = append(opts, mail.WithTLSPolicy(mail.TLSOpportunistic),
			mail.WithTLSConfig(&tls.Config{ServerName: host, InsecureSkipVerify: true}))
	case state.MailTLSRequired:
		opts = append(opts, mail.WithTLSPolicy(mail.TLSMandatory))
	case state.MailTLSImplicit:
		// The library detects that the connection already uses TLS.
		opts = append(opts, mail.WithTLSPolicy(mail.TLSOpportunistic))
	default:
		opts = append(opts, mail.WithTLSPolicy(mail.NoTLS))
	}
	if m.User != "" {
		password, err := secretfile.ReadLine(m.PasswordFile)
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, password)
		auth := mail.SMTPAuthAutoDiscover
		if m.TLS == state.MailTLSNone { // The configuration allows a login without TLS only for a server on this machine.
			auth = mail.SMTPAuthPlainNoEnc
		}
		opts = append(opts, mail.WithSMTPAuth(auth), mail.WithUsername(m.User), mail.WithPassword(password))
	}
	name := s.lookupFQDN(ctx)
	msg, err := s.buildMail(m, l, cmp.Or(m.From, "picket@"+cmp.Or(name, s.Host)), link)
	if err != nil {
		return secrets, err
	}
	conn, err := dialSMTP(ctx, m, host) // Connect first, because the greeting may need the local address.
	if err != nil {
		return secrets, fmt.Errorf("%s: %w", m.Server, err)
	}
	c, err := mail.NewClient(host, append(opts, mail.WithHELO(cmp.Or(name, addressLiteral(conn.LocalAddr()))),
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }))...)
	if err != nil {
		return secrets, err
	}
	err = c.DialAndSendWithContext(ctx, msg)
	if err == nil || msg.IsDelivered() { // An error after the server has accepted the mail is not a failure.
		return secrets, nil
	}
	var e *mail.SendError
	// Once the end of the data may have been sent, the server may have accepted the mail, unless it returned an
	// error code.
	maybeDelivered := errors.As(err, &e) && (e.Reason == mail.ErrSMTPDataClose || e.Reason == mail.ErrWriteContent) &&
		e.ErrorCode() == 0
	why, _, _ := strings.Cut(err.Error(), ", affected ")
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // The library would only report that the connection was closed.
		why = fmt.Sprintf("the server did not respond within %s", sendTimeout)
	}
	f := &Failure{Why: m.Server + ": " + why, Maybe: maybeDelivered}
	if e != nil && e.ErrorCode() != 0 && name == "" && needsFQDN(m) {
		f.remedy = noFQDNWarning
	}
	return secrets, f
}

// dialSMTP opens a connection that is closed when ctx is done. The mail library would leave the connection open
// after a refused login, and it restarts its timeout for each response.
func dialSMTP(ctx context.Context, m *state.AlertMail, host string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", m.Server)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	if m.TLS != state.MailTLSImplicit {
		return c, nil
	}
	t := tls.Client(c, &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12})
	return t, t.HandshakeContext(ctx)
}

// buildMail builds the mail for a notification. The library encodes the headers, whose values are already
// single lines.
func (s *Sender) buildMail(m *state.AlertMail, l compose.Notification, from, link string) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithCharset(mail.CharsetUTF8), mail.WithNoDefaultUserAgent())
	if err := msg.FromFormat("picket "+l.Cluster, from); err != nil {
		return nil, fmt.Errorf("%s is not a valid sender address; set one with 'from:': %w", from, err)
	}
	if err := msg.To(m.To); err != nil {
		return nil, err
	}
	msg.Subject(l.Title())
	msg.SetDateWithValue(s.Now())
	domain := "@" + l.Cluster + ".picket"
	msg.SetMessageIDWithValue(l.ID + domain)
	if l.Thread != "" {
		msg.SetGenHeader(mail.HeaderInReplyTo, "<"+l.Thread+domain+">")
		msg.SetGenHeader(mail.HeaderReferences, "<"+l.Thread+domain+">")
	}
	// Suppress automatic replies (RFC 3834).
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetGenHeader("X-Auto-Response-Suppress", "All")
	if l.Severity == reason.Critical {
		msg.SetImportance(mail.ImportanceHigh)
	}
	msg.SetBodyString(mail.TypeTextPlain, insertLink(l.Body(), link))
	return msg, nil
}

// insertLink inserts the link to the web UI above the signature, because mail clients hide signatures.
func insertLink(body, link string) string {
	if link == "" {
		return body
	}
	text, signature, signed := strings.Cut(body, signatureSeparator)
	text = strings.TrimRight(text, "\n") + "\nWeb UI: " + link + "\n"
	if signed {
		text += signatureSeparator + signature
	}
	return text
}
