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
	// lookupTimeout is how long name servers are waited for if an address is remembered, and shortTimeout how long once
	// they have not answered.
	lookupTimeout, shortTimeout = 500 * time.Millisecond, 50 * time.Millisecond
	// maxNames is how many names are remembered. A cluster has fewer devices; a larger file is begun anew.
	maxNames = 256
)

// Cache has the address at which each device last passed a check.
type Cache struct {
	file     string
	log      *slog.Logger
	resolver *net.Resolver // nil: that of the machine

	mu    sync.Mutex
	known map[string]netip.Addr
	slow  bool // name servers have not answered the newest question
}

// Open reads the cache. A missing or damaged file is an empty one: the next checks fill it.
func Open(file string, log *slog.Logger) *Cache {
	b := &Cache{file: file, log: log, known: map[string]netip.Addr{}}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &b.known)
	}
	if err != nil || b.known == nil {
		b.known = map[string]netip.Addr{}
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
func AlwaysLookUp(d state.FenceDevice, is device.Info) bool {
	return is.Program || d.Trusted() && !is.Certified
}

// Device makes devices that are found by this cache.
func (b *Cache) Device(make Maker, about func(state.FenceDevice) device.Info) Maker {
	return func(d state.FenceDevice, use device.Params) device.Device {
		v := &tracker{book: b, alwaysLookUp: AlwaysLookUp(d, about(d))}
		use.Dial = v.dial
		return trackedDevice{make(d, use), v}
	}
}

// Dial connects to something else that is needed when a node is lost, and that proves who it is: call proven once it
// has. A nil Cache remembers nothing.
func (b *Cache) Dial(ctx context.Context, network, addr string) (c net.Conn, proven func(), err error) {
	if b == nil {
		c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		return c, func() {}, err
	}
	v := &tracker{book: b}
	c, err = v.dial(ctx, network, addr)
	return c, v.confirm, err
}

// trackedDevice remembers the address of a device that passed a check.
type trackedDevice struct {
	device.Device
	v *tracker
}

func (d trackedDevice) Verify(ctx context.Context) (fencing.Status, error) {
	st, err := d.Device.Verify(ctx)
	if err == nil && st.Identity != fencing.IdentityUnproven {
		d.v.confirm()
	}
	return st, err
}

// tracker notes the addresses of one use of a device.
type tracker struct {
	book         *Cache
	alwaysLookUp bool // what is remembered is not used

	mu sync.Mutex
	at map[string]netip.Addr // where each name has led
}

// dial is net.Dialer.DialContext, with the remembered address if the name cannot be looked up. It says so before the
// time is up.
func (v *tracker) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, no := netip.ParseAddr(host); err != nil || no == nil {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	known, wait := v.book.remembered(ctx, host)
	if v.alwaysLookUp {
		known = netip.Addr{}
	}
	c, err := v.book.lookUp(ctx, network, addr, wait)
	if missing(err) && known.IsValid() {
		v.book.log.Warn("failed to resolve a host name; using its last working address", "code", reason.NameLookupFailed, "name", host,
			"address", known, "error", err)
		return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(known.String(), port))
	}
	if err == nil {
		if at, err := netip.ParseAddrPort(c.RemoteAddr().String()); err == nil {
			v.mu.Lock()
			defer v.mu.Unlock()
			if v.at == nil {
				v.at = map[string]netip.Addr{}
			}
			v.at[host] = at.Addr().Unmap()
		}
	}
	return c, err
}

// missing reports whether a name was not found. "No such name" counts, too: if the first name server is dead, the
// second one, often a public one, is asked for a name of the site.
func missing(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns)
}

// confirm remembers the addresses of this use.
func (v *tracker) confirm() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.book.save(v.at)
}

// remembered is the address of a name, if any, and how long name servers are waited for. If none is remembered that is
// most of the time that is left, so that the error still blames the name servers and not the device.
func (b *Cache) remembered(ctx context.Context, host string) (netip.Addr, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := b.known[host]
	at, bounded := ctx.Deadline()
	switch {
	case known.IsValid() && b.slow:
		return known, shortTimeout
	case known.IsValid():
		return known, lookupTimeout
	case bounded:
		return known, time.Until(at) * 4 / 5
	}
	return known, time.Minute
}

// lookUp connects, and gives up where the name is not found within wait. A connection may take longer.
func (b *Cache) lookUp(ctx context.Context, network, addr string, wait time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type end struct {
		c   net.Conn
		err error
	}
	found, done := make(chan bool, 1), make(chan end, 1)
	d := net.Dialer{Resolver: b.resolver, ControlContext: func(context.Context, string, string, syscall.RawConn) error {
		select {
		case found <- true: // there is an address to connect to
		default:
		}
		return nil
	}}
	go func() {
		c, err := d.DialContext(ctx, network, addr)
		done <- end{c, err}
	}()
	t := time.NewTimer(wait)
	defer t.Stop()
	var e end
	select {
	case <-found:
		e = <-done
	case e = <-done:
	case <-t.C:
		go func() {
			if late := <-done; late.c != nil {
				_ = late.c.Close()
			}
		}()
		host, _, _ := net.SplitHostPort(addr)
		e.err = &net.DNSError{Err: "no name server answers", Name: host, IsTimeout: true}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slow = missing(e.err)
	return e.c, e.err
}

// save writes down what is new.
func (b *Cache) save(at map[string]netip.Addr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := maps.Clone(b.known)
	maps.Copy(next, at)
	if maps.Equal(next, b.known) {
		return
	}
	if len(next) > maxNames {
		next = maps.Clone(at)
	}
	b.known = next
	text, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(b.file, text, 0o600)
	}
	if err != nil {
		b.log.Warn("failed to save the resolved address of a host name",
			"code", reason.StateFileNotSaved, "file", b.file, "error", err)
	}
}

// Missing says why a device could not be found by its name; "" where that was not the reason.
func Missing(err error) string {
	var dns *net.DNSError
	switch {
	case !errors.As(err, &dns):
		return ""
	case dns.IsNotFound:
		return "DNS cannot resolve that name on this node: correct it, or use the IP address"
	}
	return "DNS does not answer this node: fix name resolution, or use the IP address"
}
