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

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
)

// sendMail sends a letter to one recipient, so that a wrong address keeps no other one from it.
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
		// Whoever may read a mail in the clear gains nothing from a certificate that nobody vouches for.
		opts = append(opts, mail.WithTLSPolicy(mail.TLSOpportunistic),
			mail.WithTLSConfig(&tls.Config{ServerName: host, InsecureSkipVerify: true}))
	case state.MailTLSRequired:
		opts = append(opts, mail.WithTLSPolicy(mail.TLSMandatory))
	case state.MailTLSImplicit:
		opts = append(opts, mail.WithTLSPolicy(mail.TLSOpportunistic)) // it finds that the connection has TLS already
	default:
		opts = append(opts, mail.WithTLSPolicy(mail.NoTLS))
	}
	if m.User != "" {
		password, err := call.ReadSecret(m.PasswordFile)
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, password)
		auth := mail.SMTPAuthAutoDiscover
		if m.TLS == state.MailTLSNone { // the configuration allows that on this machine only
			auth = mail.SMTPAuthPlainNoEnc
		}
		opts = append(opts, mail.WithSMTPAuth(auth), mail.WithUsername(m.User), mail.WithPassword(password))
	}
	name := s.lookupFQDN(ctx)
	msg, err := s.buildMail(m, l, cmp.Or(m.From, "picket@"+cmp.Or(name, s.Host)), link)
	if err != nil {
		return secrets, err
	}
	conn, err := dialSMTP(ctx, m, host) // first, since the greeting may need its address
	if err != nil {
		return secrets, fmt.Errorf("%s: %w", m.Server, err)
	}
	c, err := mail.NewClient(host, append(opts, mail.WithHELO(cmp.Or(name, addressLiteral(conn.LocalAddr()))),
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }))...)
	if err != nil {
		return secrets, err
	}
	err = c.DialAndSendWithContext(ctx, msg)
	if err == nil || msg.IsDelivered() { // what fails after the server has taken it is no failure
		return secrets, nil
	}
	var e *mail.SendError
	// From the end of the data on the server may have taken it, unless it says that it has not.
	maybeDelivered := errors.As(err, &e) && (e.Reason == mail.ErrSMTPDataClose || e.Reason == mail.ErrWriteContent) &&
		e.ErrorCode() == 0
	why, _, _ := strings.Cut(err.Error(), ", affected ")
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // the library speaks of the connection that was closed for it
		why = fmt.Sprintf("the server did not respond within %s", sendTimeout)
	}
	f := &Failure{Why: m.Server + ": " + why, Maybe: maybeDelivered}
	if e != nil && e.ErrorCode() != 0 && name == "" && needsFQDN(m) {
		f.remedy = noFQDNWarning
	}
	return secrets, f
}

// dialSMTP makes a connection that ends with a try: the library leaves it open where a server refuses a login, and gives
// each answer its whole time anew.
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

// buildMail writes the mail. The library encodes headers; what is in them is one line already.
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
	// RFC 3834: nobody answers by himself to what was sent so.
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetGenHeader("X-Auto-Response-Suppress", "All")
	if l.Severity == reason.Critical {
		msg.SetImportance(mail.ImportanceHigh)
	}
	msg.SetBodyString(mail.TypeTextPlain, insertLink(l.Body(), link))
	return msg, nil
}

// insertLink puts the link above the signature, which mail programs fold away.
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
