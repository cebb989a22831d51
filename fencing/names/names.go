// Package names resolves the host names of fence devices even while DNS is unavailable, which can happen
// because the name server runs on the machine that is being fenced.
//
// The package caches the address at which a device last passed a check. It does not cache the latest DNS
// response, because a resolver that answers every query with its own address would then overwrite a good entry.
// The cached address is used only to connect; certificates and SSH host keys are still verified against the
// name.
package names

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/atomicfile"
)

const (
	// lookupTimeout limits a DNS lookup of a name that has a cached address. shortLookupTimeout replaces it
	// after a lookup has failed.
	lookupTimeout, shortLookupTimeout = 500 * time.Millisecond, 50 * time.Millisecond
	// maxNames is the maximum number of cached names. No cluster has that many devices, so the old entries are
	// discarded when the cache would exceed it.
	maxNames = 256
)

// Cache is a persistent map from the host name of each device to the address at which the device last passed a
// check.
type Cache struct {
	file     string
	log      *slog.Logger
	resolver *net.Resolver // nil means the system's resolver

	mu               sync.Mutex
	addrs            map[string]netip.Addr
	lastLookupFailed bool // whether the most recent lookup failed
}

// Open loads the cache from file. A missing or damaged file gives an empty cache, which later checks refill.
func Open(file string, log *slog.Logger) *Cache {
	b := &Cache{file: file, log: log, addrs: map[string]netip.Addr{}}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &b.addrs)
	}
	if err != nil || b.addrs == nil {
		b.addrs = map[string]netip.Addr{}
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("failed to read the cached addresses of fence devices; their names will be resolved again",
			"code", reason.StateFileUnreadable, "file", file, "error", err)
	}
	return b
}

// Maker creates a fence device for one use.
type Maker func(state.FenceDevice, device.Params) device.Device

// MustBypassCache reports whether the device must be resolved through DNS on every use. That is the case if it
// runs an external program, or if a cached address could by now belong to another machine and neither the
// server's key nor the machine's UUID would reveal that.
func MustBypassCache(d state.FenceDevice, info device.Info) bool {
	return info.Program || d.Trusted() && !info.Certified
}

// WrapMaker returns a Maker that calls newDevice and makes the resulting device connect through the cache.
func (b *Cache) WrapMaker(newDevice Maker, infoOf func(state.FenceDevice) device.Info) Maker {
	return func(d state.FenceDevice, params device.Params) device.Device {
		v := &addrTracker{cache: b, alwaysLookUp: MustBypassCache(d, infoOf(d))}
		params.Dial = v.dial
		return trackedDevice{newDevice(d, params), v}
	}
}

// Dial connects to a service other than a fence device that is needed when a node fails and that can
// authenticate itself. Once the service has done so, the caller calls confirm to cache its address. A nil Cache
// dials normally and caches nothing.
func (b *Cache) Dial(ctx context.Context, network, addr string) (c net.Conn, confirm func(), err error) {
	if b == nil {
		c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		return c, func() {}, err
	}
	v := &addrTracker{cache: b}
	c, err = v.dial(ctx, network, addr)
	return c, v.saveAddrs, err
}

// trackedDevice wraps a device and caches its address whenever it passes a check with a matched or trusted
// identity.
type trackedDevice struct {
	device.Device
	tracker *addrTracker
}

func (d trackedDevice) Verify(ctx context.Context) (fencing.Status, error) {
	st, err := d.Device.Verify(ctx)
	if err == nil && st.Identity != fencing.IdentityUnproven {
		d.tracker.saveAddrs()
	}
	return st, err
}

// addrTracker records the addresses to which one use of a device has connected.
type addrTracker struct {
	cache        *Cache
	alwaysLookUp bool // never fall back to a cached address

	mu       sync.Mutex
	resolved map[string]netip.Addr // the address that each name resolved to
}

