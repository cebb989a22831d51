package server

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// RateLimiter delays its callers. The zero value is ready to use.
type RateLimiter struct {
	mu sync.Mutex
	// next is the time at which the most recent call was allowed to proceed. It is kept at most one burst in the past.
	next time.Time
}

// Wait blocks until the caller may proceed. After a burst of the given number of calls, one call proceeds per interval.
func (r *RateLimiter) Wait(interval time.Duration, burst int) {
	r.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-time.Duration(burst) * interval); r.next.Before(earliest) {
		r.next = earliest
	}
	r.next = r.next.Add(interval)
	d := r.next.Sub(now)
	r.mu.Unlock()
	time.Sleep(d)
}

// LimitAcceptRate returns a listener that accepts connections at the rate that [RateLimiter.Wait] describes.
func LimitAcceptRate(ln net.Listener, interval time.Duration, burst int) net.Listener {
	return &rateLimitedListener{Listener: ln, interval: interval, burst: burst}
}

type rateLimitedListener struct {
	net.Listener
	limiter  RateLimiter
	interval time.Duration
	burst    int
}

// Accept waits for the rate limiter and then for the next connection.
func (l *rateLimitedListener) Accept() (net.Conn, error) {
	l.limiter.Wait(l.interval, l.burst)
	return l.Listener.Accept()
}

// ClientKey returns the address that identifies a client. For IPv6 this is the /64 network, because a single
// customer controls all addresses in it.
func ClientKey(ip netip.Addr) netip.Addr {
	if ip.Is6() {
		if p, err := ip.WithZone("").Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}

// ConnClientKey returns the ClientKey of a TCP connection's remote address.
func ConnClientKey(c net.Conn) netip.Addr {
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return ClientKey(at.Addr().Unmap())
}
