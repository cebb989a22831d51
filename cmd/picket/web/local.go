package web

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"
)

// ListenLocal serves the page on loopback for the one who started it, with a token of its own, until ctx ends. port 0 takes a
// free one. url is where to open it.
func ListenLocal(ctx context.Context, api http.Handler, port int, log *slog.Logger) (url string, serve func() error, err error) {
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return "", nil, err
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	keys := Keys(func() []Key { return []Key{{ID: 1, Secret: secret}} })
	site := &Site{Keys: keys, API: api, Names: []string{"localhost"}, Log: log}
	srv := newHTTPServer(site, log)
	context.AfterFunc(ctx, func() { srv.Close() })
	serve = func() error {
		err := srv.Serve(ln)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return err
	}
	return "http://" + ln.Addr().String() + "/#" + keys.Token(time.Now().AddDate(1, 0, 0)), serve, nil
}

// Bounds of a request.
const (
	ioTimeout      = 5 * time.Second // to send one, and for a part of its answer
	maxHeaderBytes = 8 << 10         // bytes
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
