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
	epoch                     = vote.NewEpoch(2, 1)
	node1Claim, node2Claim    = vote.Claim{By: "node1", Entry: 7}, vote.Claim{By: "node2", Entry: 7}
	unclaimed, claimedByNode1 = vote.StoredState{Offered: true}, vote.StoredState{Offered: true, Claim: node1Claim}
	unknownCallerText         = "does not know this node"
	certIssueTime             = time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC) // All certificates in these tests expired long ago.
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got error %v, want one containing %q", err, want)
	}
}

func expectVote(t testing.TB, s vote.Store, e vote.Epoch, want vote.StoredState) {
	t.Helper()
	if got, err := vote.Read(t.Context(), s, e); err != nil || got != want {
		t.Fatalf("vote %s: %+v, %v; want %+v", e, got, err, want)
	}
}

// testServer is an in-process witness server on the loopback interface. Its clock moves only through
// advanceClock.
type testServer struct {
	*Witness
	t          *testing.T
	path, addr string
	elapsed    atomic.Int64
	stop       func()
}

func newTestServer(t *testing.T) *testServer {
	s := &testServer{t: t, path: t.TempDir(), addr: "127.0.0.1:0"}
	s.start()
	return s
}

func (s *testServer) start() {
	w, err := Open(s.path, slog.New(slog.DiscardHandler))
	must(s.t, err)
	w.now = func() time.Time { return w.startedAt.Add(time.Duration(s.elapsed.Load())) }
	ln, err := net.Listen("tcp", s.addr)
	must(s.t, err)
	s.Witness, s.addr = w, ln.Addr().String()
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

func (s *testServer) advanceClock(d time.Duration) { s.elapsed.Add(int64(d)) }

func (s *testServer) sendAdmin(o AdminRequest) (AdminResponse, error) {
	return SendAdminRequest(s.t.Context(), s.path, o)
}

// addTestCluster registers a name with the server, and returns a new cluster that uses it.
func (s *testServer) addTestCluster(name string) *testCluster {
	r, err := s.sendAdmin(AdminRequest{Add: name})
	must(s.t, err)
	return newTestCluster(s.t, r.Address)
}

// testCluster holds the CA, the node identities and the witness address of a simulated cluster.
type testCluster struct {
	t       testing.TB
	address witness.Address
	ca      pki.CA
	nodes   map[ids.Node]*pki.Identity
}

func newTestCluster(t testing.TB, at witness.Address) *testCluster {
	ca, err := pki.NewClusterCA("demo", certIssueTime)
	must(t, err)
	p := &testCluster{t: t, address: at, ca: ca, nodes: map[ids.Node]*pki.Identity{}}
	for _, n := range []ids.Node{"node1", "node2", "node3"} {
		key, request, err := pki.NewNodeKey(n)
		must(t, err)
		cert, err := ca.SignNode(request, n, pki.RoleMember, certIssueTime, 0)
		must(t, err)
		p.nodes[n], err = pki.NewIdentity(cert, key, ca.Cert)
		must(t, err)
	}
	return p
}

// openStore returns the store of node n, whose Raft log lists node1 and node2.
func (p *testCluster) openStore(n ids.Node) vote.Store {
	return p.openStoreAt(n, 1, votetest.Nodes[:]...)
}

// openStoreAt returns the store of node n, whose Raft log lists the given nodes at the given index.
func (p *testCluster) openStoreAt(n ids.Node, index uint64, nodes ...ids.Node) vote.Store {
	var keys []string
	for _, n := range nodes {
		keys = append(keys, p.nodes[n].KeyHash)
	}
	s := witness.New(p.address, witness.Options{
		Cluster:  p.ca.ClusterID,
		Identity: func() *pki.Identity { return p.nodes[n] },
		Keys:     func() []string { return keys },
		Index:    func() uint64 { return index },
	})
	p.t.Cleanup(s.Close)
	return s
}
