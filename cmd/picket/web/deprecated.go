package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Shared is the former name of [CacheAndLimit].
//
// Deprecated: Use [CacheAndLimit] instead.
func Shared(api http.Handler) http.Handler { return CacheAndLimit(api) }

// Daemon is the former name of [ServeHTTPS].
//
// Deprecated: Use [ServeHTTPS] instead.
func Daemon(ctx context.Context, ln net.Listener, site *Site, cert func(now time.Time) (tls.Certificate, error), issuer func() uint32) error {
	return ServeHTTPS(ctx, ln, site, cert, issuer)
}

// Local is the former name of [ListenLocal].
//
// Deprecated: Use [ListenLocal] instead.
func Local(ctx context.Context, api http.Handler, port int, log *slog.Logger) (string, func() error, error) {
	return ListenLocal(ctx, api, port, log)
}

// Other is the former name of [Peer].
//
// Deprecated: Use [Peer] instead.
type Other = Peer

// Others is the former name of [PeerCache].
//
// Deprecated: Use [PeerCache] instead.
type Others = PeerCache

// Token is the former name of [Keys.NewToken].
//
// Deprecated: Use [Keys.NewToken] instead.
func (ks Keys) Token(until time.Time) string { return ks.NewToken(until) }

// Grant is the former name of [Keys.NewTokenWithGrant].
//
// Deprecated: Use [Keys.NewTokenWithGrant] instead.
func (ks Keys) Grant(until time.Time) (string, Grant) { return ks.NewTokenWithGrant(until) }
