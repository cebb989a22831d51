package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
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
	ln, err := m.ListenerFor(alpn)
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
		isAskCall := method == m.opts.AskMethod && m.mayAcceptPeer(conn.peer, conn.keyHash)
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