// dial is like net.Dialer.DialContext, but falls back to the cached address if the name cannot be resolved. It
// reports a failed lookup before ctx's deadline.
func (v *addrTracker) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, parseErr := netip.ParseAddr(host); err != nil || parseErr == nil {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	cached, wait := v.cache.cachedAddr(ctx, host)
	if v.alwaysLookUp {
		cached = netip.Addr{}
	}
	c, err := v.cache.resolveAndDial(ctx, network, addr, wait)
	if isDNSError(err) && cached.IsValid() {
		v.cache.log.Warn("failed to resolve a host name; using its last working address", "code", reason.NameLookupFailed, "name", host,
			"address", cached, "error", err)
		return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(cached.String(), port))
	}
	if err == nil {
		if remote, err := netip.ParseAddrPort(c.RemoteAddr().String()); err == nil {
			v.mu.Lock()
			defer v.mu.Unlock()
			if v.resolved == nil {
				v.resolved = map[string]netip.Addr{}
			}
			v.resolved[host] = remote.Addr().Unmap()
		}
	}
	return c, err
}

// isDNSError reports whether err is a failed name lookup. This includes "no such name", because when the first
// name server is down, the query for an internal name goes to the second one, which is often a public resolver.
func isDNSError(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns)
}

// saveAddrs stores the recorded addresses in the cache.
func (v *addrTracker) saveAddrs() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cache.save(v.resolved)
}

// cachedAddr returns the cached address of host, if any, and the time limit for a DNS lookup. Without a cached
// address, the limit is most, but not all, of the remaining time, so that the error blames the name servers
// instead of the device.
func (b *Cache) cachedAddr(ctx context.Context, host string) (netip.Addr, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	cached := b.addrs[host]
	deadline, hasDeadline := ctx.Deadline()
	switch {
	case cached.IsValid() && b.lastLookupFailed:
		return cached, shortLookupTimeout
	case cached.IsValid():
		return cached, lookupTimeout
	case hasDeadline:
		return cached, time.Until(deadline) * 4 / 5
	}
	return cached, time.Minute
}

// resolveAndDial connects to addr. It fails if the name is not resolved within wait, but establishing the
// connection may take longer.
func (b *Cache) resolveAndDial(ctx context.Context, network, addr string, wait time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type dialResult struct {
		c   net.Conn
		err error
	}
	resolved, done := make(chan bool, 1), make(chan dialResult, 1)
	d := net.Dialer{Resolver: b.resolver, ControlContext: func(context.Context, string, string, syscall.RawConn) error {
		select {
		case resolved <- true: // the name has been resolved
		default:
		}
		return nil
	}}
	go func() {
		c, err := d.DialContext(ctx, network, addr)
		done <- dialResult{c, err}
	}()
	t := time.NewTimer(wait)
	defer t.Stop()
	var result dialResult
	select {
	case <-resolved:
		result = <-done
	case result = <-done:
	case <-t.C:
		go func() {
			if late := <-done; late.c != nil {
				_ = late.c.Close()
			}
		}()
		host, _, _ := net.SplitHostPort(addr)
		result.err = &net.DNSError{Err: "no name server answers", Name: host, IsTimeout: true}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastLookupFailed = isDNSError(result.err)
	return result.c, result.err
}

// save merges resolved into the cache and writes the file if anything has changed.
func (b *Cache) save(resolved map[string]netip.Addr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := maps.Clone(b.addrs)
	maps.Copy(next, resolved)
	if maps.Equal(next, b.addrs) {
		return
	}
	if len(next) > maxNames {
		next = maps.Clone(resolved)
	}
	b.addrs = next
	text, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(b.file, text, 0o600)
	}
	if err != nil {
		b.log.Warn("failed to save the resolved address of a host name",
			"code", reason.StateFileNotSaved, "file", b.file, "error", err)
	}
}

// ExplainLookupError returns an explanation for the operator if err is a failed name lookup, and "" otherwise.
func ExplainLookupError(err error) string {
	var dns *net.DNSError
	switch {
	case !errors.As(err, &dns):
		return ""
	case dns.IsNotFound:
		return "DNS cannot resolve that name on this node: correct it, or use the IP address"
	}
	return "DNS does not answer this node: fix name resolution, or use the IP address"
}
