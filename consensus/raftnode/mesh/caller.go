package mesh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Caller makes calls over persistent connections. It uses HTTP/2 (RFC 9113), so that calls to a peer share one
// connection per link and canceling a call does not close the connection. It is safe for concurrent use.
type Caller struct {
	m    *Mesh
	http *http.Transport
}

// NewCaller returns a Caller that uses m. Close it before closing m.
//
// The Caller has no idle timeout, because with an IdleConnTimeout net/http would open a new connection after
// each such period, whether or not the old one was idle. The server closes a connection that has been idle for
// a minute, but the checks of Watch keep most connections in use. Reuse matters because a handshake costs more
// than any call, and on an overloaded machine handshakes consume the remaining CPU time.
func NewCaller(m *Mesh) *Caller {
	c := &Caller{m: m}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	c.http = &http.Transport{
		Protocols:              &protocols,
		DialContext:            c.dial,
		DisableCompression:     true,
		MaxConnsPerHost:        1, // Calls that arrive during a dial wait for that connection.
		MaxResponseHeaderBytes: 8 << 10,
	}
	return c
}

// dial connects to the peer that the host part of addr names. The port part selects a link instead of a TCP
// port: 80 means any link, and 1000+i means only link i. This gives each link its own connection pool.
func (c *Caller) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	if i := n - 1000; i >= 0 && i < len(c.m.opts.Links) {
		return c.m.DialLink(ctx, ids.Node(host), c.m.opts.Links[i].Name, ALPNCall)
	}
	return c.m.Dial(ctx, ids.Node(host), ALPNCall)
}

// Call sends one request and returns the response. It never retries. The error is a *RemoteError if the remote
// node responded with an error, and otherwise a *CallError, which reports whether the request may have been
// delivered. If ctx has no deadline, the call may block for as long as the connection is open.
func (c *Caller) Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	return c.call(ctx, to, string(to), method, body)
}

func (c *Caller) call(ctx context.Context, to ids.Node, host, method string, body []byte) ([]byte, error) {
	var sent atomic.Bool
	fail := func(err error) ([]byte, error) {
		return nil, &CallError{To: to, Method: method, MayHaveRun: sent.Load(), Err: err}
	}
	if !isValidMethod(method) {
		return fail(fmt.Errorf("method %q is not allowed", method))
	}
	if len(body) > MaxBody {
		return fail(fmt.Errorf("the request is larger than %d bytes", MaxBody))
	}
	// The handler cannot have run before the whole header has been written.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host+callPrefix+method, bytes.NewReader(body))
	if err != nil {
		return fail(err)
	}
	resp, err := c.http.RoundTrip(req)
	if err != nil {
		return fail(err)
	}
	out, err := readResponse(resp, MaxBody)
	var re *RemoteError
	if err != nil && !errors.As(err, &re) {
		return fail(err)
	}
	return out, err
}

// readResponse reads a response of at most limit bytes and closes its body. It returns an error response as a
// *RemoteError.
func readResponse(resp *http.Response, limit int64) ([]byte, error) {
	defer resp.Body.Close()
	out, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	if int64(len(out)) > limit {
		return nil, fmt.Errorf("the answer is larger than %d bytes", limit)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return out, nil
	case statusRemote:
		re := &RemoteError{}
		if err := json.Unmarshal(out, re); err != nil {
			return nil, fmt.Errorf("cannot decode the peer's error: %w", err)
		}
		return nil, re
	}
	return nil, fmt.Errorf("unexpected HTTP status %d: the peer runs a different version of picket", resp.StatusCode)
}

// CallIdempotent is like Call, but hedges the request across links, so the handler may run more than once.
//
// If the best link fails or has not responded within 100 ms, the request is also sent over the next link, and
// the first response is returned. If that response did not come over the best link, the best link is passed to
// Suspect. A link that has no connection yet gets more time, up to a second while its handshake makes progress,
// because the next link may need a handshake as well. Requests that lose the race may keep running for another
// second.
func (c *Caller) CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	links, _ := c.m.LinksTo(to)
	if len(links) < 2 {
		return c.Call(ctx, to, method, body)
	}
	type result struct {
		link string
		out  []byte
		err  error
	}
	results := make(chan result, len(links))
	timer := time.NewTimer(0)
	defer timer.Stop()
	started, inFlight := 0, 0
	var lastStart time.Time // when the latest request was started
	requestCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	defer func() {
		if stop() && inFlight > 0 {
			time.AfterFunc(hedgeLoserGrace, func() { cancel(nil) })
		} else {
			cancel(context.Cause(ctx))
		}
	}()
	var lastErr error
	for started < len(links) || inFlight > 0 {
		select {
		case <-timer.C:
			if started > 0 && time.Since(lastStart) < maxHeadStart && c.m.isHandshakeProgressing(path{peer: to, link: links[started-1]}) {
				timer.Reset(hedgeDelay)
				continue
			}
		case r := <-results:
			inFlight--
			var re *RemoteError
			if r.err == nil || errors.As(r.err, &re) {
				if r.link != links[0] {
					c.m.Suspect(to, links[0])
				}
				return r.out, r.err
			}
			lastErr = r.err
		}
		if started == len(links) || ctx.Err() != nil && started > 0 {
			if inFlight == 0 {
				break
			}
			continue
		}
		l := links[started]
		started++
		inFlight++
		lastStart = time.Now()
		if c.m.hasConn(path{peer: to, link: l}, ALPNCall) {
			timer.Reset(hedgeDelay)
		} else {
			timer.Reset(handshakeGrace)
		}
		i := slices.IndexFunc(c.m.opts.Links, func(x Link) bool { return x.Name == l })
		host := net.JoinHostPort(string(to), strconv.Itoa(1000+i))
		go func() {
			out, err := c.call(requestCtx, to, host, method, body)
			results <- result{l, out, err}
		}()
	}
	return nil, lastErr
}

// Close closes the idle connections.
func (c *Caller) Close() { c.http.CloseIdleConnections() }

// anyPeer is the peer of a path that leads to whichever admitted node has the address.
const anyPeer ids.Node = ""

// CallAddress sends one request to whichever admitted node answers at an address, over a connection that it closes
// afterwards. It returns the name that the node's certificate proves, or "" if the handshake did not complete. A
// machine that is not an admitted node never receives the request. What happens on the connection does not affect the
// mesh's record of any link, because the address need not belong to a peer.
func (c *Caller) CallAddress(ctx context.Context, addr netip.Addr, method string, body []byte) (ids.Node, []byte, error) {
	paths := c.m.pathsTo(anyPeer, []PeerLink{{Addr: addr}}, nil)
	if len(paths) == 0 {
		return "", nil, fmt.Errorf("call %s: no link has an address of the same family", addr)
	}
	conn, err := c.m.dialPaths(ctx, paths, ALPNCall)
	if err != nil {
		return "", nil, fmt.Errorf("call %s: %w", addr, err)
	}
	defer conn.Close()
	oneShot := NewCaller(c.m)
	defer oneShot.Close()
	oneShot.http.DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	out, err := oneShot.Call(ctx, conn.peer, method, body)
	return conn.peer, out, err
}
