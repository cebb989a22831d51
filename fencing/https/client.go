// Package https is what fence devices with an interface over HTTPS have in common: which servers they trust, requests
// whose time and size are bounded, power commands that leave once or not at all, and how the cluster file says where a
// server is.
package https

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

const (
	// requestTimeout bounds one request, unless the device is given more. It is the time of a whole check; in a power
	// attempt another request, on a connection of its own, follows one that hangs.
	requestTimeout = 5 * time.Second
	// maxBody is many times the largest answer that is asked for: a ComputerSystem, or the list of a cluster's
	// machines.
	maxBody   = 4 << 20
	maxHeader = 64 << 10
	// maxRedirects is for servers that put a slash behind a path.
	maxRedirects = 3
)

// RequestTimeout is how long one request may take at a device with that timeout for power operations: a BMC that is
// slow is slow at everything.
func RequestTimeout(timeout time.Duration) time.Duration { return max(requestTimeout, timeout/4) }

// Client speaks to one server during one call.
type Client struct {
	// Header goes with each request: it proves who asks.
	Header http.Header
	// Account is what to check where it is refused.
	Account string

	server  *call.Server
	params  device.Params
	timeout time.Duration // for one request
	counter *call.Counter
	baseURL string
	http    http.Client
	ctx     context.Context
	cancel  context.CancelFunc
}

// New makes a client; it reads the file of authorities, and sends nothing.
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
		Transport: &http.Transport{ // no Proxy: the environment does not decide who sees a password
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

// dial opens a connection that ends with the client at the latest, whatever is under way on it.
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

type boundConn struct {
	net.Conn
	stop func() bool
}

func (e *boundConn) Close() error {
	e.stop()
	return e.Conn.Close()
}

// Close ends all connections. Whatever was not sent is not sent any more.
func (c *Client) Close() {
	c.cancel()
	c.http.CloseIdleConnections()
}

// checkRedirect lets a question go on to another path of the same server. Other servers never see who asks, and a command is
// not sent twice.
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

// Response is what a server said.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// OK reports whether the server agreed.
func (a Response) OK() bool { return a.Status >= 200 && a.Status < 300 }

// Get asks. An error means that there was no answer, or not all of one.
func (c *Client) Get(ctx context.Context, path string) (Response, error) {
	return c.do(ctx, http.MethodGet, path, "", nil, 0)
}

// Delete ends a session.
func (c *Client) Delete(ctx context.Context, path string) (Response, error) {
	return c.do(ctx, http.MethodDelete, path, "", nil, 0)
}

// Post sends what may be sent again.
func (c *Client) Post(ctx context.Context, path, contentType, body string) (Response, error) {
	return c.do(ctx, http.MethodPost, path, contentType, strings.NewReader(body), len(body))
}

// SendCommand sends a power command, once or not at all; left says which. It counts as sent when its body is written: a
// connection may have to be opened before that, and the call may be over by then. An error means that there was no
// answer.
func (c *Client) SendCommand(ctx context.Context, path, contentType, body string) (sent bool, a Response, err error) {
	for range 2 { // a connection that was idle may be closed: then nothing has left, and there is another one
		s := &commandBody{counter: c.counter, reader: strings.NewReader(body)}
		a, err = c.do(ctx, http.MethodPost, path, contentType, s, len(body))
		if sent = s.stop(); sent || a.Status != 0 || ctx.Err() != nil {
			break
		}
	}
	if a.Status != 0 {
		err = nil // it has been judged, whatever became of the words about it
	}
	return sent, a, err
}

// commandBody is the body of a power command.
type commandBody struct {
	mu            sync.Mutex
	counter       *call.Counter
	reader        *strings.Reader
	sent, stopped bool
}

// Read gives the body to the transport, unless the call is over.
func (s *commandBody) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sent && !s.stopped {
		s.sent = s.counter.TrySend()
		s.stopped = !s.sent
	}
	if s.stopped {
		return 0, net.ErrClosed
	}
	return s.reader.Read(p)
}

// stop lets nothing more out, since the transport may go on reading for a while, and reports whether anything has left.
func (s *commandBody) stop() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	return s.sent
}

// do is one request. The status is set as soon as the server has said one.
func (c *Client) do(ctx context.Context, method, path, contentType string, body io.Reader, length int) (a Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if !strings.HasPrefix(path, "/") { // paths come from the server, too
		return a, c.server.Errorf(call.FaultProtocol, nil, "returned a path that points to another server: check its firmware")
	}
	req, err := http.NewRequestWithContext(ctx, method, c.baseURL+path, body)
	if err != nil {
		return a, c.server.Errorf(call.FaultProtocol, nil, "returned an invalid path: check its firmware")
	}
	req.Header = c.Header.Clone()
	req.Header.Set("Accept", "application/json") // a browser would be sent to a page to log in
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
