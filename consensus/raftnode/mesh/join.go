package mesh

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

const (
	// MaxJoinBody is the maximum size in bytes of a join request or response.
	MaxJoinBody        = 64 << 10
	joinPath           = "/join"
	maxConcurrentJoins = 4
	joinBurst          = 10
	joinRefillInterval = 200 * time.Millisecond // time to earn one more request
	joinTimeout        = 15 * time.Second
	joinDialTimeout    = 3 * time.Second
	maxJoinAddrs       = 16 // addresses that JoinCall accepts
)

// JoinHandler handles a join request from a node that is not yet a member. The connection does not authenticate
// that node; only the secret in the body does. A *RemoteError reaches the joining node unchanged.
type JoinHandler func(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error)

// ServeJoin serves join requests with h. It allows 4 concurrent requests and 5 requests per second, with bursts
// of 10, so that guessing a secret is infeasible and a flood is cheap to handle. A request counts against these
// limits only once it has arrived completely. The handler's context ends after 15 s.
func ServeJoin(m *Mesh, h JoinHandler) (*Server, error) {
	slots := make(chan struct{}, maxConcurrentJoins)
	rate := &tokenBucket{tokens: joinBurst, lastRefill: time.Now()}
	return m.serve(ALPNJoin, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(*Conn)
		if conn == nil || r.URL.Path != joinPath || r.Method != http.MethodPost {
			http.Error(w, "not a picket join", http.StatusNotFound)
			return
		}
		w.Header().Set("Connection", "close")
		body, err := readBody(w, r, MaxJoinBody)
		if err != nil {
			writeResponse(w, nil, err, MaxJoinBody)
			return
		}
		conn.leavePending()
		busy := &RemoteError{CodeBusy, "too many concurrent join requests: wait a moment and try again"}
		if !rate.allow(time.Now()) {
			writeResponse(w, nil, busy, MaxJoinBody)
			return
		}
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		default:
			writeResponse(w, nil, busy, MaxJoinBody)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), joinTimeout)
		defer cancel()
		out, err := h(ctx, addrOf(conn.RemoteAddr()), body)
		writeResponse(w, out, err, MaxJoinBody)
	}), 5*time.Second)
}

// tokenBucket limits the rate of joins. It holds at most joinBurst tokens and gains one every
// joinRefillInterval.
type tokenBucket struct {
	mu         sync.Mutex
	tokens     int
	lastRefill time.Time
}

// allow consumes a token, and reports whether one was available.
func (b *tokenBucket) allow(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := int(now.Sub(b.lastRefill) / joinRefillInterval); n > 0 {
		b.tokens = min(joinBurst, b.tokens+n)
		b.lastRefill = b.lastRefill.Add(time.Duration(n) * joinRefillInterval)
	}
	if b.tokens == 0 {
		return false
	}
	b.tokens--
	return true
}

// JoinCall returns these errors, which callers test with errors.Is. It reports a node of another cluster as
// pki.ErrWrongCluster.
var (
	// ErrUnreachable means that no address accepted a connection.
	ErrUnreachable = errors.New("no cluster node is reachable")
	// ErrNotPicket means that a host accepted the connection but did not complete a picket handshake.
	ErrNotPicket = errors.New("the remote host is not a picket node")
	// ErrJoinUnknown means that the request was sent but no response arrived, so the join may have taken
	// effect.
	ErrJoinUnknown = errors.New("the connection was lost before the response arrived")
)

// JoinCall sends a join request to the first address that proves to be a node of the cluster whose CA the token
// pins, and returns the response. The error is one of the following:
//   - ErrUnreachable, if no address accepts a connection.
//   - ErrNotPicket, if the host is not a picket node.
//   - pki.ErrWrongCluster, if the node belongs to another cluster.
//   - *pki.ClockError, if the node's certificate is not valid at now. This is checked before the request is
//     sent. A zero now skips the check.
//   - ErrJoinUnknown, if no response arrives. The request is not retried at another address, because a token
//     works only once.
//   - *RemoteError, if the cluster rejects the request.
func JoinCall(ctx context.Context, addrs []netip.AddrPort, token pki.Token, body []byte, now time.Time) ([]byte, error) {
	return callJoinEndpoint(ctx, dialJoin, addrs, pki.PinnedClientConfig(token.CA, ALPNJoin), body, now)
}

// JoinCallWithIdentity is like JoinCall, but for a machine that has joined before. It verifies the server with
// id instead of a token.
func JoinCallWithIdentity(ctx context.Context, addrs []netip.AddrPort, id *pki.Identity, body []byte) ([]byte, error) {
	return callJoinEndpoint(ctx, dialJoin, addrs, id.AnonymousClientConfig(ALPNJoin), body, time.Time{})
}

// dialFunc connects to an address from any local address.
type dialFunc func(context.Context, netip.AddrPort) (net.Conn, error)

func dialJoin(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	d := net.Dialer{Control: limitSegmentSize}
	return d.DialContext(ctx, "tcp", to.String())
}

