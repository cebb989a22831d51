package witness

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/internal/display"
)

// Options identifies the cluster and the node that use a witness server. Its functions are called whenever a
// request needs them, so their results may change.
type Options struct {
	// Cluster is the cluster ID.
	Cluster string
	// Identity returns this node's identity.
	Identity func() *pki.Identity
	// Keys returns the pki.KeyHash of every node that the Raft log has admitted. It returns none until this
	// node has read the log.
	Keys func() []string
	// Index returns the index of a Raft log entry that the result of Keys reflects. The server ignores a key
	// list that is older than the one that it has. If Index is nil, the list that arrives last applies.
	Index func() uint64
	// Names caches the IP address of a server that is given by host name. It may be nil.
	Names *names.Cache
}

// A connection that has been idle for idleThreshold is replaced unless it responds within idleConnTimeout. A
// router may have silently dropped its state, and a claim has only about a second to complete.
const idleThreshold, idleConnTimeout = 2 * time.Second, 300 * time.Millisecond

var errKeyMismatch = errors.New("the witness's key does not match the address: if the witness was reinstalled, " +
	"run picket witness add on the witness host, then run the command that it prints on this node")

// store implements vote.Store as the client of a witness server.
type store struct {
	addr Address
	opts Options
	conn atomic.Pointer[serverConn]
}

// serverConn is a connection to the witness server.
type serverConn struct {
	Conn
	tcp      net.Conn
	lastUsed time.Time
}

// New returns the store for a cluster at an address. The store connects on its first call and keeps the
// connection open.
func New(addr Address, opt Options) vote.Store { return &store{addr: addr, opts: opt} }

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	_, err := s.call(ctx, Request{Op: OpOffer, Epoch: e})
	return err
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	n, err := s.call(ctx, Request{Op: OpLook, Epoch: e})
	return n.Offered, err
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	_, err := s.call(ctx, Request{Op: OpClaim, Epoch: e, Claim: c})
	return err
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	n, err := s.call(ctx, Request{Op: OpLook, Epoch: e})
	return n.Claim, err
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	_, err := s.call(ctx, Request{Op: OpWithdraw, Epoch: e})
	return err
}

func (s *store) Check(ctx context.Context) error {
	_, err := s.call(ctx, Request{Op: OpCheck})
	return err
}

func (s *store) Close() {
	if l := s.conn.Swap(nil); l != nil {
		_ = l.tcp.Close()
	}
}

func (s *store) call(ctx context.Context, req Request) (vote.StoredState, error) {
	req.Name, req.Token, req.Cluster = s.addr.Name, s.addr.Token[:], s.opts.Cluster
	if s.opts.Index != nil {
		req.Index = s.opts.Index() // Read the index before the keys, so that an old key list never carries a new index.
	}
	req.Keys = s.opts.Keys()
	a, err := s.sendWithReconnect(ctx, req)
	switch {
	case errors.Is(err, errKeyMismatch):
		return vote.StoredState{}, fmt.Errorf("%s: %w", s.addr, errKeyMismatch)
	case names.ExplainLookupError(err) != "":
		return vote.StoredState{}, fmt.Errorf("cannot resolve %s: %s", s.addr, names.ExplainLookupError(err))
	case err != nil:
		return vote.StoredState{}, fmt.Errorf("%s does not respond (%w): check that picket-witness.service is running there and that this "+
			"node can reach TCP port %d, including with large packets",
			s.addr, err, s.addr.Port)
	case a.Error != "":
		return vote.StoredState{}, fmt.Errorf("%s: %.400s", s.addr, display.Line(a.Error))
	}
	return a.Note, nil
}

// sendWithReconnect sends a request over the existing connection, and retries over a new connection if there is
// none or it fails.
func (s *store) sendWithReconnect(ctx context.Context, req Request) (Response, error) {
	if l := s.conn.Load(); l != nil {
		firstTryCtx := ctx
		if time.Since(l.lastUsed) > idleThreshold {
			var cancel func()
			firstTryCtx, cancel = context.WithTimeout(ctx, idleConnTimeout)
			defer cancel()
		}
		if a, err := s.roundTrip(firstTryCtx, l, req); err == nil || ctx.Err() != nil {
			return a, err
		}
	}
	l, err := s.connect(ctx)
	if err != nil {
		return Response{}, err
	}
	s.conn.Store(l)
	return s.roundTrip(ctx, l, req)
}

// roundTrip sends a request and reads the response. It closes the connection after any error, so that a late
// response is never mistaken for that of the next request.
func (s *store) roundTrip(ctx context.Context, l *serverConn, req Request) (a Response, err error) {
	stop := context.AfterFunc(ctx, func() { _ = l.tcp.Close() })
	if err = l.Send(req); err == nil {
		err = l.Receive(&a)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil || a.Error != "" {
		s.Close()
	}
	l.lastUsed = time.Now()
	return a, err
}

func (s *store) connect(ctx context.Context) (*serverConn, error) {
	id := s.opts.Identity()
	if id == nil {
		return nil, errors.New("this node has no certificate with which to authenticate to the witness")
	}
	tcp, confirmAddr, err := s.opts.Names.Dial(ctx, "tcp", s.addr.hostPort())
	if err != nil {
		return nil, err
	}
	config := id.ClientConfig(id.Node, Protocol)
	config.ServerName = "" // The server is identified only by its key.
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		if FingerprintOf(cs.PeerCertificates[0]) != s.addr.Server {
			return errKeyMismatch
		}
		return nil
	}
	conn := tls.Client(tcp, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tcp.Close()
		return nil, err
	}
	confirmAddr()
	return &serverConn{Conn: NewConn(conn), tcp: tcp}, nil
}

// Protocol is the ALPN name of the witness protocol, which runs over TLS 1.3. Each request and each response is
// one line of JSON.
const Protocol = "picket-witness/1"

// MaxLine is the maximum size in bytes of a request or response.
const MaxLine = 4096

// Op is the operation that a request performs.
type Op string

// These are the operations, all of which are idempotent. OpLook reads a vote. Each of the others corresponds to
// the vote.Store method of the same name.
const (
	OpLook     Op = "look"
	OpCheck    Op = "check"
	OpOffer    Op = "offer"
	OpClaim    Op = "claim"
	OpWithdraw Op = "withdraw"
)

// Request is a request to the witness server. Every request describes its cluster in full, so it does not
// matter which one arrives first.
type Request struct {
	Name    string `json:"name"`
	Token   []byte `json:"token"`
	Cluster string `json:"cluster"`
	// Keys holds the key hashes of the cluster's nodes as of the Raft log entry Index.
	Keys  []string `json:"keys,omitempty"`
	Index uint64   `json:"index,omitempty"`

	Op    Op         `json:"op"`
	Epoch vote.Epoch `json:"epoch,omitempty"`
	Claim vote.Claim `json:"claim,omitzero"`
}

// Response contains the state of the vote after a request, or the reason why the request failed.
type Response struct {
	Note  vote.StoredState `json:"note,omitzero"`
	Error string           `json:"error,omitempty"`
}

// Conn sends and receives requests and responses.
type Conn struct {
	r *bufio.Reader
	w io.Writer
}

// NewConn returns a Conn that uses the stream rw.
func NewConn(rw io.ReadWriter) Conn { return Conn{bufio.NewReaderSize(rw, MaxLine), rw} }

// Send writes v as one line of JSON.
func (c Conn) Send(v any) error { return json.NewEncoder(c.w).Encode(v) }

// Receive decodes one line of JSON into v. It fails if the line is longer than MaxLine.
func (c Conn) Receive(v any) error {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}
