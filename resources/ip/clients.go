package ip

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// This file tells clients that their connection has ended with the node that had the address. A client that waits for a response sends
// nothing, so it would never be reset. An acknowledgment with a wrong sequence number makes it answer (RFC 9293 3.10.7.4), and this
// node's kernel resets a connection that it does not know. A connection that works is not affected.

const (
	// MaxConnections is the number of connections that one node reports to the others.
	MaxConnections = 20000
	// wakeRounds is the number of calls to Wake that follow the start of an address with packets. One may be lost, and the previous
	// node's last list may arrive late.
	wakeRounds = 5
	// departedMaxAge is how long a node reports the connections of an address that it has given up.
	departedMaxAge = 10 * time.Minute
)

// departedConnections holds the connections that were open when each address last left this node.
type departedConnections struct {
	mu     sync.Mutex
	byAddr map[netip.Addr]departure
}

type departure struct {
	at   time.Time
	list []Connection
}

func (d *departedConnections) record(a netip.Addr, list []Connection) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byAddr == nil {
		d.byAddr = map[netip.Addr]departure{}
	}
	d.byAddr[a] = departure{time.Now(), list[:min(len(list), MaxConnections)]}
}

func (d *departedConnections) all() (list []Connection) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for a, x := range d.byAddr {
		if time.Since(x.at) > departedMaxAge {
			delete(d.byAddr, a)
		} else {
			list = append(list, x.list...)
		}
	}
	return list
}

// Clients knows the connections to the virtual IPs of all nodes. Only Learn is safe for concurrent use.
type Clients struct {
	ns     *namespace
	rounds map[*announcer]int // of each started address

	mu      sync.Mutex
	learned map[ids.Node][]Connection
}

// Open binds c to the calling thread's network namespace. It must precede List and Wake, and the caller must call Close.
func (c *Clients) Open() (err error) {
	c.ns, err = openNamespace()
	return err
}

// Close releases the namespace.
func (c *Clients) Close() error { return c.ns.unref() }

// List returns the sorted connections whose clients the next node that has one of this node's addresses must wake.
func (c *Clients) List() ([]Connection, error) {
	list := c.ns.departed.all()
	if started := slices.DeleteFunc(c.ns.registeredVIPs(), func(a *Address) bool { return a.currentAnnouncer() == nil }); len(started) > 0 {
		all, err := c.ns.listSockets()
		if err != nil {
			return nil, err
		}
		for _, a := range started {
			for _, x := range all[a.opt.Prefix.Addr()] {
				list = append(list, x.connection())
			}
		}
	}
	list = slices.DeleteFunc(list, func(x Connection) bool { return x.Local.Addr() == x.Remote.Addr() }) // Both ends are on this node.
	list = list[:min(len(list), MaxConnections)]
	slices.SortFunc(list, func(a, b Connection) int { return cmp.Or(a.Local.Compare(b.Local), a.Remote.Compare(b.Remote)) })
	return slices.Compact(list), nil
}

// Learn stores the latest result of List on another node.
func (c *Clients) Learn(from ids.Node, list []Connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.learned == nil {
		c.learned = map[ids.Node][]Connection{}
	}
	c.learned[from] = list[:min(len(list), MaxConnections)]
}

// Wake sends a packet to each former client of the addresses that have recently been started. Call it about once a second.
func (c *Clients) Wake() error {
	rounds, due := map[*announcer]int{}, map[netip.Addr][]Connection{}
	for _, a := range c.ns.registeredVIPs() {
		if v := a.currentAnnouncer(); v != nil {
			if rounds[v] = c.rounds[v]; rounds[v] < wakeRounds {
				rounds[v]++
				due[a.opt.Prefix.Addr()] = nil
			}
		}
	}
	if c.rounds = rounds; len(due) == 0 {
		return nil
	}
	known := c.ns.departed.all()
	c.mu.Lock()
	for _, list := range c.learned {
		known = append(known, list...)
	}
	c.mu.Unlock()
	for _, x := range known {
		if list, ok := due[x.Local.Addr()]; ok && x.Remote.IsValid() && x.Remote.Addr().Is4() == x.Local.Addr().Is4() {
			due[x.Local.Addr()] = append(list, x)
		}
	}
	var err error
	var woken []Connection
	for from, list := range due {
		if len(list) > 0 {
			err = errors.Join(err, c.ns.runInside(func() error { return sendStrayACKs(from, list) }))
			woken = append(woken, list...)
		}
	}
	if len(woken) == 0 {
		return nil
	}
	return errors.Join(err, c.resetLocalClients(woken))
}

// resetLocalClients resets the former clients on this node, whose answer may follow a cached IPv6 route to the previous node.
func (c *Clients) resetLocalClients(list []Connection) error {
	all, err := c.ns.listSockets()
	if err != nil {
		return err
	}
	open := map[Connection]tcpSocket{}
	for _, sockets := range all {
		for _, s := range sockets {
			open[s.connection()] = s
		}
	}
	var stale []tcpSocket
	for _, x := range list {
		_, works := open[x]
		if client, ok := open[Connection{x.Remote, x.Local}]; ok && !works {
			stale = append(stale, client)
		}
	}
	return c.ns.abortSockets(stale)
}

// sendStrayACKs sends an acknowledgment on each connection of the address from, unless this node no longer has that.
func sendStrayACKs(from netip.Addr, list []Connection) error {
	family := unix.AF_INET6
	if from.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return fmt.Errorf("cannot open a raw socket: %w", err)
	}
	defer unix.Close(fd)
	if unix.Bind(fd, sockaddrOf(from)) != nil {
		return nil
	}
	// Packets for clients that are gone stay in the buffer until neighbor discovery fails.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, MaxConnections<<10)
	for _, x := range list {
		_ = unix.Sendto(fd, strayACK(x), 0, sockaddrOf(x.Remote.Addr())) // One unreachable client must not affect the others.
	}
	return nil
}

func sockaddrOf(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}

// strayACK returns a TCP header whose sequence and acknowledgment numbers are 0.
func strayACK(x Connection) []byte {
	const size, flagACK = 20, 0x10
	b := make([]byte, size)
	binary.BigEndian.PutUint16(b, x.Local.Port())
	binary.BigEndian.PutUint16(b[2:], x.Remote.Port())
	b[12], b[13], b[14] = size/4<<4, flagACK, 0x10 // The last is the high byte of the window.
	sum := uint32(unix.IPPROTO_TCP + size)         // the rest of the pseudo-header (RFC 9293 3.1)
	for word := range slices.Chunk(slices.Concat(x.Local.Addr().AsSlice(), x.Remote.Addr().AsSlice(), b), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(b[16:], ^uint16(sum+sum>>16))
	return b
}
