package mesh

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"net/http/httptrace"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

const (
	// MaxJoinBody is the largest join request or answer, in bytes.
	MaxJoinBody        = 64 << 10
	joinPath           = "/join"
	maxConcurrentJoins = 4
	joinBurst          = 10
	joinRefillInterval = 200 * time.Millisecond // one more request is allowed after each of these
	joinTimeout        = 15 * time.Second
	joinDialTimeout    = 3 * time.Second
	maxJoinAddrs       = 16 // addresses tried by JoinCall
)

// JoinHandler answers one join request of a node that is not yet a member: nobody has authenticated
// it but the secret in its body. A *RemoteError reaches the joining node as it is.
type JoinHandler func(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error)

// ServeJoin answers join requests with h: at most 4 at once and 5 a second (10 in a burst), so that
// guessing a secret is hopeless and a flood costs little. Only a request that has arrived whole counts.
// A handler has 15 s.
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

// tokenBucket is a token bucket: joinBurst at most, one more every joinRefillInterval.
type tokenBucket struct {
	mu         sync.Mutex
	tokens     int
	lastRefill time.Time
}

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

// Errors of JoinCall; test with errors.Is. A wrong cluster is pki.ErrWrongCluster.
var (
	// ErrUnreachable means no address accepted a connection.
	ErrUnreachable = errors.New("no cluster node is reachable")
	// ErrNotPicket means something answered that is not a picket node.
	ErrNotPicket = errors.New("the remote host is not a picket node")
	// ErrJoinUnknown means the request was sent and no answer came: the join may have been carried out.
	ErrJoinUnknown = errors.New("the connection was lost before the response arrived")
)

// JoinCall sends a join request to the first of the addresses that proves to be a node of the cluster
// whose CA the token pins, and returns the answer. Each failure is one sentence: nothing reachable
// (ErrUnreachable), not picket (ErrNotPicket), another cluster (pki.ErrWrongCluster), an answer that
// never came (ErrJoinUnknown; not tried again elsewhere, a token works once), or what the cluster
// said (*RemoteError). now is compared with the certificates that the node shows, before anything is
// sent (*pki.ClockError); zero leaves that out.
func JoinCall(ctx context.Context, addrs []netip.AddrPort, token pki.Token, body []byte, now time.Time) ([]byte, error) {
	return callJoinEndpoint(ctx, dialJoin, addrs, pki.PinConfig(token.CA, ALPNJoin), body, now)
}

// JoinCallWithIdentity is JoinCall for a machine that has joined once. It believes whom its identity believes.
func JoinCallWithIdentity(ctx context.Context, addrs []netip.AddrPort, id *pki.Identity, body []byte) ([]byte, error) {
	return callJoinEndpoint(ctx, dialJoin, addrs, id.OpenConfig(ALPNJoin), body, time.Time{})
}

// dialFunc connects to an address from any local address.
type dialFunc func(context.Context, netip.AddrPort) (net.Conn, error)

func dialJoin(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	d := net.Dialer{Control: limitSegmentSize}
	return d.DialContext(ctx, "tcp", to.String())
}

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
	return nil, fmt.Errorf("join: %w (%s): check the address, that picket is running there, and that no firewall drops TCP port %d",
		ErrUnreachable, strings.Join(dialErrors, "; "), addrs[0].Port())
}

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

// sendJoinRequest makes the one request of a join connection.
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
