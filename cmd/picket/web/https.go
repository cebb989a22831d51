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

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// These constants limit the connections to the web UI that the daemon serves to the network. The daemon runs
// with real-time priority, so all work that an unauthenticated client can cause must be bounded. A TLS
// handshake costs a fraction of a millisecond.
const (
	MaxConns     = 64 // in total
	MaxPerClient = 16 // per client address; a browser opens six
)

// rateLimiter delays its callers. After a burst of rateBurst calls, it lets one call proceed per rateInterval.
type rateLimiter struct {
	mu sync.Mutex
	// next is the time at which the most recent call was allowed to proceed. It is kept at most rateBurst
	// intervals in the past, which limits the burst.
	next time.Time
}

const (
	rateInterval = 25 * time.Millisecond
	rateBurst    = 64
)

// wait blocks until the caller may proceed.
func (p *rateLimiter) wait() {
	p.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-rateBurst * rateInterval); p.next.Before(earliest) {
		p.next = earliest
	}
	p.next = p.next.Add(rateInterval)
	d := p.next.Sub(now)
	p.mu.Unlock()
	time.Sleep(d)
}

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
	return srv.Serve(tls.NewListener(control.LimitClients(&rateLimitedListener{Listener: ln}, MaxPerClient, MaxConns, connClientKey), conf))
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

// rateLimitedListener limits the rate at which a listener accepts connections.
type rateLimitedListener struct {
	net.Listener
	limiter rateLimiter
}

// Accept waits for the rate limiter and then for the next connection.
func (l *rateLimitedListener) Accept() (net.Conn, error) {
	l.limiter.wait()
	return l.Listener.Accept()
}

func connClientKey(c net.Conn) netip.Addr { return clientKey(parseHostIP(c.RemoteAddr().String())) }

// parseHostIP returns the IP address in a string of the form ADDRESS:PORT or ADDRESS. It returns the zero
// address for any other string.
func parseHostIP(text string) netip.Addr {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().Unmap()
	}
	ip, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return ip.Unmap()
}

// clientKey returns the address that identifies a client. For IPv6 this is the /64 network, because a single
// customer controls all addresses in it.
func clientKey(ip netip.Addr) netip.Addr {
	if ip.Is6() {
		if p, err := ip.WithZone("").Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
