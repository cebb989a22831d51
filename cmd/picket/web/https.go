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

// Bounds of the page that the daemon serves to the network. The daemon has realtime priority, so whatever anybody can
// make it do is bounded: a handshake costs it a fraction of a millisecond.
const (
	MaxConns     = 64 // all together
	MaxPerClient = 16 // of one address; a browser opens six
)

// rateLimiter delays what comes too fast: after a burst it lets one through every pace.
type rateLimiter struct {
	mu   sync.Mutex
	next time.Time // when the next one is let through, burst times pace later at the most
}

const (
	rateInterval = 25 * time.Millisecond
	rateBurst    = 64
)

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

// ServeHTTPS serves the page over HTTPS until ctx ends, or the listener fails. cert makes a certificate, and a new one when a
// third of its lifetime is left, or when issuer names another CA.
func ServeHTTPS(ctx context.Context, ln net.Listener, site *Site, cert func(now time.Time) (tls.Certificate, error), issuer func() uint32) error {
	srv := newHTTPServer(site, site.Log)
	srv.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){} // HTTP/1.1 will do, and is simpler to bound
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	certs := &certCache{issue: cert, issuer: issuer, now: site.now, log: site.Log}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, GetCertificate: certs.get}
	site.Log.Info("serving the web UI", "url", "https://"+ln.Addr().String()+"/")
	return srv.Serve(tls.NewListener(control.LimitClients(&rateLimitedListener{Listener: ln}, MaxPerClient, MaxConns, connClientKey), conf))
}

// certCache keeps the certificate until it has to be renewed.
type certCache struct {
	issue         func(time.Time) (tls.Certificate, error)
	issuer        func() uint32
	now           func() time.Time
	log           *slog.Logger
	mu            sync.Mutex
	current       *tls.Certificate
	currentIssuer uint32 // its issuer
}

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

// rateLimitedListener accepts connections at a steady pace.
type rateLimitedListener struct {
	net.Listener
	limiter rateLimiter
}

// Accept waits for the pace, and then for a connection.
func (l *rateLimitedListener) Accept() (net.Conn, error) {
	l.limiter.wait()
	return l.Listener.Accept()
}

func connClientKey(c net.Conn) netip.Addr { return clientKey(parseHostIP(c.RemoteAddr().String())) }

// parseHostIP is the IP address of ADDRESS:PORT or ADDRESS, and the zero one for anything else.
func parseHostIP(text string) netip.Addr {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().Unmap()
	}
	ip, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return ip.Unmap()
}

// clientKey is an address, and of IPv6 the /64 network: one customer has all addresses in it.
func clientKey(ip netip.Addr) netip.Addr {
	if ip.Is6() {
		if p, err := ip.WithZone("").Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
