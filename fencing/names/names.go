// Package names finds fence devices that are given by name, also while no name server answers: the one that does may
// run on the machine that is to be fenced. It remembers the address of a device that passed a check, and not what DNS
// said last: a resolver that answers every question with its own address would replace a good one. Only the connection
// uses the remembered address; certificates and known hosts are compared with the name.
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

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

const (
	// lookupTimeout is how long name servers are waited for if an address is remembered, and shortLookupTimeout how long once
	// they have not answered.
	lookupTimeout, shortLookupTimeout = 500 * time.Millisecond, 50 * time.Millisecond
	// maxNames is how many names are remembered. A cluster has fewer devices; a larger file is begun anew.
	maxNames = 256
)

// Cache has the address at which each device last passed a check.
type Cache struct {
	file     string
	log      *slog.Logger
	resolver *net.Resolver // nil: that of the machine

	mu               sync.Mutex
	addrs            map[string]netip.Addr
	lastLookupFailed bool // name servers have not answered the newest question
}

// Open reads the cache. A missing or damaged file is an empty one: the next checks fill it.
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

// Maker makes a fence device for one use.
type Maker func(state.FenceDevice, device.Params) device.Device

// AlwaysLookUp reports whether a device has to be looked up each time: an old address may be another machine's by now,
// and neither the server nor the machine that it switches would show that.
func AlwaysLookUp(d state.FenceDevice, info device.Info) bool {
	return info.Program || d.Trusted() && !info.Certified
}

// WrapMaker makes devices that are found by this cache.
func (b *Cache) WrapMaker(newDevice Maker, infoOf func(state.FenceDevice) device.Info) Maker {
	return func(d state.FenceDevice, params device.Params) device.Device {
		v := &addrTracker{cache: b, alwaysLookUp: AlwaysLookUp(d, infoOf(d))}
		params.Dial = v.dial
		return trackedDevice{newDevice(d, params), v}
	}
}

// Dial connects to something else that is needed when a node is lost, and that proves who it is: call proven once it
// has. A nil Cache remembers nothing.
func (b *Cache) Dial(ctx context.Context, network, addr string) (c net.Conn, confirm func(), err error) {
	if b == nil {
		c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		return c, func() {}, err
	}
	v := &addrTracker{cache: b}
	c, err = v.dial(ctx, network, addr)
	return c, v.saveAddrs, err
}

// trackedDevice remembers the address of a device that passed a check.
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

// addrTracker notes the addresses of one use of a device.
type addrTracker struct {
	cache        *Cache
	alwaysLookUp bool // what is remembered is not used

	mu       sync.Mutex
	resolved map[string]netip.Addr // where each name has led
}

// dial is net.Dialer.DialContext, with the remembered address if the name cannot be looked up. It says so before the
// time is up.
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

// isDNSError reports whether a name was not found. "No such name" counts, too: if the first name server is dead, the
// second one, often a public one, is asked for a name of the site.
func isDNSError(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns)
}

// saveAddrs remembers the addresses of this use.
func (v *addrTracker) saveAddrs() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cache.save(v.resolved)
}

// cachedAddr is the address of a name, if any, and how long name servers are waited for. If none is remembered that is
// most of the time that is left, so that the error still blames the name servers and not the device.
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

// resolveAndDial connects, and gives up where the name is not found within wait. A connection may take longer.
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
		case resolved <- true: // there is an address to connect to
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

// save writes down what is new.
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

// ExplainLookupError says why a device could not be found by its name; "" where that was not the reason.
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
