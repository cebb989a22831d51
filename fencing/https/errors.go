package https

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/names"
)

// translateError converts a transport error into a message for the operator. It neither wraps nor quotes errors
// from net/http, because they can contain data from the server, and a server can echo the password.
func (c *Client) translateError(ctx context.Context, err error) *call.Error {
	var untrusted *untrustedError
	var notTLS tls.RecordHeaderError
	var op *net.OpError
	var netErr net.Error
	s := c.server
	switch {
	case errors.As(err, &untrusted):
		return s.Errorf(call.FaultIdentity, nil, "%s; verify it, then set fingerprint: sha256:%s", untrusted.reason, untrusted.fingerprint)
	case errors.As(err, &notTLS), errors.Is(err, http.ErrSchemeMismatch):
		return s.Errorf(call.FaultProtocol, nil, "does not use TLS: check the port")
	case strings.Contains(err.Error(), "tls: failed to parse certificate"): // crypto/tls has no type for this error
		return s.Errorf(call.FaultProtocol, nil, "has a malformed certificate, which cannot even be pinned: install a new one")
	case errors.As(err, &op) && op.Op == "remote error", strings.Contains(err.Error(), ": tls: "):
		return s.Errorf(call.FaultSuite, nil, "does not offer TLS 1.2 with AES and SHA-2 signatures, which picket requires: update its firmware")
	case errors.Is(err, syscall.ECONNREFUSED):
		return s.Errorf(call.FaultRefused, nil, "refuses connections: check the port, and that HTTPS is enabled there")
	case names.ExplainLookupError(err) != "":
		return s.Errorf(call.FaultUnreachable, nil, "cannot be resolved: %s", names.ExplainLookupError(err))
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &netErr) && netErr.Timeout(), ctx.Err() != nil:
		if !c.counter.Heard() {
			return s.Errorf(call.FaultUnreachable, nil, "does not answer; %s", s.SilentHint)
		}
		return s.Errorf(call.FaultTimeout, nil, "accepts connections but did not answer in time")
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EPERM):
		return s.Errorf(call.FaultUnreachable, nil, "cannot be reached: this node has no route to it")
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		return s.Errorf(call.FaultTimeout, nil, "closed the connection without answering")
	}
	return s.Errorf(call.FaultProtocol, nil, "sent an invalid response; %s", s.SilentHint)
}

// StatusError returns the error for a response with an unsuccessful status code. what describes the requested
// resource or action for the message.
func (c *Client) StatusError(a Response, what string) *call.Error {
	s := c.server
	switch {
	case a.Status == http.StatusUnauthorized:
		return s.Errorf(call.FaultLogin, nil, "refused the login: check %s", c.Account)
	case a.Status == http.StatusForbidden:
		return s.Errorf(call.FaultPrivilege, nil, "denied this account's request for %s: check its role", what)
	case a.Status == http.StatusNotFound:
		return s.Errorf(call.FaultProtocol, nil, "returned HTTP 404 (not found) for %s", what)
	case a.Status >= 300 && a.Status < 400:
		return s.Errorf(call.FaultProtocol, nil, "redirected the request for %s: configure the address that it redirects to",
			what)
	case a.Status == http.StatusTooManyRequests, a.Status == http.StatusServiceUnavailable:
		return s.Errorf(call.FaultBusy, nil, "is busy or still starting (HTTP %d)", a.Status)
	case a.Status >= 500:
		return s.Errorf(call.FaultBusy, nil, "failed to handle the request for %s (HTTP %d)", what, a.Status)
	}
	return s.Errorf(call.FaultProtocol, nil, "refused the request for %s (HTTP %d)", what, a.Status)
}
