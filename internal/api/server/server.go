// Package server serves the control API on the Unix socket. It identifies each caller, enforces permissions and
// limits, and passes the requests to a Backend.
package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
)

// The limits of the server.
const (
	// MaxRequests is the number of requests that one user may have in progress, not counting streams that
	// follow events. Further requests fail with [ClassUnavailable].
	MaxRequests = 32
	// MaxFollowers is the number of streams with which one user may follow events at the same time. Further
	// requests fail with [ClassUnavailable].
	MaxFollowers = 32
	// MaxConns is the number of connections that one user may have open. It exceeds the number that can be
	// busy, so the server can always close an idle connection to make room for a new one.
	MaxConns = MaxRequests + MaxFollowers + 16
	// MaxOthers is the number of connections that all users other than root may have open together.
	MaxOthers = 3 * MaxConns
	// MaxBody is the maximum size of a request body, in bytes. It holds the largest cluster configuration even
	// if JSON escapes every byte.
	MaxBody = 6*state.MaxConfigSource + 64<<10
	// MetricsType is the content type of the metrics. See
	// https://prometheus.io/docs/instrumenting/exposition_formats/.
	MetricsType = "text/plain; version=0.0.4; charset=utf-8"
)

// Options configures a [Server]. The zero value selects the defaults.
type Options struct {
	// WriteTimeout is how long one write to an event stream may take before the client is disconnected. Other
	// responses get 5 seconds more. The default is 2 seconds.
	WriteTimeout time.Duration
	// ReadTimeout is how long a client may take to send its request. The default is 10 seconds.
	ReadTimeout time.Duration
	// RequestTimeout bounds the backend's handling of a request other than an event stream. The default is 60
	// seconds.
	RequestTimeout time.Duration
	// Operators is the Unix group whose members may run the operations that the backend's ForOperators method
	// allows. If it is empty, only root may run operations.
	Operators string
	// PeerOf identifies the peer of a connection. If it is nil, the server uses SO_PEERCRED. It is meant for
	// tests.
	PeerOf func(net.Conn) Peer
	// Hide removes the arguments of programs from a text in a response. If it is nil, no resource is known by name.
	Hide func(text string) string
	// MaskConfig returns what users other than root may see of a cluster configuration. If it is nil, they see all of it.
	MaskConfig func(source string) (string, error)
}

// Server serves the control API for a [Backend]. It checks permissions and enforces the limits for each user.
// Create one with [NewServer].
type Server struct {
	backend   Backend
	log       *slog.Logger
	opt       Options
	http      *http.Server
	requests  userQuota
	followers userQuota
	// streamCtx is canceled as soon as Close is called, so that event streams do not delay a shutdown.
	streamCtx     context.Context
	cancelStreams context.CancelFunc
}

// NewServer returns a server for b. Call [Server.Serve] to start it.
func NewServer(b Backend, log *slog.Logger, opt Options) *Server {
	if opt.WriteTimeout <= 0 {
		opt.WriteTimeout = 2 * time.Second
	}
	if opt.RequestTimeout <= 0 {
		opt.RequestTimeout = 60 * time.Second
	}
	if opt.Hide == nil {
		opt.Hide = redact.Names{}.Hide
	}
	if opt.PeerOf == nil {
		opt.PeerOf = peerCredentials
	}
	if opt.ReadTimeout <= 0 {
		opt.ReadTimeout = 10 * time.Second
	}
	streams, stop := context.WithCancel(context.Background())
	s := &Server{
		backend:       b,
		log:           log,
		opt:           opt,
		streamCtx:     streams,
		cancelStreams: stop,
		requests:      userQuota{max: MaxRequests, active: map[Peer]int{}},
		followers:     userQuota{max: MaxFollowers, active: map[Peer]int{}},
	}
	s.http = &http.Server{
		Handler:           s.routes(),
		ReadHeaderTimeout: opt.ReadTimeout,
		ReadTimeout:       opt.ReadTimeout,
		IdleTimeout:       30 * time.Second,
		MaxHeaderBytes:    8 << 10,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
	}
	return s
}

// Serve accepts connections on ln, which normally comes from [Listen]. It blocks until the server is closed,
// and then returns nil, or until the listener fails.
func (s *Server) Serve(ln net.Listener) error {
	err := s.http.Serve(limitConnectionsPerUser(ln, s.opt.PeerOf))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("control socket: %w", err)
}

