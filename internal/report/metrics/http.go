package metrics

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/server"
)

// Limits of the metrics listener, which expects one or two collectors that scrape every few seconds.
const (
	// MaxConns is the maximum number of concurrent connections.
	MaxConns      = 8
	httpTimeout   = 5 * time.Second // for reading a request; the other timeouts are multiples of it
	httpMaxHeader = 4 << 10         // bytes
)

// Serve serves GET /metrics over plain HTTP on ln until ctx is done. The endpoint is read-only and exposes
// names and numbers, but no secrets. There is no authentication, so the listening address determines who can
// read it.
func (m *Meters) Serve(ctx context.Context, ln net.Listener, log *slog.Logger) error {
	if at, ok := ln.Addr().(*net.TCPAddr); ok && !at.IP.IsLoopback() {
		log.Warn("anyone who can reach this address can read the metrics, which include the names of nodes, groups and links",
			"code", reason.MetricsExposed, "address", at)
	}
	srv := &http.Server{
		Handler:           m.handler(),
		ReadTimeout:       httpTimeout,
		ReadHeaderTimeout: httpTimeout,
		WriteTimeout:      2 * httpTimeout,
		IdleTimeout:       6 * httpTimeout,
		MaxHeaderBytes:    httpMaxHeader,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	log.Info("serving metrics", "url", "http://"+ln.Addr().String()+"/metrics")
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	return srv.Serve(server.LimitConnections(ln, MaxConns))
}

func (m *Meters) handler() http.Handler {
	busy := make(chan struct{}, 2)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
		default:
			http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
			return
		}
		b, err := m.Metrics(r.Context())
		<-busy // Release the slot first, so that a collector that does not read its response blocks no other.
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", server.MetricsType)
		_, _ = w.Write(b)
	})
	return mux
}
