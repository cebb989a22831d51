package raftnode

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// childEnv names the entry of children that this process runs instead of the tests.
const childEnv = "PICKET_TEST_CHILD"

// children are the programs that integration tests run as child processes.
var children = map[string]func(*testing.T){}

func TestMain(m *testing.M) {
	if name := os.Getenv(childEnv); name != "" {
		matchAll := func(_, _ string) (bool, error) { return true, nil }
		testing.Main(matchAll, []testing.InternalTest{{Name: name, F: children[name]}}, nil, nil) // This does not return.
	}
	goleak.VerifyTestMain(m)
}

// inBubble runs a test in virtual time. Computation and disk writes take no virtual time, so load on the
// machine cannot cause an election.
//
// Such tests must not call t.Parallel. Parallel integration tests fork, a forked child holds the locks of all
// open stores until it calls exec, and a restarting node would wait for the lock only in virtual time.
func inBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, so let goroutines that are still asleep finish first.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// listFSM is an FSM that keeps a list of all applied entries.
type listFSM struct {
	mu      sync.Mutex
	entries []string
	applied chan struct{}                 // closed and replaced at each Apply
	gate    atomic.Pointer[chan struct{}] // if set, Apply waits until it is closed
}

func newFSM() *listFSM { return &listFSM{applied: make(chan struct{})} }

func (f *listFSM) Apply(index, _ uint64, data []byte) any {
	if gate := f.gate.Load(); gate != nil {
		<-*gate
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries = append(f.entries, string(data))
	close(f.applied)
	f.applied = make(chan struct{})
	return fmt.Sprintf("%d:%s", index, data)
}

func (f *listFSM) Snapshot() ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return json.Marshal(f.entries)
}

func (f *listFSM) Restore(b []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries = nil
	return json.Unmarshal(b, &f.entries)
}

func (f *listFSM) list() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.entries...)
}

func (f *listFSM) digest() string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, f.list()))) }

// member is one node of a test cluster.
type member struct {
	name  ids.Node
	id    *pki.Identity
	addrs [2]netip.Addr
	dir   string
	mesh  *mesh.Mesh
	fsm   *listFSM
	node  *Node
	mu    sync.Mutex
	ranks map[string]mesh.Rank
	fatal []error
	terms []uint64
}

func (m *member) setRank(link string, r mesh.Rank) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ranks[link] = r
}

func (m *member) fatals() []error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]error(nil), m.fatal...)
}

type cluster struct {
	t           testing.TB
	net         *memnet.Network // nil for real sockets
	port        uint16
	links       int
	timing      state.Timing
	members     []*member
	tuneOptions func(*Options)
}

