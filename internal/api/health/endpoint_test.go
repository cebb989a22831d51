package health

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/deadline"
)

// pipeListener is a listener for in-memory connections, which work under the virtual clock of synctest.
type pipeListener struct {
	backlog chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *pipeListener) Addr() net.Addr { return nil }

type pipeConn struct {
	net.Conn
	from net.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return c.from }

// testEndpoint is an Endpoint of the active node of the group db. Its lease lasts for an hour.
type testEndpoint struct {
	*Endpoint
	node *node
	ln   *pipeListener
}

// withEndpoint runs test in a synctest bubble, with an endpoint whose options adjust has changed.
func withEndpoint(t *testing.T, adjust func(*Options), test func(*testEndpoint)) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		e := &testEndpoint{node: newNode("n1", service), ln: &pipeListener{backlog: make(chan net.Conn), closed: make(chan struct{})}}
		o := Options{
			Self: "n1", Session: 7,
			Clock:   func() time.Duration { return time.Since(began) },
			State:   func() state.State { return e.node.state },
			Replica: func(ids.Resource) Replica { return e.node.replica },
		}
		if adjust != nil {
			adjust(&o)
		}
		e.Endpoint = New(o)
		e.publish(func(g *core.ServedGroup) { g.Until = time.Hour })
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = e.Serve(ctx, e.ln) })
		defer wg.Wait()
		defer stop()
		test(e)
	})
}

func (e *testEndpoint) publish(change func(*core.ServedGroup)) {
	change(&e.node.served)
	e.Publish(e.node.serving())
}

// dial connects from 10.0.0.host.
func (e *testEndpoint) dial(host byte) net.Conn {
	client, server := net.Pipe()
	e.ln.backlog <- pipeConn{server, &net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: 1}}
	return client
}

// exchange sends a request on c and returns everything that the endpoint sends before it closes the connection.
func exchange(c net.Conn, request string) string {
	defer c.Close()
	go io.WriteString(c, request)
	response, _ := io.ReadAll(c)
	return string(response)
}

// statusOf returns the status in a response, or 0 if the response is invalid.
func statusOf(response string) int {
	r, err := http.ReadResponse(bufio.NewReader(strings.NewReader(response)), nil)
	if err != nil {
		return 0
	}
	return r.StatusCode
}

const checkRequest = "GET /groups/db HTTP/1.1\r\nHost: n1\r\n\r\n"

func (e *testEndpoint) check() int { return statusOf(exchange(e.dial(1), checkRequest)) }

func TestMethods(t *testing.T) {
	withEndpoint(t, nil, func(e *testEndpoint) {
		for _, c := range []struct {
			request string
			status  int
			hasBody bool
		}{
			{checkRequest, 200, true},
			{"HEAD /groups/db HTTP/1.1\r\nHost: n1\r\n\r\n", 200, false},
			{"OPTIONS /groups/db HTTP/1.0\r\n\r\n", 200, false}, // HAProxy's default has no Host header.
			{"OPTIONS /groups/other HTTP/1.0\r\n\r\n", 503, false},
			{"GET / HTTP/1.0\r\n\r\n", 404, true},
			{"POST /groups/db HTTP/1.0\r\n\r\n", 405, true},
			{"hello\r\n\r\n", 400, true},
			{"GET /groups/db HTTP/1.0\r\nX: " + strings.Repeat("x", maxRequestBytes) + "\r\n\r\n", 400, true},
		} {
			response := exchange(e.dial(1), c.request)
			if _, body, _ := strings.Cut(response, "\r\n\r\n"); statusOf(response) != c.status || (body != "") != c.hasBody {
				t.Errorf("%.40q: got %q, want status %d and a body: %t", c.request, response, c.status, c.hasBody)
			}
		}
	})
}

// TestLeaseIsCheckedAtRequestTime checks that the answer turns to 503 although the core publishes nothing more, even on a
// connection that was accepted in time.
func TestLeaseIsCheckedAtRequestTime(t *testing.T) {
	withEndpoint(t, nil, func(e *testEndpoint) {
		time.Sleep(time.Hour - time.Second)
		early := e.dial(1)
		before := e.check()
		time.Sleep(time.Second)
		if after := statusOf(exchange(early, checkRequest)); before != 200 || after != 503 {
			t.Errorf("got %d before the end of the lease and %d at its end, want 200 and 503", before, after)
		}
	})
}

// TestWithdrawalOvertakesADecision checks that a 200 that was decided is not sent once the core has withdrawn the group.
func TestWithdrawalOvertakesADecision(t *testing.T) {
	var duringDecision func()
	withEndpoint(t, func(o *Options) {
		o.Replica = func(ids.Resource) Replica { duringDecision(); return Replica{Ready: true} }
	}, func(e *testEndpoint) {
		e.node.state.Groups[0].Held = []state.ResourceConfig{clone}
		duringDecision = func() { e.publish(func(g *core.ServedGroup) { g.Status = core.ServiceUnavailable }) }
		if got := e.check(); got != 503 {
			t.Errorf("got %d, want 503", got)
		}
	})
}

