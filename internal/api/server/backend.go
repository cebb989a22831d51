package server

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Backend is the source of the data and the operations that a [Server] exposes. The daemon implements it;
// programs that only call the API do not need it.
//
// Every method must be safe for concurrent use and must return soon after ctx ends. A method returns an
// [*Error] if the caller can act on the failure; see [Refused], [Unavailable] and [Usage]. The server reports a
// context error as [ClassUnknown], and any other error as [ClassInternal].
type Backend interface {
	// Status returns this node's current view of the cluster. It must work without a leader and without quorum;
	// the age fields reveal stale data.
	Status(ctx context.Context) (control.Status, error)
	// Why explains the state of the named group or node with a verdict and its supporting lines. For an unknown
	// subject, it returns a Usage error that lists the known names.
	Why(ctx context.Context, subject string) (control.Explanation, error)
	// Events calls emit for each stored event with Seq > since, oldest first. If follow is true, it continues
	// with new events until ctx ends or emit fails. It must not hold a lock while it calls emit, because emit
	// writes to the client and may block for the server's write timeout before it returns ErrSlowClient.
	// EventLog implements this method.
	Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error
	// FenceHistory returns the fencing operations that the Raft log retains, oldest first.
	FenceHistory(ctx context.Context) ([]control.FenceRecord, error)
	// Config returns a revision of the cluster configuration as the operator wrote it. Revision 0 selects the
	// active configuration. For a revision that is not stored, it returns a Refused error.
	Config(ctx context.Context, revision uint64) (control.ConfigText, error)
	// ConfigHistory returns the stored revisions of the cluster configuration, oldest first.
	ConfigHistory(ctx context.Context) ([]control.ConfigRevision, error)
	// Alerts returns the alert targets and the recent alerts, according to this node's Raft log.
	Alerts(ctx context.Context) (control.Alerts, error)
	// Simulate predicts what would happen if nodes failed now. It requires a leader.
	Simulate(ctx context.Context, q control.SimulateQuery) (control.Forecast, error)
	// Shadow compares what another cluster manager did with what picket would have done. If the cluster is not
	// in shadow mode, it returns a Refused error.
	Shadow(ctx context.Context) (control.Shadow, error)
	// Local returns diagnostic information about this node's machine. It queries the other nodes for facts that
	// only they know, and reports which of them responded.
	Local(ctx context.Context) (control.Local, error)
	// Metrics returns this node's metrics in the Prometheus text format, version 0.0.4.
	Metrics(ctx context.Context) ([]byte, error)
	// Check validates the form of an operation: its kind must be known, and the fields that the kind requires
	// must be set. It returns nil if op is well formed.
	Check(op control.Operation) *control.Error
	// ForOperators reports whether operators who are not root may run operations of the given kind.
	ForOperators(kind string) bool
	// Operate carries out an operation; every change goes through it. The server has already checked the
	// caller's permission and set op.Operator. Operate returns once the change is committed, without waiting
	// for its effects.
	Operate(ctx context.Context, op control.Operation) (control.Answer, error)
}

// HistoryBackend is an optional extension of [Backend]. A server has the corresponding routes only if its backend implements it.
type HistoryBackend interface {
	// History returns the availability of each group, as far as this node's events show it.
	History(ctx context.Context) (control.History, error)
	// MaskedConfig is like [Backend.Config], but masks comments and secrets, and adds the list of revisions.
	MaskedConfig(ctx context.Context, revision uint64) (MaskedConfig, error)
}

// MaskedConfig is the response of GET /v1/config-masked. It is meant for display, and cannot be applied.
type MaskedConfig struct {
	control.ConfigText
	// Withheld is true if Source is empty because a secret in it could not be masked.
	Withheld bool `json:"withheld,omitempty"`
	// Revisions lists the stored revisions, oldest first.
	Revisions []control.ConfigRevision `json:"revisions"`
}

// InboundBackend is implemented by a [Backend] that serves GET /v1/inbound.
type InboundBackend interface {
	// Inbound makes the other nodes send test packets to this node. It can take several seconds.
	Inbound(ctx context.Context) (control.Inbound, error)
}

// handleProfile serves GET /v1/profile?kind=cpu&seconds=N and GET /v1/profile?kind=heap with a profile of the
// daemon for "go tool pprof". Only root may request one, because CPU profiling slows the daemon down.
func (s *Server) handleProfile(w http.ResponseWriter, r *http.Request) {
	if peer := peerFromContext(r.Context()); !peer.MayRunAllOperations() {
		s.writeError(w, http.StatusForbidden, control.Refused("", "only root can profile the daemon, but this request came from "+peer.String(),
			"run the command as root, for example with sudo"))
		return
	}
	release, ok := s.acquireQuotaOrReject(w, r, &s.requests)
	if !ok {
		return
	}
	defer release()
	kind, seconds := r.URL.Query().Get("kind"), r.URL.Query().Get("seconds")
	var b bytes.Buffer
	var err error
	switch n, parseErr := strconv.Atoi(zeroIfEmpty(seconds)); {
	case kind == "heap" && seconds == "":
		err = pprof.Lookup("heap").WriteTo(&b, 0)
	case kind == "cpu" && parseErr == nil && n >= 1 && n <= control.MaxProfile:
		err = s.profileCPU(r.Context(), &b, time.Duration(n)*time.Second)
	default:
		err = control.Usage("invalid profile request: use kind=heap, or kind=cpu with seconds from 1 to %d", control.MaxProfile)
	}
	if err != nil {
		s.writeResult(w, nil, err)
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.opt.WriteTimeout + 5*time.Second))
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write(b.Bytes())
}

func (s *Server) profileCPU(ctx context.Context, w io.Writer, d time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return control.Unavailable("", "another CPU profile of this daemon is in progress", "try again when it has finished")
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(d):
	case <-s.streamCtx.Done(): // the daemon is stopping; return the partial profile
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
