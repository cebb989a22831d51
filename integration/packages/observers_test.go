//go:build integration && slow

package packages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// An addressWatch follows the virtual IP in the kernels of all machines. It fails the test if two of them have it.
type addressWatch struct {
	t        *testing.T
	mu       sync.Mutex
	machines map[string]*netlink.Handle
	arrivals []arrival
}

// An arrival records that the virtual IP appeared on a machine other than the one that had it last.
type arrival struct {
	node string
	at   time.Time
}

func (a arrival) String() string { return a.node + " at " + a.at.Format("15:04:05.000") }

func newAddressWatch(t *testing.T) *addressWatch {
	return &addressWatch{t: t, machines: map[string]*netlink.Handle{}}
}

// watch follows one boot of a machine until stop is called.
func (w *addressWatch) watch(name string, ns netns.NsHandle) (stop func()) {
	handle, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		w.t.Fatal(err)
	}
	updates, done := make(chan netlink.AddrUpdate), make(chan struct{})
	if err := netlink.AddrSubscribeAt(ns, updates, done); err != nil {
		w.t.Fatal(err)
	}
	w.mu.Lock()
	w.machines[name] = handle
	w.mu.Unlock()
	go func() {
		for u := range updates {
			if u.NewAddr && u.LinkAddress.IP.String() == virtualIP {
				w.added(name)
			}
		}
	}()
	return sync.OnceFunc(func() {
		close(done)
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.machines, name)
		handle.Close()
	})
}

func (w *addressWatch) added(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.arrivals) == 0 || w.arrivals[len(w.arrivals)-1].node != name {
		w.arrivals = append(w.arrivals, arrival{name, time.Now()})
	}
	for other := range w.machines {
		// The machines cannot be read at the same instant, so read one before and after the other.
		if other != name && w.holds(name) && w.holds(other) && w.holds(name) {
			w.t.Errorf("%s and %s both have the virtual IP", name, other)
		}
	}
}

func (w *addressWatch) holds(name string) bool {
	handle := w.machines[name]
	if handle == nil {
		return false
	}
	list, _ := handle.AddrList(nil, unix.AF_INET) // An interrupted dump still lists addresses that exist.
	return slices.ContainsFunc(list, func(a netlink.Addr) bool { return a.IP.String() == virtualIP })
}

// arrivalsSince returns the moves of the virtual IP after the given time.
func (w *addressWatch) arrivalsSince(start time.Time) []arrival {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.arrivals), func(a arrival) bool { return a.at.Before(start) })
}

const probeInterval = 20 * time.Millisecond

// A prober is a client that starts a request to the virtual IP at a fixed interval, whatever became of the earlier ones.
type prober struct {
	mu     sync.Mutex
	probes []*probe // in the order in which they started
	stop   func()
}

type probe struct {
	start, end time.Time // end is zero while the request is in progress
	server     string    // empty if the request failed
}

// An outage is the time between two successful requests that have failed requests between them. It continues
// until the requests have succeeded for a second.
type outage struct {
	start, end time.Time
	from, to   string // the machines that answered before and after
}

func (o outage) length() time.Duration { return o.end.Sub(o.start) }

func (o outage) String() string {
	return fmt.Sprintf("%v from %s to %s at %s", o.length().Round(time.Millisecond), o.from, o.to, o.start.Format("15:04:05.000"))
}

func (f *fleet) startProber() *prober {
	f.awaitServer("")
	p := &prober{}
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(probeInterval); ctx.Err() == nil; <-tick {
			request := &probe{start: time.Now()}
			p.mu.Lock()
			p.probes = append(p.probes, request)
			p.mu.Unlock()
			running.Go(func() {
				server := f.requestServerName()
				p.mu.Lock()
				defer p.mu.Unlock()
				request.end, request.server = time.Now(), server
			})
		}
	})
	p.stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(p.stop)
	return p
}

// requestServerName returns the name of the machine that answers at the virtual IP, or "" if the request fails.
func (f *fleet) requestServerName() string {
	var conn net.Conn
	err := f.lan.Do(func() error {
		// A single SYN, because a retransmission would hide an outage. The kernel enforces the limit, so a test
		// process that is short of processor time does not report outages of its own.
		dialer := net.Dialer{Control: withoutRetransmission}
		var err error
		conn, err = dialer.Dial("tcp", virtualIP+":80")
		return err
	})
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n") // After a failed write, there is no response either.
	response, _ := io.ReadAll(conn)
	_, body, _ := strings.Cut(string(response), "\r\n\r\n")
	return strings.TrimSpace(body)
}

func withoutRetransmission(_, _ string, c syscall.RawConn) (err error) {
	controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 900) })
	return errors.Join(controlErr, err)
}

// outages returns the number of requests that have ended, and their outages. If the last of those requests failed, the
// last outage has no machine in its field to.
func (p *prober) outages() (requests int, list []outage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var current outage
	failing := false
	for _, r := range p.probes {
		if r.end.IsZero() {
			break
		}
		requests++
		current.end = r.end
		if r.server == "" {
			// A service that is stopping can drop one request and still answer the next.
			if n := len(list) - 1; !failing && n >= 0 && r.start.Sub(list[n].end) < time.Second {
				current.start, current.from, list = list[n].start, list[n].from, list[:n]
			}
			failing = true
			continue
		}
		if failing {
			current.to = r.server
			list = append(list, current)
		}
		current, failing = outage{start: r.start, from: r.server}, false
	}
	if failing {
		list = append(list, current)
	}
	return requests, list
}

// A quorumWatch polls the daemons of a three-node cluster. It fails the test unless two of them have quorum every time.
type quorumWatch struct {
	mu      sync.Mutex
	clients map[string]*control.Client
	samples int
	stop    func()
}

func (f *fleet) watchQuorum() *quorumWatch {
	w := &quorumWatch{clients: map[string]*control.Client{}}
	for name, n := range f.nodes {
		w.follow(name, n.machine)
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(250 * time.Millisecond); ; <-tick {
			quorate := w.poll(ctx)
			if ctx.Err() != nil {
				return
			}
			if w.samples++; len(quorate) < 2 {
				f.t.Errorf("at %s, only %q had quorum", time.Now().Format("15:04:05.000"), quorate)
			}
		}
	})
	w.stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(w.stop)
	return w
}

// follow makes the watch poll a new boot of a machine.
func (w *quorumWatch) follow(name string, m machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clients[name] = m.client()
}

// poll returns the nodes that report quorum.
func (w *quorumWatch) poll(ctx context.Context) (quorate []string) {
	w.mu.Lock()
	clients := maps.Clone(w.clients)
	w.mu.Unlock()
	var requests sync.WaitGroup
	var mu sync.Mutex
	for name, client := range clients {
		requests.Go(func() {
			if status, err := client.Status(ctx); err == nil && status.Quorum.OK {
				mu.Lock()
				defer mu.Unlock()
				quorate = append(quorate, name)
			}
		})
	}
	requests.Wait()
	return quorate
}
