package mesh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

const (
	// MaxBody is the maximum size in bytes of a call's request or response body. It must fit a whole cluster
	// configuration, escaped, that is being forwarded to the leader.
	MaxBody = 8 << 20
	// maxCalls is the maximum number of concurrent inbound calls. Further calls fail with CodeBusy.
	maxCalls   = 128
	maxMethod  = 64
	callPrefix = "/call/"
	// hedgeDelay is how long CallIdempotent waits for one link before it also sends the request over the next.
	hedgeDelay = 100 * time.Millisecond
	// hedgeLoserGrace is how long a hedged request may keep running after another link has responded.
	hedgeLoserGrace = time.Second
	// statusRemote is the HTTP status of a response whose body is a RemoteError. Any other error status did not
	// come from a handler.
	statusRemote = http.StatusUnprocessableEntity
)

// These are the RemoteError codes that the server itself produces. Handlers define their own codes.
const (
	// CodeInternal means that the handler returned an error that is not a RemoteError.
	CodeInternal = "INTERNAL"
	// CodeBusy means that the handler did not run, because of the concurrency limit or the rate limit.
	CodeBusy = "BUSY"
	// CodeTooLarge means that the request exceeded the size limit, so the handler did not run, or that the
	// handler's response exceeded it.
	CodeTooLarge = "TOO_LARGE"
)

// Handler handles one call. from is the node whose certificate authenticated the connection. A *RemoteError
// reaches the caller unchanged. Any other error reaches it as a RemoteError with CodeInternal and the error's
// text.
type Handler func(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error)

// RemoteError is an error response from the remote node. It means that the call was delivered and answered.
type RemoteError struct {
	Code string `json:"code"`
	Msg  string `json:"msg"`
}

// Error returns the remote node's message.
func (e *RemoteError) Error() string { return e.Msg }

// CallError is the error of a call that received no response.
type CallError struct {
	To     ids.Node
	Method string
	// MayHaveRun is false if the request was certainly not delivered, in which case any call may be retried. If
	// it is true, the handler may have run or may still run.
	MayHaveRun bool
	Err        error
}

// Error describes the call and the cause of its failure.
func (e *CallError) Error() string {
	return fmt.Sprintf("call %s on %s: %v", e.Method, e.To, e.Err)
}

// Unwrap returns the cause.
func (e *CallError) Unwrap() error { return e.Err }

// Server serves calls or join requests until it is closed.
type Server struct {
	http *http.Server
	done chan struct{}
}

// Close closes the listener and the connections, which cancels the handlers' contexts, and waits for all
// handlers to return.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.done
	return err
}

// connKey is the context key for the connection on which a request arrived.
type connKey struct{}

// serve starts an HTTP server on one of the mesh's protocols. Calls use HTTP/2 (RFC 9113). Joins use HTTP/1.1
// (RFC 9112), because unauthenticated clients can reach them and the simpler protocol leaves less room for
// bugs.
func (m *Mesh) serve(alpn string, h http.Handler, readTimeout time.Duration) (*Server, error) {
	ln, err := m.Accept(alpn)
	if err != nil {
		return nil, err
	}
	var running atomic.Int64
	idle := make(chan struct{}, 1)
	counted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		running.Add(1)
		defer func() {
			running.Add(-1)
			select {
			case idle <- struct{}{}:
			default:
			}
		}()
		h.ServeHTTP(w, r)
	})
	var protocols http.Protocols
	protocols.SetHTTP1(alpn == ALPNJoin)
	protocols.SetUnencryptedHTTP2(alpn == ALPNCall)
	s := &Server{done: make(chan struct{}), http: &http.Server{
		Handler:           counted,
		Protocols:         &protocols,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       readTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    8 << 10,
		ErrorLog:          slog.NewLogLogger(m.log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
	}}
	go func() {
		defer close(s.done)
		_ = s.http.Serve(ln) // Serve returns only when the server or the listener is closed.
		_ = s.http.Close()
		for running.Load() > 0 {
			<-idle
		}
	}()
	return s, nil
}

