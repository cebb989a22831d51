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

// ListenLocal prepares to serve the web UI on the loopback address for the user who started it, with a signing
// key that exists only for this run. If port is 0, it picks a free port. It returns the URL to open, which
// contains a login token, and a function that serves requests until ctx is done.
func ListenLocal(ctx context.Context, api http.Handler, port int, log *slog.Logger) (url string, serve func() error, err error) {
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return "", nil, err
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // crypto/rand never fails.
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
	return "http://" + ln.Addr().String() + "/#" + keys.NewToken(time.Now().AddDate(1, 0, 0)), serve, nil
}