// Close closes the listener and ends all event streams immediately. It lets other requests finish until ctx
// ends, and then closes their connections.
func (s *Server) Close(ctx context.Context) error {
	defer s.http.Close() // closes the connections that remain when ctx ends
	s.cancelStreams()
	return s.http.Shutdown(ctx)
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return s.backend.Status(ctx) }))
	mux.HandleFunc("GET /v1/why", s.jsonHandler(func(ctx context.Context, r *http.Request) (any, error) {
		subject := r.URL.Query().Get("subject")
		if subject == "" || len(subject) > control.MaxSubject {
			return nil, control.Usage("subject must be the name of a group or a node (1 to %d bytes)", control.MaxSubject)
		}
		e, err := s.backend.Why(ctx, subject)
		if len(e.FailedActions) > 0 && !peerFromContext(ctx).MayRunAllOperations() && !s.isOperator(ctx) {
			for i := range e.FailedActions {
				e.FailedActions[i].Output = nil
			}
		}
		return e, err
	}))
	mux.HandleFunc("GET /v1/fence-history", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) {
		list, err := s.backend.FenceHistory(ctx)
		if list == nil {
			list = []control.FenceRecord{}
		}
		return list, err
	}))
	mux.HandleFunc("GET /v1/config", s.jsonHandler(withRevision(func(ctx context.Context, rev uint64) (control.ConfigText, error) {
		t, err := s.backend.Config(ctx, rev)
		if err == nil && s.opt.MaskConfig != nil && !peerFromContext(ctx).MayRunAllOperations() {
			t.Source, err = s.opt.MaskConfig(t.Source)
		}
		return t, err
	})))
	if b, ok := s.backend.(HistoryBackend); ok {
		mux.HandleFunc("GET /v1/config-masked", s.jsonHandler(withRevision(b.MaskedConfig)))
		mux.HandleFunc("GET /v1/history", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return b.History(ctx) }))
	}
	mux.HandleFunc("GET /v1/config-history", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) {
		list, err := s.backend.ConfigHistory(ctx)
		if list == nil {
			list = []control.ConfigRevision{}
		}
		return list, err
	}))
	mux.HandleFunc("GET /v1/alerts", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return s.backend.Alerts(ctx) }))
	mux.HandleFunc("GET /v1/simulate", s.jsonHandler(func(ctx context.Context, r *http.Request) (any, error) {
		q := control.SimulateQuery{Lose: r.URL.Query()["lose"], Proof: r.URL.Query().Get("proof")}
		if err := q.Check(); err != nil {
			return nil, err
		}
		return s.backend.Simulate(ctx, q)
	}))
	mux.HandleFunc("GET /v1/shadow", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return s.backend.Shadow(ctx) }))
	mux.HandleFunc("GET /v1/local", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return s.backend.Local(ctx) }))
	if b, ok := s.backend.(InboundBackend); ok {
		mux.HandleFunc("GET /v1/inbound", s.jsonHandler(func(ctx context.Context, _ *http.Request) (any, error) { return b.Inbound(ctx) }))
	}
	mux.HandleFunc("GET /v1/metrics", s.handleMetrics)
	mux.HandleFunc("GET /v1/profile", s.handleProfile)
	mux.HandleFunc("GET /v1/events", s.handleEvents)
	mux.HandleFunc("POST /v1/operate", s.handleOperate)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.writeError(w, http.StatusNotFound, control.Usage("unknown endpoint %s %s: see the control API's README", r.Method, display.Truncate(r.URL.Path, 80)))
	})
	return mux
}

// withRevision adapts f to a request that has an optional parameter "revision".
func withRevision[T any](f func(context.Context, uint64) (T, error)) func(context.Context, *http.Request) (any, error) {
	return func(ctx context.Context, r *http.Request) (any, error) {
		rev, err := strconv.ParseUint(zeroIfEmpty(r.URL.Query().Get("revision")), 10, 64)
		if err != nil {
			return nil, control.Usage("revision must be a whole number")
		}
		return f(ctx, rev)
	}
}

