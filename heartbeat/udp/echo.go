package udp

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// This file tests whether heartbeats could pass between a node and a machine that is about to join, and that therefore has
// no keys yet. Both sides use the sockets that heartbeats would use.

// echoInterval is the time between two requests on a pair of links that has not responded.
const echoInterval = 100 * time.Millisecond

// EchoResult is the outcome of an echo test for one pair of links.
type EchoResult struct {
	Local, Remote Link
	Answered      bool
}

// echoTest is a running call of TestEcho. Service.mu guards results.
type echoTest struct {
	results  []EchoResult
	answered chan struct{}
}

// TestEcho sends echo requests to the links of a machine that runs an EchoResponder with the same nonce. It returns a
// result for each pair of links that could become a path, as soon as no further path is possible or when ctx is done.
func (s *Service) TestEcho(ctx context.Context, nonce wire.EchoNonce, remote []Link) []EchoResult {
	test := &echoTest{answered: make(chan struct{}, 1)}
	s.mu.Lock()
	pairs := pairLinks(s.links, Peer{Links: remote[:min(len(remote), MaxLinks)]})
	for _, p := range pairs {
		test.results = append(test.results, EchoResult{Local: p.local.Link, Remote: p.remote})
	}
	s.echoTests[nonce] = test
	s.mu.Unlock()
	ticker := time.NewTicker(echoInterval)
	defer ticker.Stop()
	for send := true; s.continueEchoTest(nonce, test, pairs, send) && ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-test.answered:
			send = false
		case <-ticker.C:
			send = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.echoTests[nonce] == test {
		delete(s.echoTests, nonce)
	}
	return test.results
}

// continueEchoTest reports whether a pair remains of which neither link has responded. If send is set, it sends a request
// on each such pair.
func (s *Service) continueEchoTest(nonce wire.EchoNonce, test *echoTest, pairs []*linkPair, send bool) (open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range pairs {
		if slices.ContainsFunc(test.results, func(r EchoResult) bool { return r.Answered && (r.Local == p.local.Link || r.Remote == p.remote) }) {
			continue
		}
		if open = true; send && p.local.sock != nil {
			// A request that cannot be sent gets no reply, which is the result.
			_ = p.local.sock.Send(wire.Echo{Nonce: nonce, From: p.local.Addr}.Encode(), netip.AddrPortFrom(p.remote.Addr, s.opts.Port))
		}
	}
	return open
}

// handleEcho records a reply that arrived on l. It ignores one that arrives after its test has ended.
func (s *Service) handleEcho(l *link, e wire.Echo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	test := s.echoTests[e.Nonce]
	if test == nil || !e.Reply {
		return
	}
	for i, r := range test.results {
		if r.Local == l.Link && r.Remote.Addr == e.From {
			test.results[i].Answered = true
			wake(test.answered)
		}
	}
}

// EchoResponder answers the requests of Service.TestEcho on a machine whose daemon is not running.
type EchoResponder struct {
	sockets []socket
	wg      sync.WaitGroup

	mu      sync.Mutex
	senders []netip.Addr
}

// NewEchoResponder opens the heartbeat port on each link, and answers the requests that carry the nonce until Close is
// called.
func NewEchoResponder(ctx context.Context, links []Link, port uint16, nonce wire.EchoNonce) (*EchoResponder, error) {
	return newEchoResponder(ctx, linuxSystem{}, links, port, nonce)
}

func newEchoResponder(ctx context.Context, sys system, links []Link, port uint16, nonce wire.EchoNonce) (*EchoResponder, error) {
	r := &EchoResponder{}
	for _, l := range links {
		sock, _, err := sys.Open(ctx, l, port)
		if err != nil {
			r.Close()
			return nil, err
		}
		r.sockets = append(r.sockets, sock)
		r.wg.Go(func() { r.serve(sock, l, port, nonce) })
	}
	return r, nil
}

func (r *EchoResponder) serve(sock socket, l Link, port uint16, nonce wire.EchoNonce) {
	buf := make([]byte, wire.MaxPacket)
	for {
		n, _, err := sock.Read(buf)
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return
		}
		e, ok := wire.DecodeEcho(buf[:min(max(n, 0), len(buf))])
		if !ok || e.Reply || e.Nonce != nonce {
			continue
		}
		r.mu.Lock()
		if !slices.Contains(r.senders, e.From) && len(r.senders) < heartbeat.MaxPaths {
			r.senders = append(r.senders, e.From)
		}
		r.mu.Unlock()
		// Like a heartbeat, the reply goes to the link's address, even if NAT has changed the source of the request.
		_ = sock.Send(wire.Echo{Nonce: nonce, From: l.Addr, Reply: true}.Encode(), netip.AddrPortFrom(e.From, port))
	}
}

// Senders returns the link addresses from which requests have arrived.
func (r *EchoResponder) Senders() []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.senders)
}

// Close closes the sockets, so that the daemon can open them.
func (r *EchoResponder) Close() {
	for _, sock := range r.sockets {
		_ = sock.Close()
	}
	r.wg.Wait()
}
