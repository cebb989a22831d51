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

// pacer delays what comes too fast: after a burst it lets one through every pace.
type pacer struct {
	mu   sync.Mutex
	free time.Time // when the next one is let through, burst times pace later at the most
}

const (
	pace  = 25 * time.Millisecond
	burst = 64
)

func (p *pacer) wait() {
	p.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-burst * pace); p.free.Before(earliest) {
		p.free = earliest
	}
	p.free = p.free.Add(pace)
	d := p.free.Sub(now)
	p.mu.Unlock()
	time.Sleep(d)
}

// Daemon serves the page over HTTPS until ctx ends, or the listener fails. cert makes a certificate, and a new one when a
// third of its lifetime is left, or when issuer names another CA.
func Daemon(ctx context.Context, ln net.Listener, site *Site, cert func(now time.Time) (tls.Certificate, error), issuer func() uint32) error {
	srv := server(site, site.Log)
	srv.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){} // HTTP/1.1 will do, and is simpler to bound
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	certs := &certCache{cert: cert, issuer: issuer, now: site.now, log: site.Log}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, GetCertificate: certs.get}
	site.Log.Info("serving the web UI", "url", "https://"+ln.Addr().String()+"/")
	return srv.Serve(tls.NewListener(control.LimitClients(&pacedListener{Listener: ln}, MaxPerClient, MaxConns, clientOf), conf))
}

// certCache keeps the certificate until it has to be renewed.
type certCache struct {
	cert   func(time.Time) (tls.Certificate, error)
	issuer func() uint32
	now    func() time.Time
	log    *slog.Logger
	mu     sync.Mutex
	is     *tls.Certificate
	by     uint32 // its issuer
}

func (r *certCache) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, by := r.now(), r.issuer()
	if r.is != nil && r.by == by && now.After(r.is.Leaf.NotBefore) &&
		r.is.Leaf.NotAfter.Sub(now) > r.is.Leaf.NotAfter.Sub(r.is.Leaf.NotBefore)/3 {
		return r.is, nil
	}
	c, err := r.cert(now)
	if err != nil && r.is != nil {
		r.log.Warn("failed to renew the certificate of the web UI",
			"code", reason.WebCertNotRenewed, "ends", r.is.Leaf.NotAfter, "err", err)
		return r.is, nil
	}
	if err != nil {
		return nil, err
	}
	r.is, r.by = &c, by
	return r.is, nil
}

// pacedListener accepts connections at a steady pace.
type pacedListener struct {
	net.Listener
	pace pacer
}

// Accept waits for the pace, and then for a connection.
func (l *pacedListener) Accept() (net.Conn, error) {
	l.pace.wait()
	return l.Listener.Accept()
}

func clientOf(c net.Conn) netip.Addr { return client(addressOf(c.RemoteAddr().String())) }

// addressOf is the IP address of ADDRESS:PORT or ADDRESS, and the zero one for anything else.
func addressOf(text string) netip.Addr {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().Unmap()
	}
	ip, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	return ip.Unmap()
}

// client is an address, and of IPv6 the /64 network: one customer has all addresses in it.
func client(ip netip.Addr) netip.Addr {
	if ip.Is6() {
		if p, err := ip.WithZone("").Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