// acquireQuotaOrReject counts a request against its user's quota. It must be called after the request has been read
// completely. If the quota is exhausted, admit does not wait: it writes an error response and returns false.
// Otherwise the caller must call release when the request is finished.
//
// admit also clears the read deadline. net/http keeps reading in the background to detect a client that
// disconnects, and it treats an expired deadline as a disconnection, which would cancel every request that
// takes longer than ReadTimeout.
func (s *Server) acquireQuotaOrReject(w http.ResponseWriter, r *http.Request, quota *userQuota) (release func(), ok bool) {
	peer := peerFromContext(r.Context())
	if !quota.tryAcquire(peer) {
		what := "requests"
		if quota == &s.followers {
			what = "event streams"
		}
		text := fmt.Sprintf("%s already has %d %s in progress on this node", peer, quota.max, what)
		s.writeError(w, 0, control.Unavailable("", text, "close some of them, or try again in a moment"))
		return nil, false
	}
	setBusy(r.Context(), true)
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return func() {
		setBusy(r.Context(), false)
		quota.release(peer)
	}, true
}

// jsonHandler returns a handler that admits a request, calls f with the request timeout and writes its result
// as JSON.
func (s *Server) jsonHandler(f func(context.Context, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		release, ok := s.acquireQuotaOrReject(w, r, &s.requests)
		if !ok {
			return
		}
		defer release()
		ctx, cancel := context.WithTimeout(r.Context(), s.opt.RequestTimeout)
		defer cancel()
		defer s.answerPanic(w)
		v, err := f(ctx, r)
		s.writeResult(w, v, err)
	}
}

// answerPanic must be deferred. net/http would only close the connection, and the client would blame a stopped daemon.
func (s *Server) answerPanic(w http.ResponseWriter) {
	switch p := recover(); p {
	case nil:
	case http.ErrAbortHandler:
		panic(p)
	default:
		s.log.Error("a query failed", "code", reason.ReportingFailed, "err", fmt.Sprint("panic: ", p), "stack", string(debug.Stack()))
		s.writeError(w, 0, &control.Error{Class: control.ClassInternal, Text: "the query failed because of a bug in picket, which does not affect running services",
			Action: "report it and attach the daemon's log"})
	}
}

// handleOperate serves POST /v1/operate. It checks the caller's permission and the form of the operation before
// it passes the operation to the backend.
func (s *Server) handleOperate(w http.ResponseWriter, r *http.Request) {
	peer := peerFromContext(r.Context())
	operator := !peer.MayRunAllOperations() && s.isOperator(r.Context())
	if !peer.MayRunAllOperations() && !operator {
		action := "run the command as root, for example with sudo"
		if s.opt.Operators != "" {
			action += "; members of the Unix group " + s.opt.Operators + " can move, stop and clean up"
		}
		s.forbid(w, "only root can change the cluster, but this request came from "+peer.String(), action)
		return
	}
	var op control.Operation
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, MaxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&op); err != nil {
		s.writeError(w, 0, control.Usage("the request is not a valid operation: %s", display.Truncate(err.Error(), 200)))
		return
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		s.writeError(w, 0, control.Usage("the request contains more than one operation"))
		return
	}
	if err := s.backend.Check(op); err != nil {
		s.writeError(w, 0, err)
		return
	}
	if operator && !s.backend.ForOperators(op.Kind) {
		s.forbid(w, fmt.Sprintf("only root can run %s, but this request came from %s, an operator in the Unix group %s",
			op.Kind, peer, s.opt.Operators), "run the command as root, for example with sudo")
		return
	}
	release, ok := s.acquireQuotaOrReject(w, r, &s.requests)
	if !ok {
		return
	}
	defer release()
	op.Operator = auditName(peer, invokersFromContext(r.Context()))
	ctx, cancel := context.WithTimeout(r.Context(), s.opt.RequestTimeout)
	defer cancel()
	a, err := s.backend.Operate(ctx, op)
	s.writeResult(w, a, err)
}

// forbid logs that a request lacks permission and responds with status 403.
func (s *Server) forbid(w http.ResponseWriter, text, action string) {
	s.log.Warn("refused: "+text, "code", reason.AccessDenied)
	s.writeError(w, http.StatusForbidden, control.Refused("", text, action))
}

// isOperator reports whether a request comes from a member of the operators' Unix group.
func (s *Server) isOperator(ctx context.Context) bool {
	c, ok := ctx.Value(connKey{}).(*limitedConn[Peer])
	return ok && c.client.Known && s.opt.Operators != "" && isPeerInGroup(c.Conn, s.opt.Operators)
}

// handleMetrics serves GET /v1/metrics in the Prometheus text format. Errors are JSON, as for the other routes.
func (s *Server) handleMetrics(w http.ResponseWriter, r *http.Request) {
	release, ok := s.acquireQuotaOrReject(w, r, &s.requests)
	if !ok {
		return
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), s.opt.RequestTimeout)
	defer cancel()
	b, err := s.backend.Metrics(ctx)
	if err != nil {
		s.writeResult(w, nil, err)
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.opt.WriteTimeout + 5*time.Second))
	w.Header().Set("Content-Type", MetricsType)
	_, _ = w.Write(b)
}

