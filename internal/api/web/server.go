package web

import (
	"log/slog"
	"net/http"
	"time"
)

// These constants limit each request.
const (
	ioTimeout      = 5 * time.Second // for reading a request or writing part of a response
	maxHeaderBytes = 8 << 10
)

func newHTTPServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: ioTimeout,
		ReadTimeout:       ioTimeout,
		WriteTimeout:      2 * ioTimeout,
		IdleTimeout:       12 * ioTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}
