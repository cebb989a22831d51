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
	// MaxBody is the largest body of a call or of its answer, in bytes: a whole cluster file, escaped, on its way to the
	// leader.
	MaxBody = 8 << 20
	// maxCalls is how many inbound calls run at once; more are answered with CodeBusy.
	maxCalls   = 128
	maxMethod  = 64
	callPrefix = "/call/"
	// hedgeDelay is how long CallIdempotent waits for one link before it asks over the next.
	hedgeDelay = 100 * time.Millisecond
	// hedgeLoserGrace is how long a request may still take that another link has outrun.
	hedgeLoserGrace = time.Second
	// statusRemote marks an answer that is a RemoteError. Any other status is not from our handler.
	statusRemote = http.StatusUnprocessableEntity
)

// Codes that the server itself puts in a RemoteError. Handlers use codes of their own.
const (
	// CodeInternal stands for a handler's error that is not a RemoteError.
	CodeInternal = "INTERNAL"
	// CodeBusy means the handler did not run: too many calls, or the rate limit.
	CodeBusy = "BUSY"
	// CodeTooLarge means the handler did not run, or its answer was over the limit.
	CodeTooLarge = "TOO_LARGE"
)

// Handler answers one call. from is the node whose certificate the connection showed. A *RemoteError
// reaches the caller as it is; any other error as CodeInternal with its text.
type Handler func(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error)

// RemoteError is an answer of the remote handler that says no: the call was delivered and answered.
type RemoteError struct {
	Code string `json:"code"`
	Msg  string `json:"msg"`
}

// Error returns the remote's sentence.
func (e *RemoteError) Error() string { return e.Msg }

// CallError is a call that got no answer.
type CallError struct {
	To     ids.Node
	Method string
	// MayHaveRun is false where the request was certainly not delivered, so that any call may be
	// repeated; where it is true the handler may have run, or may still.
	MayHaveRun bool
	Err        error
}

// Error names the call and the cause.
func (e *CallError) Error() string {
	return fmt.Sprintf("call %s on %s: %v", e.Method, e.To, e.Err)
}

// Unwrap returns the cause.
func (e *CallError) Unwrap() error { return e.Err }

// Server serves one of the request protocols until Close.
type Server struct {
	http *http.Server
	done chan struct{}
}

// Close closes the listener and the connections, and waits until no handler runs any more; a
// handler's context ends at once.
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.done
	return err
}

type connKey struct{}

// serve runs a server on one of the mesh's protocols: HTTP/2 for calls (RFC 9113), and HTTP/1.1 (RFC 9112), which is less to get wrong,
// where strangers may speak.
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
		_ = s.http.Serve(ln) // always ErrServerClosed or the listener's end
		_ = s.http.Close()
		for running.Load() > 0 {
			<-idle
		}
	}()
	return s, nil
}

// ServeCalls answers calls of admitted peers with h. At most 128 run at once.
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
		if !isAskCall && (!m.isAdmitted(conn.peer) || !m.hasAdmittedKey(conn)) { // it was when it connected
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

// isValidMethod allows a-z, 0-9, '-', '_' and '/': what our own code calls.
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
	_, _ = w.Write(out) // a caller that went away has its own error
}

// Caller makes calls over kept connections: HTTP/2 (RFC 9113), so that calls to one peer share one per link, and a call that is given up
// costs no connection. It is safe for concurrent use.
type Caller struct {
	m    *Mesh
	http *http.Transport
}

// NewCaller returns a caller over m. Close it before m. It ends no idle connection by itself (net/http would begin a new one every
// IdleConnTimeout, idle or not); the other side does after a minute, and the checks of the links (health.go) keep most of them in use.
// A handshake costs more than any call: on machines that have no time left, handshakes take the rest.
func NewCaller(m *Mesh) *Caller {
	c := &Caller{m: m}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	c.http = &http.Transport{
		Protocols:              &protocols,
		DialContext:            c.dial,
		DisableCompression:     true,
		MaxConnsPerHost:        1, // who comes while it is dialled waits for it
		MaxResponseHeaderBytes: 8 << 10,
	}
	return c
}

// dial turns the URL's host into a peer. The port is no port: 80 means any link, 1000+i link i only,
// which gives each link a pool of its own.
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

// Call sends one request and returns the answer. The error is a *RemoteError where the handler said
// no, else a *CallError that says whether the request may have been delivered. It is never repeated
// here. Without a deadline in ctx a call may last as long as the connection lives.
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
	// A handler cannot have run before the whole header was written.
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

// CallIdempotent is Call for requests that may run twice. When the best link has not answered within
// 100 ms, or fails, the same request also goes over the next link, and the first answer counts; a
// silent link is then suspect. Where there is no connection yet the next link waits longer, up to a second while the handshake goes on: it
// may need one as well. What is outrun may still end within a second.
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
	var lastStart time.Time // when the newest request was made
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
