package witness

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing/names"
)

// Options say who asks. The functions are called for each request.
type Options struct {
	// Cluster is the cluster's id.
	Cluster string
	// Identity is this node's.
	Identity func() *pki.Identity
	// Keys are the pki.KeyHash of all nodes that the log has admitted; none while the node has not read it.
	Keys func() []string
	// Index is an entry of the log that Keys has applied. The witness takes no list that is older than its own. Where
	// it is nil, the last list counts.
	Index func() uint64
	// Names remembers where a witness that is given by name was. It may be nil.
	Names *names.Cache
}

// A connection that was not used for rest is given up unless it answers within patience: a router between may have
// forgotten it without a word, and a claim has about a second.
const rest, patience = 2 * time.Second, 300 * time.Millisecond

var errOtherKey = errors.New("the witness's key does not match the address: if the witness was reinstalled, " +
	"run picket witness add on the witness host, then run the command that it prints on this node")

type store struct {
	at   Address
	opt  Options
	kept atomic.Pointer[link]
}

// link is a connection to the witness.
type link struct {
	Conn
	tcp  net.Conn
	used time.Time
}

// New makes the store of one cluster. It connects at the first call, and keeps the connection.
func New(at Address, opt Options) vote.Store { return &store{at: at, opt: opt} }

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
	if l := s.kept.Swap(nil); l != nil {
		_ = l.tcp.Close()
	}
}

func (s *store) call(ctx context.Context, q Request) (vote.StoredState, error) {
	q.Name, q.Token, q.Cluster = s.at.Name, s.at.Token[:], s.opt.Cluster
	if s.opt.Index != nil {
		q.Index = s.opt.Index() // before the keys: an old list must never bear a new index
	}
	q.Keys = s.opt.Keys()
	a, err := s.exchange(ctx, q)
	switch {
	case errors.Is(err, errOtherKey):
		return vote.StoredState{}, fmt.Errorf("%s: %w", s.at, errOtherKey)
	case names.ExplainLookupError(err) != "":
		return vote.StoredState{}, fmt.Errorf("cannot resolve %s: %s", s.at, names.ExplainLookupError(err))
	case err != nil:
		return vote.StoredState{}, fmt.Errorf("%s does not respond (%w): check that picket-witness.service is running there and that this "+
			"node can reach TCP port %d, including with large packets",
			s.at, err, s.at.Port)
	case a.Error != "":
		return vote.StoredState{}, fmt.Errorf("%s: %.400s", s.at, strings.Map(printable, a.Error))
	}
	return a.Note, nil
}

func printable(r rune) rune {
	if !unicode.IsPrint(r) {
		return '?'
	}
	return r
}

// exchange asks over the connection that is kept, and over a new one where that fails.
func (s *store) exchange(ctx context.Context, q Request) (Answer, error) {
	if l := s.kept.Load(); l != nil {
		first := ctx
		if time.Since(l.used) > rest {
			var cancel func()
			first, cancel = context.WithTimeout(ctx, patience)
			defer cancel()
		}
		if a, err := s.ask(first, l, q); err == nil || ctx.Err() != nil {
			return a, err
		}
	}
	l, err := s.connect(ctx)
	if err != nil {
		return Answer{}, err
	}
	s.kept.Store(l)
	return s.ask(ctx, l, q)
}

// ask drops the connection after any trouble, so that a late answer is never taken for that of the next request.
func (s *store) ask(ctx context.Context, l *link, q Request) (a Answer, err error) {
	stop := context.AfterFunc(ctx, func() { _ = l.tcp.Close() })
	if err = l.Send(q); err == nil {
		err = l.Receive(&a)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil || a.Error != "" {
		s.Close()
	}
	l.used = time.Now()
	return a, err
}

func (s *store) connect(ctx context.Context) (*link, error) {
	id := s.opt.Identity()
	if id == nil {
		return nil, errors.New("this node has no certificate with which to authenticate to the witness")
	}
	tcp, proven, err := s.opt.Names.Dial(ctx, "tcp", s.at.hostPort())
	if err != nil {
		return nil, err
	}
	config := id.ClientConfig(id.Node, Protocol)
	config.ServerName = "" // the witness is known by its key alone
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		if FingerprintOf(cs.PeerCertificates[0]) != s.at.Server {
			return errOtherKey
		}
		return nil
	}
	conn := tls.Client(tcp, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tcp.Close()
		return nil, err
	}
	proven()
	return &link{Conn: NewConn(conn), tcp: tcp}, nil
}
