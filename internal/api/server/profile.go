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
