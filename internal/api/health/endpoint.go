package health

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/bounded"
)

// These constants bound the work that clients can cause, because the daemon runs with real-time priority. Each connection
// carries one request, so the rate of connections is also the rate of requests.
const (
	acceptInterval = 500 * time.Microsecond
	// acceptBurst is smaller than maxPerClient, so that a burst from one balancer does not close its own connections.
	acceptBurst     = 64
	maxPerClient    = 128
	maxConns        = 256
	maxRequestBytes = 4 << 10
	readTimeout     = 5 * time.Second
	// writeTimeout is only a safeguard. A response is the first thing that is sent, so it fits into the socket's buffer.
	writeTimeout = 250 * time.Millisecond
)

const (
	// maxHold is how long a request may wait for a new process to find out what is running. holdPoll is the time between two
	// decisions during that wait.
	maxHold  = 3 * time.Second
	holdPoll = 20 * time.Millisecond
	// closeGrace is how long Serve lets requests finish when it is told to stop. A reload waits only briefly for the node.
	closeGrace = 20 * time.Millisecond
)

// Options holds the parameters of New.
type Options struct {
	Self ids.Node
	// Session identifies this process in the Raft log.
	Session uint64
	// Shadow makes every check fail, because the groups of a shadow cluster are only simulated.
	Shadow bool
	// Clock reads CLOCK_BOOTTIME.
	Clock   func() time.Duration
	State   func() state.State
	Replica func(ids.Resource) Replica
	// Refused, if set, is called for each check that fails only for lack of a lease. It must not block.
	Refused func(core.BalancerRefused)
	// WriteBefore writes b to c before the time at, and reports whether it tried to. It writes nothing after that time.
	WriteBefore func(at time.Duration, c net.Conn, b []byte) (tried bool)
}

// Endpoint answers the health checks of load balancers.
type Endpoint struct {
	opts      Options
	startedAt time.Duration
	serving   atomic.Pointer[core.Serving]
	// leaseMu is held from the last check of a lease until the response has been written, and while serving is replaced.
	leaseMu sync.Mutex
}

// New returns an Endpoint that answers no check with 200 until Publish is called.
func New(o Options) *Endpoint {
	e := &Endpoint{opts: o, startedAt: o.Clock()}
	e.serving.Store(&core.Serving{})
	return e
}

// Publish replaces the core's statement of what this node serves. When it returns, every 200 that was based on an earlier
// statement has been passed to the kernel, so the caller may stop and release a group.
func (e *Endpoint) Publish(s *core.Serving) {
	e.leaseMu.Lock()
	defer e.leaseMu.Unlock()
	e.serving.Store(s)
}

// Serving returns the argument of the latest Publish.
func (e *Endpoint) Serving() *core.Serving { return e.serving.Load() }

// Serve answers the requests that arrive on ln until ctx is done or ln fails. It closes ln.
func (e *Endpoint) Serve(ctx context.Context, ln net.Listener) error {
	ln = server.LimitClients(server.LimitAcceptRate(ln, acceptInterval, acceptBurst), maxPerClient, maxConns, server.ConnClientKey)
	defer ln.Close()
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	conns, closeConns := context.WithCancel(context.Background())
	defer closeConns()
	var wg sync.WaitGroup
	for {
		c, err := ln.Accept()
		if err != nil {
			grace := time.AfterFunc(closeGrace, closeConns)
			wg.Wait()
			grace.Stop()
			return err
		}
		wg.Go(func() {
			defer c.Close()
			defer context.AfterFunc(conns, func() { c.Close() })()
			e.serveConn(conns, c)
		})
	}
}

// serveConn answers one request. It does not use http.Server, which buffers a response and writes it at a time of its own
// choosing.
func (e *Endpoint) serveConn(ctx context.Context, c net.Conn) {
	_ = c.SetReadDeadline(time.Now().Add(readTimeout)) // If the connection is closed, the read fails.
	req, err := http.ReadRequest(bufio.NewReaderSize(io.LimitReader(c, maxRequestBytes), 512))
	if errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) {
		return // A balancer that only tests the port sends nothing.
	}
	if err != nil {
		_ = respond(c, http.MethodGet, http.StatusBadRequest, "invalid request; the health endpoint expects plain HTTP/1.0 or HTTP/1.1 with at most 4 KiB of headers")
		return
	}
	chk, refused := parseCheck(req.Method, req.URL)
	v := verdict{refusal: refused}
	if refused == nil {
		v = e.awaitVerdict(ctx, chk)
	}
	if v.withheld != "" && e.opts.Refused != nil {
		e.opts.Refused(core.BalancerRefused{Group: v.withheld})
	}
	switch {
	case v.refusal != nil:
		_ = respond(c, req.Method, v.refusal.status, v.refusal.text)
	case v.ok && v.lease == "":
		_ = respond(c, req.Method, http.StatusOK, "")
	case !v.ok || !e.respondUnderLease(c, req.Method, v.lease):
		_ = respond(c, req.Method, http.StatusServiceUnavailable, "")
	}
}

// awaitVerdict decides a check. While a new process has not found out what its predecessor left running, it delays a
// negative answer, because a balancer would close the connections of a healthy service. It never delays a positive one.
func (e *Endpoint) awaitVerdict(ctx context.Context, c check) verdict {
	if e.opts.Shadow {
		return verdict{}
	}
	for began := e.opts.Clock(); ; {
		s := e.opts.State()
		f := facts{now: e.opts.Clock(), self: e.opts.Self, serving: e.serving.Load(), state: &s, replica: e.opts.Replica}
		v := decide(f, c)
		// Until the process has announced itself, its configuration may be outdated or missing.
		n := s.Node(e.opts.Self)
		announced := n != nil && n.Session == e.opts.Session
		if !announced {
			v.refusal = nil
		}
		starting := f.now < e.startedAt+maxHold && (!announced || v.awaitsReplicas)
		if v.ok || !starting && (!v.undecided || f.now >= began+maxHold) {
			return v
		}
		if !bounded.Sleep(ctx, holdPoll) {
			return v
		}
	}
}

// respondUnderLease writes a 200 if this node still serves the group, and reports whether it tried to.
//
// The process may be paused between the check and the write. A release cannot overtake the write, because it waits in Publish.
// Fencing ends the process. Only expiry needs neither, so for such a group the kernel enforces the deadline.
func (e *Endpoint) respondUnderLease(c net.Conn, method string, group ids.Group) (tried bool) {
	e.leaseMu.Lock()
	defer e.leaseMu.Unlock()
	switch g := e.serving.Load().Group(group); {
	case !g.Serves(e.opts.Clock()):
		return false
	case g.Expires:
		return e.opts.WriteBefore(g.Until, c, formatResponse(method, http.StatusOK, ""))
	}
	_ = respond(c, method, http.StatusOK, "")
	return true
}

// respond sends a whole response with a single write.
func respond(c net.Conn, method string, status int, text string) error {
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // If the connection is closed, the write fails.
	_, err := c.Write(formatResponse(method, status, text))
	return err
}

// formatResponse returns an HTTP response. If text is empty, the body is the name of the status.
func formatResponse(method string, status int, text string) []byte {
	if text == "" {
		text = http.StatusText(status)
	}
	body := text + "\n"
	if method == http.MethodOptions && (status == http.StatusOK || status == http.StatusServiceUnavailable) {
		body = ""
	}
	b := fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nAllow: GET, HEAD, OPTIONS\r\nCache-Control: no-store\r\nConnection: close\r\n"+
		"Content-Length: %d\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n", status, http.StatusText(status), len(body))
	if method != http.MethodHead {
		b = append(b, body...)
	}
	return b
}