func newCA(t testing.TB, name string) pki.CA {
	t.Helper()
	ca, err := pki.NewClusterCA(name, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func newID(t testing.TB, ca pki.CA, name ids.Node) *pki.Identity {
	t.Helper()
	key, csr, err := pki.NewNodeKey(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.SignNode(csr, name, pki.RoleMember, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	id, err := pki.NewIdentity(cert, key, ca.Cert)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// newCluster creates n members and starts their meshes on an in-memory network, without starting Raft. It must
// be called within inBubble.
func newCluster(t testing.TB, n, links int) *cluster {
	t.Helper()
	return newPartialCluster(t, memnet.New(), newCA(t, "test"), mesh.DefaultPort, n, links, func(*member) bool { return true })
}

// newTCPCluster is like newCluster, but uses real time and real sockets on 127.77.LINK.NODE.
func newTCPCluster(t testing.TB, n, links int) *cluster {
	t.Helper()
	return newPartialCluster(t, nil, newCA(t, "test"), freeport.Find(t), n, links, func(*member) bool { return true })
}

// newPartialCluster creates n members and starts the meshes of those for which isLocal returns true. The other
// members run in other processes.
func newPartialCluster(t testing.TB, network *memnet.Network, ca pki.CA, port uint16, n, links int, isLocal func(*member) bool) *cluster {
	t.Helper()
	timing, err := state.Profile("default")
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, net: network, port: port, links: links, timing: timing}
	for i := range n {
		m := &member{name: ids.Node(fmt.Sprintf("node%d", i+1)), dir: filepath.Join(t.TempDir(), "raft"), ranks: map[string]mesh.Rank{}}
		m.id = newID(t, ca, m.name)
		for l := range 2 {
			m.addrs[l] = netip.AddrFrom4([4]byte{127, 77, byte(l + 1), byte(i + 1)})
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		if isLocal(m) {
			c.startMesh(m)
		}
	}
	t.Cleanup(func() {
		for _, m := range c.members {
			c.stop(m)
		}
		for _, m := range c.members {
			if m.mesh != nil {
				m.mesh.Close()
			}
		}
	})
	return c
}

// setRaftTimeouts sets the leader lease, the heartbeat timeout and the election timeout.
func setRaftTimeouts(o *Options, d time.Duration) {
	o.Timing.RaftLease, o.Timing.RaftHeartbeat, o.Timing.RaftElection = d, d, d
}

var linkNames = [2]string{"la", "lb"}

func (c *cluster) logger(m *member) *slog.Logger {
	if os.Getenv("PICKET_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", string(m.name))
}

func (c *cluster) startMesh(m *member) {
	c.t.Helper()
	o := mesh.Options{Self: m.name, Identity: m.id, Port: c.port, Logger: c.logger(m),
		LinkUp: func(_ ids.Node, link string) mesh.Rank {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.ranks[link]
		}}
	if c.net != nil {
		o.Network = c.net
	}
	for l := range c.links {
		o.Links = append(o.Links, mesh.Link{Interface: "lo", Addr: m.addrs[l], Bits: 24, Name: linkNames[l]})
	}
	var err error
	if m.mesh, err = mesh.New(o); err != nil {
		c.t.Fatal(err)
	}
	peers := map[ids.Node][]mesh.PeerLink{}
	for _, p := range c.members {
		for l := range c.links {
			peers[p.name] = append(peers[p.name], mesh.PeerLink{Interface: linkNames[l], Addr: p.addrs[l]})
		}
	}
	m.mesh.SetPeers(peers)
	wait.Until(c.t, 5*time.Second, "the mesh of "+string(m.name)+" listens", func() bool {
		for _, err := range m.mesh.ListenErrors() {
			if err != nil {
				return false
			}
		}
		return true
	})
}

func (c *cluster) open(m *member) error {
	m.fsm = newFSM()
	o := Options{Name: m.name, Dir: m.dir, Timing: c.timing, Mesh: m.mesh, FSM: m.fsm, Logger: c.logger(m), MachineID: "machine-" + string(m.name),
		Fatal: func(err error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.fatal = append(m.fatal, err)
		},
		OnLeader: func(is bool, term uint64) {
			if is {
				m.mu.Lock()
				defer m.mu.Unlock()
				m.terms = append(m.terms, term)
			}
		}}
	if c.tuneOptions != nil {
		c.tuneOptions(&o)
	}
	checkErr := CheckDir(o)
	var err error
	m.node, err = Open(o)
	if refused := errors.Is(err, ErrDamaged) || errors.Is(err, ErrStoreCopied); refused && checkErr == nil || err == nil && checkErr != nil {
		c.t.Errorf("CheckDir and Open disagree about the store of %s: CheckDir = %v, Open = %v", m.name, checkErr, err)
	}
	return err
}

func (c *cluster) start(m *member) {
	c.t.Helper()
	if err := c.open(m); err != nil {
		c.t.Fatalf("open %s: %v", m.name, err)
	}
}

func (c *cluster) stop(m *member) {
	if m.node != nil {
		if err := m.node.Shutdown(); err != nil {
			c.t.Errorf("shutdown %s: %v", m.name, err)
		}
		m.node = nil
	}
}

// bootstrap starts all members, bootstraps the first, and adds the others as voters.
func (c *cluster) bootstrap() {
	c.t.Helper()
	for _, m := range c.members {
		c.start(m)
	}
	first := c.members[0].node
	if err := first.Bootstrap(); err != nil {
		c.t.Fatal(err)
	}
	first.Stand(0)
	wait.Until(c.t, 10*time.Second, "node1 leads", first.IsLeader)
	for _, m := range c.members[1:] {
		ctx := wait.Context(c.t, 10*time.Second)
		if err := first.AddNonvoter(ctx, m.name); err != nil {
			c.t.Fatal(err)
		}
		wait.Until(c.t, 10*time.Second, string(m.name)+" has caught up", func() bool {
			first.trans.probeTerm(m.name, newTermTally(first.leaderTerm(), 1, m.name)) // The next heartbeat may be seconds away.
			for _, f := range first.Followers() {
				if f.Name == m.name && f.LastContact >= 0 && f.LastIndex >= first.LastIndex() {
					return true
				}
			}
			return false
		})
		if err := first.AddVoter(ctx, m.name); err != nil {
			c.t.Fatal(err)
		}
	}
}

// waitForLeader waits until a running member has verified its leadership, and returns that member.
func (c *cluster) waitForLeader() *member {
	c.t.Helper()
	var out *member
	wait.Until(c.t, 15*time.Second, "somebody leads", func() bool {
		for _, m := range c.members {
			if m.node != nil && m.node.IsLeader() && m.node.VerifyLeader(wait.Context(c.t, time.Second)) == nil {
				out = m
				return true
			}
		}
		return false
	})
	return out
}

// propose retries until the entry has definitely been committed. The log may then contain it more than once.
func (c *cluster) propose(data string) {
	c.t.Helper()
	wait.Until(c.t, 15*time.Second, "propose "+data, func() bool {
		_, _, err := c.waitForLeader().node.Propose(wait.Context(c.t, 3*time.Second), []byte(data))
		if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrBusy) {
			c.t.Fatalf("propose: unexpected error %v", err)
		}
		return err == nil
	})
}

// waitForAgreement waits until all running members have applied the same entries, at least atLeast of them, and
// returns those entries.
func (c *cluster) waitForAgreement(atLeast int) []string {
	c.t.Helper()
	var got []string
	wait.Until(c.t, 15*time.Second, fmt.Sprintf("all agree on %d entries or more", atLeast), func() bool {
		want := ""
		for _, m := range c.members {
			if m.node == nil {
				continue
			}
			got = m.fsm.list()
			if d := m.fsm.digest(); want == "" {
				want = d
			} else if d != want {
				return false
			}
		}
		return len(got) >= atLeast
	})
	return got
}
