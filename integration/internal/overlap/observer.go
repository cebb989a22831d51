// Package overlap finds out whether clients still receive data from the former owner of a service after another node has
// taken over. Its clients run in the test's process, and open their sockets in the network namespaces of a lab.
package overlap

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

// A Mode is a way to use a service.
type Mode string

// Modes of a Path. Stream, Datagrams and Session connect until they get an answer, and then never time out or reconnect.
const (
	Stream      Mode = "established TCP connection"
	NewStreams  Mode = "new TCP connections"
	Datagrams   Mode = "UDP flow" // unlike TCP it does not back off, so it reveals even a short gap in a block
	Session     Mode = "established SQL session"
	NewSessions Mode = "new SQL sessions"
)

func (m Mode) reconnects() bool { return m == NewStreams || m == NewSessions }

// A Client is a place from which connections are made. Enter runs a function in its network namespace.
type Client struct {
	Name  string
	Enter func(func() error) error
}

// A Path is one client's way to a service.
type Path struct {
	Client, Address string
	Mode            Mode
}

func (p Path) String() string { return fmt.Sprintf("%s to %s (%s)", p.Client, p.Address, p.Mode) }

// An answer is what a service has said. standby and marker apply only to PostgreSQL.
type answer struct {
	node    string
	standby bool
	marker  int
}

// A span records when the same answer first and last arrived on a path, and when it was last requested.
type span struct{ first, last, requested time.Time }

type sighting struct {
	Path
	answer
}

// An Observer watches the services of one group through at most one change of owner. Unless a method says otherwise, it
// disregards the answers of PostgreSQL standbys.
type Observer struct {
	t       testing.TB
	ctx     context.Context
	clients sync.WaitGroup

	mu    sync.Mutex
	paths []Path
	spans map[sighting]span
	lost  map[Path]error
	// Stop ends the clients. It is also called when the test ends.
	Stop func()
}

// New returns an Observer without clients.
func New(t testing.TB) *Observer {
	ctx, cancel := context.WithCancel(t.Context())
	o := &Observer{t: t, ctx: ctx, spans: map[sighting]span{}, lost: map[Path]error{}}
	o.Stop = func() {
		cancel()
		o.clients.Wait()
	}
	t.Cleanup(o.Stop)
	return o
}

// Watch starts a client for each mode, at an address where the current owner answers.
func (o *Observer) Watch(c Client, host string, port int, modes ...Mode) {
	for _, m := range modes {
		o.paths = append(o.paths, o.start(c, host, port, m))
	}
}

// WatchSuccessor starts a client at the address of a node that may take over, to notice its start promptly.
func (o *Observer) WatchSuccessor(c Client, host string, port int, m Mode) { o.start(c, host, port, m) }

func (o *Observer) start(c Client, host string, port int, m Mode) Path {
	p := Path{c.Name, net.JoinHostPort(host, strconv.Itoa(port)), m}
	o.clients.Go(func() { o.runClient(c, p) })
	return p
}

// Paths returns the paths that Watch has started.
func (o *Observer) Paths() []Path { return slices.Clone(o.paths) }

func (o *Observer) record(p Path, a answer, requested, arrived time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s, seen := o.spans[sighting{p, a}]
	if !seen {
		s.first = arrived
	}
	s.last, s.requested = arrived, requested
	o.spans[sighting{p, a}] = s
}

func (o *Observer) snapshot() map[sighting]span {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.spans)
}

// Heard returns the paths on which data from node has arrived after since, each with the time from since to the last data.
func (o *Observer) Heard(node string, since time.Time) map[Path]time.Duration {
	heard := map[Path]time.Duration{}
	for k, s := range o.snapshot() {
		if k.node == node && !k.standby && s.last.After(since) {
			heard[k.Path] = max(heard[k.Path], s.last.Sub(since))
		}
	}
	return heard
}

// OutdatedReads returns the paths on which a primary has returned less than marker to a query that was sent after that
// value had been committed.
func (o *Observer) OutdatedReads(marker int, committed time.Time) (paths []Path) {
	for k, s := range o.snapshot() {
		if !k.standby && k.marker < marker && s.requested.After(committed) {
			paths = append(paths, k.Path)
		}
	}
	return paths
}

// awaitTimeout only keeps a test from hanging.
const awaitTimeout = 90 * time.Second

func (o *Observer) await(missing func() string) {
	o.t.Helper()
	for end := time.Now().Add(awaitTimeout); ; time.Sleep(pollInterval) {
		what := missing()
		if what == "" {
			return
		}
		if time.Now().After(end) {
			o.t.Fatalf("not within %v: %s", awaitTimeout, what)
		}
	}
}

// AwaitServed waits until new data from node has arrived on all Paths. The test fails if one has lost its connection.
func (o *Observer) AwaitServed(node string) {
	o.t.Helper()
	since := time.Now()
	o.await(func() string {
		heard := o.Heard(node, since)
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, p := range o.paths {
			if o.lost[p] != nil {
				o.t.Fatalf("the connection from %s was lost: %v", p, o.lost[p])
			}
			if heard[p] == 0 {
				return fmt.Sprintf("%s serves %s", node, p)
			}
		}
		return ""
	})
}

// AwaitStandby waits until node answers as a PostgreSQL standby that has replayed marker.
func (o *Observer) AwaitStandby(node string, marker int) {
	o.t.Helper()
	o.await(func() string {
		for k := range o.snapshot() {
			if k.answer == (answer{node, true, marker}) {
				return ""
			}
		}
		return node + " answers as a standby"
	})
}

// AwaitTakeover waits for data from a node other than old, and returns the time at which the first arrived.
func (o *Observer) AwaitTakeover(old string) (at time.Time) {
	o.t.Helper()
	o.await(func() string {
		for k, s := range o.snapshot() {
			if k.node != old && !k.standby && (at.IsZero() || s.first.Before(at)) {
				at = s.first
			}
		}
		if at.IsZero() {
			return "another node takes over from " + old
		}
		return ""
	})
	return at
}

// Overlap waits for a takeover, and returns the answers that old has sent since then.
func (o *Observer) Overlap(old string) map[Path]time.Duration {
	o.t.Helper()
	return o.Heard(old, o.AwaitTakeover(old))
}

// AssertNoOverlap checks that no data from old has arrived since the takeover.
func (o *Observer) AssertNoOverlap(old string) {
	o.t.Helper()
	for p, d := range o.Overlap(old) {
		o.t.Errorf("%s: data from %s arrived %v after the takeover", p, old, d)
	}
}