// ServeCalls serves calls from admitted peers with h. At most 128 calls run concurrently.
func ServeCalls(m *Mesh, h Handler) (*Server, error) {
	slots := make(chan struct{}, maxCalls)
	return m.serve(ALPNCall, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(*Conn)
		method, ok := strings.CutPrefix(r.URL.Path, callPrefix)
		if conn == nil || conn.peer == "" || !ok || !isValidMethod(method) || r.Method != http.MethodPost {
			http.Error(w, "not a picket call", http.StatusNotFound)
			return
		}
		isAskCall := method == m.opts.AskMethod && m.mayConnect(conn.peer, conn.keyHash)
		// The peer may have lost its admission since it connected.
		if !isAskCall && (!m.isAdmitted(conn.peer) || !m.hasAdmittedKey(conn)) {
			conn.abort()
			return
		}
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		default:
			writeResponse(w, nil, &RemoteError{CodeBusy, fmt.Sprintf("%s is busy: %d calls are in progress", m.opts.Self, maxCalls)}, MaxBody)
			return
		}
		body, err := readBody(w, r, MaxBody)
		if err != nil || method == checkMethod {
			writeResponse(w, body, err, MaxBody)
			return
		}
		out, err := h(r.Context(), conn.peer, method, body)
		writeResponse(w, out, err, MaxBody)
	}), 10*time.Second)
}

// isValidMethod reports whether s is a well-formed method name. It allows only the characters that picket's own
// methods use: a-z, 0-9, '-', '_' and '/'.
func isValidMethod(s string) bool {
	if s == "" || len(s) > maxMethod {
		return false
	}
	for _, c := range []byte(s) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '/' {
			return false
		}
	}
	return !strings.Contains(s, "//") && s[0] != '/'
}

// readBody reads a request body. A body of more than limit bytes yields a RemoteError with CodeTooLarge.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return nil, &RemoteError{CodeTooLarge, fmt.Sprintf("the request is larger than %d bytes", limit)}
	}
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	return body, nil
}

// writeResponse sends out, or err encoded as a RemoteError. If out is longer than limit, it sends CodeTooLarge
// instead.
func writeResponse(w http.ResponseWriter, out []byte, err error, limit int) {
	if err == nil && len(out) > limit {
		err = &RemoteError{CodeTooLarge, fmt.Sprintf("the answer is larger than %d bytes", limit)}
	}
	status := http.StatusOK
	if err != nil {
		var re *RemoteError
		if !errors.As(err, &re) {
			re = &RemoteError{CodeInternal, err.Error()}
		}
		status = statusRemote
		if out, err = json.Marshal(re); err != nil {
			http.Error(w, "cannot encode the error", http.StatusInternalServerError)
			return
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(len(out)))
	w.WriteHeader(status)
	_, _ = w.Write(out) // A caller that has disconnected sees its own error.
}

// Caller makes calls over persistent connections. It uses HTTP/2 (RFC 9113), so that calls to a peer share one
// connection per link and canceling a call does not close the connection. It is safe for concurrent use.
type Caller struct {
	m    *Mesh
	http *http.Transport
}

// NewCaller returns a Caller that uses m. Close it before closing m.
//
// The Caller never closes idle connections by itself, because with an IdleConnTimeout net/http would open a new
// connection after each such period, whether or not the old one was idle. The server closes a connection that
// has been idle for a minute, but the checks of Watch keep most connections in use. Reuse matters because a
// handshake costs more than any call, and on an overloaded machine handshakes consume the remaining CPU time.
func NewCaller(m *Mesh) *Caller {
	c := &Caller{m: m}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	c.http = &http.Transport{
		Protocols:              &protocols,
		DialContext:            c.dial,
		DisableCompression:     true,
		MaxConnsPerHost:        1, // Calls that arrive during a dial wait for that connection.
		MaxResponseHeaderBytes: 8 << 10,
	}
	return c
}

// dial connects to the peer that the host part of addr names. The port part selects a link instead of a TCP
// port: 80 means any link, and 1000+i means only link i. This gives each link its own connection pool.
func (c *Caller) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	if i := n - 1000; i >= 0 && i < len(c.m.opts.Links) {
		return c.m.DialLink(ctx, ids.Node(host), c.m.opts.Links[i].Name, ALPNCall)
	}
	return c.m.Dial(ctx, ids.Node(host), ALPNCall)
}

