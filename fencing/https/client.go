// Package https provides what fence devices with an HTTPS API have in common: server authentication, requests
// with time and size limits, power commands that are sent at most once, and parsers for the related keys of the
// cluster configuration.
package https

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/names"
)

const (
	// requestTimeout is the time limit for one request, unless the device has a longer timeout. It equals the
	// time limit of a whole check. In a power attempt, a request that hangs is followed by another one on a new
	// connection.
	requestTimeout = 5 * time.Second
	// maxBody limits the size of a response body. It is many times the size of the largest expected response,
	// which is a ComputerSystem or the list of a cluster's machines.
	maxBody   = 4 << 20
	maxHeader = 64 << 10
	// maxRedirects allows for servers that redirect to add a trailing slash to a path.
	maxRedirects = 3
)

// RequestTimeout returns the time limit for one request to a device that has the given timeout for power
// operations. The limit grows with that timeout, because a slow BMC is slow for every request.
func RequestTimeout(timeout time.Duration) time.Duration { return max(requestTimeout, timeout/4) }

// Client sends requests to one server for the duration of one call.
type Client struct {
	// Header is sent with every request. It carries the credentials.
	Header http.Header
	// Account names the credentials that the operator should check if the server refuses the login.
	Account string

	server  *call.Server
	params  device.Params
	timeout time.Duration // limit for one request
	counter *call.Counter
	baseURL string
	http    http.Client
	ctx     context.Context
	cancel  context.CancelFunc
}

// New returns a client for the server at a. It reads the CA file, if there is one, but does not contact the
// server.
func New(s *call.Server, params device.Params, counter *call.Counter, a Address, t Trust) (*Client, error) {
	roots, err := t.loadRoots()
	if err != nil {
		return nil, s.Errorf(call.FaultPassword, err, "cannot be queried: %v", err)
	}
	c := &Client{
		Header:  http.Header{},
		server:  s,
		params:  params,
		timeout: RequestTimeout(params.Timeout),
		counter: counter,
		baseURL: "https://" + a.String(),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.http = http.Client{
		CheckRedirect: c.checkRedirect,
		Transport: &http.Transport{ // Proxy is unset, so that the environment cannot route a password to another host.
			DialContext:            c.dial,
			TLSClientConfig:        t.tlsConfig(a.Host, roots),
			TLSHandshakeTimeout:    c.timeout,
			ResponseHeaderTimeout:  c.timeout,
			MaxResponseHeaderBytes: maxHeader,
			MaxIdleConnsPerHost:    1,
		},
	}
	return c, nil
}

// dial opens a connection that is closed at the latest when the client is, even if a request is in progress.
func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	conn, err := c.params.Connect(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	c.counter.MarkAnswered()
	return &boundConn{Conn: conn, stop: context.AfterFunc(c.ctx, func() { _ = conn.Close() })}, nil
}

// boundConn is a connection whose lifetime is bound to that of a Client.
type boundConn struct {
	net.Conn
	stop func() bool
}

func (e *boundConn) Close() error {
	e.stop()
	return e.Conn.Close()
}

// Close closes all connections. Data that has not been sent yet is discarded.
func (c *Client) Close() {
	c.cancel()
	c.http.CloseIdleConnections()
}

// checkRedirect follows redirects only for GET requests and only within the same server. Other servers
// therefore never see the credentials, and a command is never sent twice.
func (c *Client) checkRedirect(next *http.Request, via []*http.Request) error {
	if next.Method != http.MethodGet || len(via) > maxRedirects || origin(next.URL) != origin(via[0].URL) {
		return http.ErrUseLastResponse
	}
	return nil
}

func origin(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = "443"
	}
	return u.Scheme + " " + strings.ToLower(u.Hostname()) + " " + port
}

// Response is an HTTP response whose body has been read.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// OK reports whether the status code is 2xx.
func (a Response) OK() bool { return a.Status >= 200 && a.Status < 300 }

// Get sends a GET request. It returns an error only if no complete response arrived, not for an HTTP error
// status.
func (c *Client) Get(ctx context.Context, path string) (Response, error) {
	return c.do(ctx, http.MethodGet, path, "", nil, 0)
}

// Delete sends a DELETE request, which devices use to end a session.
func (c *Client) Delete(ctx context.Context, path string) (Response, error) {
	return c.do(ctx, http.MethodDelete, path, "", nil, 0)
}

// Post sends a POST request that is safe to repeat. Use [Client.SendPowerCommand] for power commands.
func (c *Client) Post(ctx context.Context, path, contentType, body string) (Response, error) {
	return c.do(ctx, http.MethodPost, path, contentType, strings.NewReader(body), len(body))
}

// SendPowerCommand sends a power command at most once, and sent reports whether it did. The command counts as sent
// only when its body is written, because a connection may have to be opened first and the call may end in the
// meantime. An error means that there was no response.
func (c *Client) SendPowerCommand(ctx context.Context, path, contentType, body string) (sent bool, a Response, err error) {
	for range 2 { // Retry once if nothing was sent, which happens when the server has closed an idle connection.
		s := &commandBody{counter: c.counter, reader: strings.NewReader(body)}
		a, err = c.do(ctx, http.MethodPost, path, contentType, s, len(body))
		if sent = s.stop(); sent || a.Status != 0 || ctx.Err() != nil {
			break
		}
	}
	if a.Status != 0 {
		err = nil // the status code is enough, even if the body could not be read
	}
	return sent, a, err
}

// commandBody is the request body of a power command. It counts the command when the transport first reads it.
type commandBody struct {
	mu            sync.Mutex
	counter       *call.Counter
	reader        *strings.Reader
	sent, stopped bool
}

// Read implements io.Reader. It fails if the call ended before the first read, or after stop.
func (s *commandBody) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sent && !s.stopped {
		s.sent = s.counter.PermitSend()
		s.stopped = !s.sent
	}
	if s.stopped {
		return 0, net.ErrClosed
	}
	return s.reader.Read(p)
}

// stop makes further reads fail and reports whether the command was sent. It is needed because the transport
// may continue to read the body after the request has returned.
func (s *commandBody) stop() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	return s.sent
}

// do performs one request. Once the server has sent a status code, the response contains it even if do returns
// an error.
func (c *Client) do(ctx context.Context, method, path, contentType string, body io.Reader, length int) (a Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if !strings.HasPrefix(path, "/") { // paths may come from the server
		return a, c.server.Errorf(call.FaultProtocol, nil, "returned a path that points to another server: check its firmware")
	}
	req, err := http.NewRequestWithContext(ctx, method, c.baseURL+path, body)
	if err != nil {
		return a, c.server.Errorf(call.FaultProtocol, nil, "returned an invalid path: check its firmware")
	}
	req.Header = c.Header.Clone()
	req.Header.Set("Accept", "application/json") // some servers redirect browsers to a login page
	req.Header.Set("User-Agent", "picket")
	if body != nil {
		req.Header.Set("Content-Type", contentType)
		req.ContentLength = int64(length)
	}
	r, err := c.http.Do(req)
	if err != nil {
		return a, c.translateError(ctx, err)
	}
	defer r.Body.Close()
	a = Response{Status: r.StatusCode, Header: r.Header}
	a.Body, err = io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	switch {
	case err != nil:
		return a, c.translateError(ctx, err)
	case len(a.Body) > maxBody:
		return a, c.server.Errorf(call.FaultProtocol, nil, "sent a response larger than %d MiB: check the address",
			maxBody>>20)
	}
	return a, nil
}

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