// TestExpiringGroupIsAnsweredUnderADeadline checks that the 200 for such a group is written only through Options.WriteBefore,
// and that Publish cannot run at the same time.
func TestExpiringGroupIsAnsweredUnderADeadline(t *testing.T) {
	var endpoint *Endpoint
	late := false
	withEndpoint(t, func(o *Options) {
		o.WriteBefore = func(at time.Duration, c net.Conn, b []byte) bool {
			if at != time.Hour || endpoint.leaseMu.TryLock() {
				t.Errorf("the write has the deadline %v, or does not hold the lock", at)
			}
			if late {
				return false
			}
			_, _ = c.Write(b) // The client checks what arrives.
			return true
		}
	}, func(e *testEndpoint) {
		endpoint = e.Endpoint
		e.publish(func(g *core.ServedGroup) { g.Expires = true })
		inTime := e.check()
		late = true
		if tooLate := e.check(); inTime != 200 || tooLate != 503 {
			t.Errorf("got %d in time and %d too late, want 200 and 503", inTime, tooLate)
		}
	})
}

// TestAdoptionDelaysTheAnswer checks that a request waits for a new process to adopt the group, but not forever, and that an
// ordinary 503 does not wait.
func TestAdoptionDelaysTheAnswer(t *testing.T) {
	withEndpoint(t, nil, func(e *testEndpoint) {
		expect := func(status core.ServiceStatus, want int, after time.Duration) {
			t.Helper()
			e.publish(func(g *core.ServedGroup) { g.Status = status })
			began := time.Now()
			if got := e.check(); got != want || (time.Since(began)-after).Abs() > holdPoll {
				t.Errorf("got %d after %v, want %d after %v", got, time.Since(began), want, after)
			}
		}
		expect(core.ServiceUnavailable, 503, 0)
		expect(core.ServiceAdopting, 503, maxHold)
		time.AfterFunc(time.Second, func() {
			e.Publish(&core.Serving{Groups: []core.ServedGroup{{Name: "db", Status: core.ServiceAvailable, Until: time.Hour}}})
		})
		expect(core.ServiceAdopting, 200, time.Second)
	})
}

func TestShadowClusterNeverAnswers200(t *testing.T) {
	withEndpoint(t, func(o *Options) { o.Shadow = true }, func(e *testEndpoint) {
		if got := e.check(); got != 503 {
			t.Errorf("got %d, want 503", got)
		}
	})
}

// TestSlowClientsDoNotLockOutTheBalancer checks that connections that never finish their request are bounded in number and in
// time, and that they displace each other rather than a balancer's connection.
func TestSlowClientsDoNotLockOutTheBalancer(t *testing.T) {
	withEndpoint(t, nil, func(e *testEndpoint) {
		balancer := e.dial(1)
		var open atomic.Int64
		for i := range 10 * maxConns {
			c := e.dial(byte(2 + i%20))
			open.Add(1)
			go func() {
				_, _ = io.WriteString(c, "GET /gro")
				_, _ = io.ReadAll(c)
				open.Add(-1)
			}()
		}
		if synctest.Wait(); open.Load() > maxConns {
			t.Errorf("%d connections are open, want at most %d", open.Load(), maxConns)
		}
		if old, fresh := statusOf(exchange(balancer, checkRequest)), e.check(); old != 200 || fresh != 200 {
			t.Errorf("the balancer got %d on its old connection and %d on a new one, want 200", old, fresh)
		}
		if time.Sleep(readTimeout + time.Second); open.Load() != 0 {
			t.Errorf("%d connections have outlasted the read timeout", open.Load())
		}
	})
}

// TestFloodIsPaced checks that clients cannot make the endpoint work faster than its limit.
func TestFloodIsPaced(t *testing.T) {
	withEndpoint(t, nil, func(e *testEndpoint) {
		const requests = 1000
		began := time.Now()
		for range requests {
			e.check()
		}
		if took, least := time.Since(began), (requests-acceptBurst-1)*acceptInterval; took < least {
			t.Errorf("%d requests took %v of virtual time, want at least %v", requests, took, least)
		}
	})
}

// FuzzRequest checks that a node that serves nothing never answers 200, and that no response contains anything of the
// cluster or of the request.
func FuzzRequest(f *testing.F) {
	for _, seed := range []string{
		checkRequest, "OPTIONS / HTTP/1.0\r\n\r\n", "HEAD /groups/db/replica?lag=1.5GB HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET http://secret/groups/secret/secret?secret=1 HTTP/1.1\r\n\r\n", "CONNECT a:1 HTTP/1.1\r\n\r\n", "\x16\x03\x01",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, request string) {
		withEndpoint(t, nil, func(e *testEndpoint) {
			e.publish(func(g *core.ServedGroup) { g.Status = core.ServiceUnavailable })
			response := exchange(e.dial(1), request)
			if status := statusOf(response); response != "" && status < 400 || strings.Contains(response, "secret") || strings.Contains(response, "db") {
				t.Errorf("got %q", response)
			}
		})
	})
}

// TestExpiringGroupIsAnsweredOnASocket checks that the real deadline can be used with the connections that Serve accepts.
func TestExpiringGroupIsAnsweredOnASocket(t *testing.T) {
	n := newNode("n1", service)
	n.served.Expires, n.served.Until = true, deadline.Now()+time.Hour
	e := New(Options{
		Self: "n1", Session: 7, Clock: deadline.Now,
		State:       func() state.State { return n.state },
		WriteBefore: func(at time.Duration, c net.Conn, b []byte) bool { return deadline.WriteConn(at, c, b) == nil },
	})
	e.Publish(n.serving())
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go e.Serve(t.Context(), ln)
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if got := exchange(c, "GET /groups/db HTTP/1.0\r\n\r\n"); statusOf(got) != 200 {
		t.Errorf("got %q, want 200", got)
	}
}