// callJoinEndpoint implements JoinCall with the given dialer and TLS configuration.
func callJoinEndpoint(ctx context.Context, dial dialFunc, addrs []netip.AddrPort, conf *tls.Config, body []byte,
	now time.Time) ([]byte, error) {
	if len(addrs) == 0 || len(addrs) > maxJoinAddrs {
		return nil, fmt.Errorf("join: %d addresses given: 1 to %d are allowed", len(addrs), maxJoinAddrs)
	}
	var notPicketErr error
	var dialErrors []string
	for _, a := range addrs {
		conn, err := connectJoin(ctx, dial, a, conf)
		switch {
		case err == nil && !now.IsZero():
			if err := pki.CheckClock(conn.ConnectionState().PeerCertificates, now); err != nil {
				conn.NetConn().Close()
				return nil, fmt.Errorf("join %s: %w", a, err)
			}
			return sendJoinRequest(ctx, conn, a, body)
		case err == nil:
			return sendJoinRequest(ctx, conn, a, body)
		case errors.Is(err, pki.ErrWrongCluster):
			return nil, fmt.Errorf("join %s: %w: use a token created by this cluster, or the address of the correct cluster; after picket ca rotate, create a new token", a, err)
		case errors.Is(err, ErrNotPicket):
			notPicketErr = fmt.Errorf("join %s: %w", a, err)
		default:
			dialErrors = append(dialErrors, err.Error())
		}
	}
	if notPicketErr != nil {
		return nil, notPicketErr
	}
	return nil, fmt.Errorf("join: %w (%s): check the address, that picket is running there, and that UDP and TCP port %d are open "+
		"in the firewall of every node; see docs/how-to/install.md#open-the-firewall",
		ErrUnreachable, strings.Join(dialErrors, "; "), addrs[0].Port())
}

// connectJoin connects to an address and completes the TLS handshake for a join.
func connectJoin(ctx context.Context, dial dialFunc, to netip.AddrPort, conf *tls.Config) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, joinDialTimeout)
	defer cancel()
	raw, err := dial(ctx, to)
	if err != nil {
		return nil, err
	}
	t := tls.Client(raw, conf)
	err = t.HandshakeContext(ctx)
	if err == nil {
		return t, nil
	}
	raw.Close()
	if errors.Is(err, pki.ErrWrongCluster) {
		return nil, err
	}
	return nil, fmt.Errorf("%w, or it is too busy to respond: %w", ErrNotPicket, err)
}

// sendJoinRequest sends the only request of a join connection, reads the response and closes the connection.
func sendJoinRequest(ctx context.Context, conn *tls.Conn, to netip.AddrPort, body []byte) ([]byte, error) {
	defer conn.NetConn().Close()
	ctx, cancel := context.WithTimeout(ctx, 2*joinTimeout)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://picket"+joinPath, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("join %s: %w", to, err)
	}
	used := false
	tr := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: 8 << 10,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			if used {
				return nil, errors.New("a join request cannot be resent")
			}
			used = true
			return conn, nil
		}}
	defer tr.CloseIdleConnections()
	resp, err := tr.RoundTrip(req)
	var out []byte
	if err == nil {
		out, err = readResponse(resp, MaxJoinBody)
	}
	var re *RemoteError
	switch {
	case err == nil:
		return out, nil
	case errors.As(err, &re):
		return nil, err
	case sent.Load():
		return nil, fmt.Errorf("join %s: %w: %w: the cluster may have admitted this machine; rerun the command with the same token", to, ErrJoinUnknown, err)
	}
	return nil, fmt.Errorf("join %s: %w", to, err)
}

// exportChannelBinding returns the tls-exporter channel binding of a connection (RFC 9266).
func exportChannelBinding(cs tls.ConnectionState) ([]byte, error) {
	return cs.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
}

// ChannelBinding returns 32 bytes that only the two ends of one TLS connection know. ctx must be the context of a
// JoinHandler. A proof that covers these bytes cannot be replayed on, or relayed to, another connection.
func ChannelBinding(ctx context.Context) ([]byte, error) {
	if conn, ok := ctx.Value(connKey{}).(*Conn); ok {
		if t, ok := conn.Conn.(*tls.Conn); ok {
			return exportChannelBinding(t.ConnectionState())
		}
	}
	return nil, errors.New("the request did not arrive on a TLS connection")
}

// UnverifiedJoinCall sends a request on the join stream to a server whose identity is not known in advance.
// request returns the body, given the connection's state and its channel binding. The server is not
// authenticated, so the body must contain no secret, and the caller must authenticate the response. It can
// return a dial error, ErrNotPicket, ErrJoinUnknown or a *RemoteError.
func UnverifiedJoinCall(ctx context.Context, to netip.AddrPort, request func(cs tls.ConnectionState, binding []byte) []byte) ([]byte, error) {
	conn, err := connectJoin(ctx, dialJoin, to, pki.UnverifiedClientConfig(ALPNJoin))
	if err != nil {
		return nil, err
	}
	cs := conn.ConnectionState()
	binding, err := exportChannelBinding(cs)
	if err != nil {
		conn.NetConn().Close()
		return nil, err
	}
	return sendJoinRequest(ctx, conn, to, request(cs, binding))
}
