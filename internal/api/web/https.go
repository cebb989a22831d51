package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/server"
)

// These constants limit the connections to the web UI that the daemon serves to the network. The daemon runs
// with real-time priority, so all work that an unauthenticated client can cause must be bounded. A TLS
// handshake costs a fraction of a millisecond.
const (
	MaxConns     = 64 // in total
	MaxPerClient = 16 // per client address; a browser opens six
)

// Unauthenticated clients get one connection and one request per rateInterval, after a burst of rateBurst.
const (
	rateInterval = 25 * time.Millisecond
	rateBurst    = 64
)

// ServeHTTPS serves site over HTTPS on ln until ctx is done or the listener fails. It calls cert to obtain a
// certificate, and calls it again when only a third of the certificate's lifetime remains or when issuer
// returns a different CA generation.
func ServeHTTPS(ctx context.Context, ln net.Listener, site *Site, cert func(now time.Time) (tls.Certificate, error), issuer func() uint32) error {
	srv := newHTTPServer(site, site.Log)
	// Disable HTTP/2. HTTP/1.1 is sufficient and easier to limit.
	srv.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	certs := &certCache{issue: cert, issuer: issuer, now: site.now, log: site.Log}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, GetCertificate: certs.get}
	site.Log.Info("serving the web UI", "url", "https://"+ln.Addr().String()+"/")
	ln = server.LimitClients(server.LimitAcceptRate(ln, rateInterval, rateBurst), MaxPerClient, MaxConns, server.ConnClientKey)
	return srv.Serve(tls.NewListener(ln, conf))
}

// certCache caches the server certificate until it needs to be renewed.
type certCache struct {
	issue         func(time.Time) (tls.Certificate, error)
	issuer        func() uint32
	now           func() time.Time
	log           *slog.Logger
	mu            sync.Mutex
	current       *tls.Certificate
	currentIssuer uint32 // the CA generation that issued current
}

// get implements tls.Config.GetCertificate. If a renewal fails, it keeps using the old certificate.
func (r *certCache) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, issuer := r.now(), r.issuer()
	if r.current != nil && r.currentIssuer == issuer && now.After(r.current.Leaf.NotBefore) &&
		r.current.Leaf.NotAfter.Sub(now) > r.current.Leaf.NotAfter.Sub(r.current.Leaf.NotBefore)/3 {
		return r.current, nil
	}
	c, err := r.issue(now)
	if err != nil && r.current != nil {
		r.log.Warn("failed to renew the certificate of the web UI",
			"code", reason.WebCertNotRenewed, "ends", r.current.Leaf.NotAfter, "err", err)
		return r.current, nil
	}
	if err != nil {
		return nil, err
	}
	r.current, r.currentIssuer = &c, issuer
	return r.current, nil
}

// parseHostIP returns the IP address in a string of the form ADDRESS:PORT or ADDRESS. It returns the zero
// address for any other string.
func parseHostIP(text string) netip.Addr {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().Unmap()
	}
	ip, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return ip.Unmap()
}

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