// Call sends one request and returns the response. It never retries. The error is a *RemoteError if the remote
// node responded with an error, and otherwise a *CallError, which reports whether the request may have been
// delivered. If ctx has no deadline, the call may block for as long as the connection is open.
func (c *Caller) Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	return c.call(ctx, to, string(to), method, body)
}

func (c *Caller) call(ctx context.Context, to ids.Node, host, method string, body []byte) ([]byte, error) {
	var sent atomic.Bool
	fail := func(err error) ([]byte, error) {
		return nil, &CallError{To: to, Method: method, MayHaveRun: sent.Load(), Err: err}
	}
	if !isValidMethod(method) {
		return fail(fmt.Errorf("method %q is not allowed", method))
	}
	if len(body) > MaxBody {
		return fail(fmt.Errorf("the request is larger than %d bytes", MaxBody))
	}
	// The handler cannot have run before the whole header has been written.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host+callPrefix+method, bytes.NewReader(body))
	if err != nil {
		return fail(err)
	}
	resp, err := c.http.RoundTrip(req)
	if err != nil {
		return fail(err)
	}
	out, err := readResponse(resp, MaxBody)
	var re *RemoteError
	if err != nil && !errors.As(err, &re) {
		return fail(err)
	}
	return out, err
}

// readResponse reads a response of at most limit bytes and closes its body. It returns an error response as a
// *RemoteError.
func readResponse(resp *http.Response, limit int64) ([]byte, error) {
	defer resp.Body.Close()
	out, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	if int64(len(out)) > limit {
		return nil, fmt.Errorf("the answer is larger than %d bytes", limit)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return out, nil
	case statusRemote:
		re := &RemoteError{}
		if err := json.Unmarshal(out, re); err != nil {
			return nil, fmt.Errorf("cannot decode the peer's error: %w", err)
		}
		return nil, re
	}
	return nil, fmt.Errorf("unexpected HTTP status %d: the peer runs a different version of picket", resp.StatusCode)
}

// CallIdempotent is like Call, but hedges the request across links, so the handler may run more than once.
//
// If the best link fails or has not responded within 100 ms, the request is also sent over the next link, and
// the first response is returned. If that response did not come over the best link, the best link is passed to
// Suspect. A link that has no connection yet gets more time, up to a second while its handshake makes progress,
// because the next link may need a handshake as well. Requests that lose the race may keep running for another
// second.
func (c *Caller) CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	links, _ := c.m.LinksTo(to)
	if len(links) < 2 {
		return c.Call(ctx, to, method, body)
	}
	type result struct {
		link string
		out  []byte
		err  error
	}
	results := make(chan result, len(links))
	timer := time.NewTimer(0)
	defer timer.Stop()
	started, inFlight := 0, 0
	var lastStart time.Time // when the latest request was started
	requestCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	defer func() {
		if stop() && inFlight > 0 {
			time.AfterFunc(hedgeLoserGrace, func() { cancel(nil) })
		} else {
			cancel(context.Cause(ctx))
		}
	}()
	var lastErr error
	for started < len(links) || inFlight > 0 {
		select {
		case <-timer.C:
			if started > 0 && time.Since(lastStart) < maxHeadStart && c.m.isHandshakeProgressing(path{peer: to, link: links[started-1]}) {
				timer.Reset(hedgeDelay)
				continue
			}
		case r := <-results:
			inFlight--
			var re *RemoteError
			if r.err == nil || errors.As(r.err, &re) {
				if r.link != links[0] {
					c.m.Suspect(to, links[0])
				}
				return r.out, r.err
			}
			lastErr = r.err
		}
		if started == len(links) || ctx.Err() != nil && started > 0 {
			if inFlight == 0 {
				break
			}
			continue
		}
		l := links[started]
		started++
		inFlight++
		lastStart = time.Now()
		if c.m.hasConn(path{peer: to, link: l}, ALPNCall) {
			timer.Reset(hedgeDelay)
		} else {
			timer.Reset(handshakeGrace)
		}
		i := slices.IndexFunc(c.m.opts.Links, func(x Link) bool { return x.Name == l })
		host := net.JoinHostPort(string(to), strconv.Itoa(1000+i))
		go func() {
			out, err := c.call(requestCtx, to, host, method, body)
			results <- result{l, out, err}
		}()
	}
	return nil, lastErr
}

// Close closes the idle connections.
func (c *Caller) Close() { c.http.CloseIdleConnections() }
