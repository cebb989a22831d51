package witnessd

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

var (
	epoch           = vote.NewEpoch(2, 1)
	first, second   = vote.Claim{By: "node1", Entry: 7}, vote.Claim{By: "node2", Entry: 7}
	free, byFirst   = vote.StoredState{Offered: true}, vote.StoredState{Offered: true, Claim: first}
	unknownToIt     = "does not know this node"
	certifiedAround = time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC) // every certificate of these tests has long ended
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fails(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("%v, want an error with %q", err, want)
	}
}

func looks(t testing.TB, s vote.Store, e vote.Epoch, want vote.StoredState) {
	t.Helper()
	if got, err := vote.Read(t.Context(), s, e); err != nil || got != want {
		t.Fatalf("vote %s: %+v, %v; want %+v", e, got, err, want)
	}
}

// served is a witness in this process, on loopback. Its clock moves when it is told to.
type served struct {
	*Witness
	t       *testing.T
	dir, at string
	passed  atomic.Int64
	stop    func()
}

func serve(t *testing.T) *served {
	s := &served{t: t, dir: t.TempDir(), at: "127.0.0.1:0"}
	s.start()
	return s
}

func (s *served) start() {
	w, err := Open(s.dir, slog.New(slog.DiscardHandler))
	must(s.t, err)
	w.now = func() time.Time { return w.began.Add(time.Duration(s.passed.Load())) }
	ln, err := net.Listen("tcp", s.at)
	must(s.t, err)
	s.Witness, s.at = w, ln.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan error), make(chan error)
	go func() { done <- w.Serve(ctx, ln, func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		s.t.Fatal(err)
	}
	s.stop = sync.OnceFunc(func() {
		cancel()
		must(s.t, <-done)
		must(s.t, w.Close())
	})
	s.t.Cleanup(s.stop)
}

func (s *served) pass(d time.Duration) { s.passed.Add(int64(d)) }

func (s *served) order(o Order) (Reply, error) { return Send(s.t.Context(), s.dir, o) }

// pair adds a name, and makes a cluster for it.
func (s *served) pair(name string) *pair {
	r, err := s.order(Order{Add: name})
	must(s.t, err)
	return newPair(s.t, r.Address)
}

// pair is a cluster, and what its log says.
type pair struct {
	t     testing.TB
	at    witness.Address
	ca    pki.CA
	nodes map[ids.Node]*pki.Identity
}

func newPair(t testing.TB, at witness.Address) *pair {
	ca, err := pki.NewCluster("demo", certifiedAround)
	must(t, err)
	p := &pair{t: t, at: at, ca: ca, nodes: map[ids.Node]*pki.Identity{}}
	for _, n := range []ids.Node{"node1", "node2", "node3"} {
		key, request, err := pki.NewNodeKey(n)
		must(t, err)
		cert, err := ca.SignNode(request, n, pki.RoleMember, certifiedAround, 0)
		must(t, err)
		p.nodes[n], err = pki.NewIdentity(cert, key, ca.Cert)
		must(t, err)
	}
	return p
}

// open is the store of a node whose log has node1 and node2.
func (p *pair) open(n ids.Node) vote.Store { return p.knowing(n, 1, votetest.Nodes[:]...) }

// knowing is the store of a node whose log has some nodes at an index.
func (p *pair) knowing(n ids.Node, index uint64, nodes ...ids.Node) vote.Store {
	var keys []string
	for _, n := range nodes {
		keys = append(keys, p.nodes[n].KeyHash)
	}
	s := witness.New(p.at, witness.Options{
		Cluster:  p.ca.ClusterID,
		Identity: func() *pki.Identity { return p.nodes[n] },
		Keys:     func() []string { return keys },
		Index:    func() uint64 { return index },
	})
	p.t.Cleanup(s.Close)
	return s
}