// handleEvents serves GET /v1/events with one JSON event per line. It has no queue: each event is written
// directly to the client under a deadline, and the backend's ring buffer determines when a reader has fallen
// behind.
func (s *Server) handleEvents(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	since, err := strconv.ParseUint(zeroIfEmpty(q.Get("since")), 10, 64)
	if err != nil {
		s.writeError(w, 0, control.Usage("since must be a whole number"))
		return
	}
	follow := q.Get("follow") == "1"
	quota := &s.requests
	if follow {
		quota = &s.followers
	}
	release, ok := s.acquireQuotaOrReject(w, r, quota)
	if !ok {
		return
	}
	defer release()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.streamCtx, cancel)()
	rc := http.NewResponseController(w)
	var once sync.Once
	header := func() { w.Header().Set("Content-Type", "application/x-ndjson") }
	started := false
	emit := func(e control.Event) error {
		once.Do(header)
		started = true
		line, err := json.Marshal(e)
		if err != nil {
			return err
		}
		if err := rc.SetWriteDeadline(time.Now().Add(s.opt.WriteTimeout)); err != nil {
			return err
		}
		if _, err := w.Write(append(redact.HideInJSON(line, s.opt.Hide), '\n')); err != nil {
			return fmt.Errorf("%w: %w", control.ErrSlowClient, err)
		}
		if err := rc.Flush(); err != nil {
			return fmt.Errorf("%w: %w", control.ErrSlowClient, err)
		}
		return nil
	}
	if follow { // send the header now, so that the client knows it is connected
		once.Do(header)
		w.WriteHeader(http.StatusOK)
		started = true
		_ = rc.SetWriteDeadline(time.Now().Add(s.opt.WriteTimeout))
		_ = rc.Flush()
	}
	err = s.backend.Events(ctx, since, follow, emit)
	switch {
	case err == nil:
	case errors.Is(err, control.ErrSlowClient):
		s.log.Warn("disconnected a client that read events too slowly",
			"code", reason.EventReaderSlow, "peer", peerFromContext(r.Context()).String(), "err", err)
		panic(http.ErrAbortHandler) // abort the chunked body, so that the client detects the break
	case !started:
		s.writeResult(w, nil, err)
	default:
		panic(http.ErrAbortHandler)
	}
}

func zeroIfEmpty(s string) string {
	if s == "" {
		return "0"
	}
	return s
}

// writeResult writes v as JSON if err is nil. Otherwise it converts err to an *Error and writes that.
func (s *Server) writeResult(w http.ResponseWriter, v any, err error) {
	if err != nil {
		var e *control.Error
		switch {
		case errors.As(err, &e):
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
			e = &control.Error{Class: control.ClassUnknown, Text: "the daemon did not respond in time", Action: "the change may still take effect, so check 'picket status' before you retry"}
		default:
			s.log.Error("a control request failed", "code", reason.InternalError, "err", err)
			e = &control.Error{Class: control.ClassInternal, Text: display.Truncate(err.Error(), 1000)}
		}
		s.writeError(w, 0, e)
		return
	}
	s.writeJSON(w, http.StatusOK, v)
}

// writeError writes an error response. If status is 0, it uses the status of the error's class.
func (s *Server) writeError(w http.ResponseWriter, status int, e *control.Error) {
	s.writeJSON(w, cmp.Or(status, e.HTTPStatus()), map[string]*control.Error{"error": e})
}

func (s *Server) writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		s.log.Error("failed to encode a control response", "code", reason.InternalError, "err", err)
		http.Error(w, `{"error":{"class":"internal","text":"the response could not be encoded"}}`, http.StatusInternalServerError)
		return
	}
	if _, isSource := v.(control.ConfigText); !isSource { // Its text must stay exactly as it was applied.
		b = redact.HideInJSON(b, s.opt.Hide)
	}
	rc := http.NewResponseController(w)
	_ = rc.SetWriteDeadline(time.Now().Add(s.opt.WriteTimeout + 5*time.Second))
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n'))
}

// ReadOnlyHandler returns a handler that serves the API to requests that do not arrive through the control socket, such
// as those of the web UI. Their sender is unknown, so they can only read. The caller must authenticate them
// first.
func (s *Server) ReadOnlyHandler() http.Handler { return s.http.Handler }
