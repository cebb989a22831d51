//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
)

const (
	bmcUser   = "admin"
	bmcSecret = "canary-b3c-Pa55word" // at most 20 bytes
)

// testMachine is a simulated machine, with its disk, its identity, its BMC and the node that runs on it.
type testMachine struct {
	cluster      *testCluster
	t            testing.TB
	name         string
	addr         netip.Addr
	port         int
	role         string
	paths        config.Paths
	runDir       string // holds the files that a reboot clears
	uuid         string
	passwordFile string // contains the BMC password
	bmc          *bmcsim.BMC
	log          *testlog.Log
	client       *control.Client
	trial        ReloadTrial // used from the next start on

	mu        sync.Mutex
	boot      ids.Boot
	boots     int
	poweredOn bool
	node      *Node
	resets    []reason.Reason
	fatals    []error
}

// testCluster is the set of machines that form one cluster.
type testCluster struct {
	t           *testing.T
	subnet      int // The machines have the addresses 127.subnet.0.x.
	port        int
	machines    []*testMachine
	timing      string         // value of the "timing" key in the cluster configuration; the nodes also start with it
	tokens      []string       // join tokens that were used
	editOptions func(*Options) // if set, called before each node is created
	beforeStart func(*Node)    // if set, called before each node starts

	elector *elector
}

// steadyTiming is the default timing of a test cluster. It is the cautious profile with longer Raft timeouts,
// so that neither an election nor a fence follows when a loaded machine delays a node by less than two seconds.
// The cluster's elector keeps tests from waiting for these timeouts.
const steadyTiming = "{profile: cautious, raft_heartbeat: 2s, raft_election: 2s, raft_lease: 2s, lease: 16s}"

// testClusterCount counts the test clusters, so that concurrent ones get separate subnets.
var testClusterCount atomic.Int32

// newTestCluster creates n empty machines named node1, node2 and so on.
func newTestCluster(t *testing.T, n int) *testCluster {
	t.Helper()
	needNetns(t)
	tc := &testCluster{t: t, subnet: 20 + int(testClusterCount.Add(1))%200, port: int(freeport.Find(t)), timing: steadyTiming, elector: newElector(t)}
	for i := range n {
		tc.addMachine(fmt.Sprintf("node%d", i+1))
	}
	return tc
}

func (tc *testCluster) addMachine(name string) *testMachine {
	tc.t.Helper()
	i := len(tc.machines) + 1
	// Unlike TempDir, this does not include the test's name. Messages between nodes are limited in length, and
	// some of them contain the path several times.
	dir, err := os.MkdirTemp("", "pkt-")
	if err != nil {
		tc.t.Fatal(err)
	}
	tc.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	run, err := os.MkdirTemp("", "pkt-") // The path must be short, because a socket's name is limited to 107 bytes.
	if err != nil {
		tc.t.Fatal(err)
	}
	m := &testMachine{t: tc.t, cluster: tc, name: name, addr: netip.AddrFrom4([4]byte{127, byte(tc.subnet), 0, byte(i)}), port: tc.port, role: config.RoleMember, runDir: run,
		paths: config.Paths{ConfigPath: filepath.Join(dir, "etc", "node.yaml"), StateDir: filepath.Join(dir, "lib"), Socket: filepath.Join(run, "s", "p.sock")},
		uuid:  fmt.Sprintf("4c4c4544-0033-4a10-80%02x-b4c04f4e%02x%02x", tc.subnet, tc.subnet, i), log: &testlog.Log{}, poweredOn: true}
	m.client = control.NewClient(m.paths.Socket)
	m.newBoot()
	m.passwordFile = filepath.Join(dir, "bmc.pass")
	if err := os.WriteFile(m.passwordFile, []byte(bmcSecret+"\n"), 0o600); err != nil {
		tc.t.Fatal(err)
	}
	m.bmc, err = bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", User: bmcUser, Password: bmcSecret, GUID: m.uuid, Chassis: (*chassis)(m)})
	if err != nil {
		tc.t.Fatal(err)
	}
	tc.t.Cleanup(func() {
		if err := m.bmc.Close(); err != nil {
			tc.t.Error(err)
		}
		m.crash()
		m.clearVolatileState()
		os.RemoveAll(run)
		m.setUnreachable(false)
		if tc.t.Failed() {
			text := m.log.String()
			if os.Getenv("PICKET_TEST_LOG") == "" {
				// The trace would push the node's decisions out of the excerpt.
				text = strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool {
					return strings.Contains(line, "level=DEBUG") || strings.Contains(line, "code=LIBRARY_MESSAGE")
				}), "")
				text = text[max(0, len(text)-6000):]
			}
			tc.t.Logf("log of %s:\n%s", m.name, text)
		}
		for _, err := range m.fatals {
			tc.t.Errorf("%s stopped itself: %v", m.name, err)
		}
	})
	tc.machines = append(tc.machines, m)
	return m
}

func (m *testMachine) newBoot() {
	m.boots++
	m.boot = ids.Boot(fmt.Sprintf("%02x%02x0000-1111-4222-8333-%012x", m.addr.As4()[1], m.addr.As4()[3], m.boots))
}

func (m *testMachine) links() []config.Link { return []config.Link{{Interface: "lo", Addr: m.addr}} }

func (m *testMachine) initOptions(cluster string) config.InitOptions {
	return config.InitOptions{Paths: m.paths, Name: m.name, Cluster: cluster, Links: m.links(), Port: m.port, NoStart: true}
}

func (m *testMachine) joinOptions(to *testMachine, token string) config.JoinOptions {
	return config.JoinOptions{Paths: m.paths, Addrs: []netip.AddrPort{netip.AddrPortFrom(to.addr, uint16(to.port))}, Token: token,
		Name: m.name, Role: m.role, Links: m.links(), Port: m.port, NoStart: true}
}

// tryStart starts the machine's node and returns any error.
func (m *testMachine) tryStart() error {
	m.seedTiming()
	m.mu.Lock()
	host := &Host{Boot: m.boot, UUID: m.uuid}
	m.mu.Unlock()
	o := Options{Paths: m.paths, Host: host, Bits: 24, CheckDevices: time.Second, Trial: m.trial,
		Logger: slog.New(slog.NewTextHandler(m.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Reset: func(why reason.Reason) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.resets = append(m.resets, why)
		},
		Fatal: func(err error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.fatals = append(m.fatals, err)
		}}
	if m.cluster.editOptions != nil {
		m.cluster.editOptions(&o)
	}
	n, err := New(o)
	if err != nil {
		return err
	}
	if m.cluster.beforeStart != nil {
		m.cluster.beforeStart(n)
	}
	if err := n.Start(); err != nil {
		return err
	}
	m.mu.Lock()
	m.node, m.poweredOn = n, true
	m.mu.Unlock()
	m.cluster.elector.add(n)
	return nil
}

func (m *testMachine) start() {
	m.t.Helper()
	m.setUnreachable(false)
	if err := m.tryStart(); err != nil {
		m.t.Fatalf("start %s: %v", m.name, err)
	}
}

// runningNode returns the machine's node, or nil if it is not running.
func (m *testMachine) runningNode() *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// logText returns everything that the machine has logged so far, including pending lines.
func (m *testMachine) logText() string {
	if n := m.runningNode(); n != nil {
		backlog.Flush(n.log, waitTimeout)
	}
	return m.log.String()
}

// crash stops the daemon immediately, as kill -9 does. Its resources keep running.
func (m *testMachine) crash() {
	m.mu.Lock()
	n := m.node
	m.node = nil
	m.mu.Unlock()
	if n != nil {
		defer m.cluster.elector.remove(n)
		if err := n.Close(); err != nil {
			m.t.Errorf("close %s: %v", m.name, err)
		}
	}
}

// clearVolatileState removes what a power loss would remove: the runtime directory and the machine's virtual
// IPs.
func (m *testMachine) clearVolatileState() {
	rec, _ := readRunRecord(runRecordPath(m.paths), m.boot)
	for _, e := range rec {
		for _, r := range e.Held {
			if r.IP != nil {
				removeAddress(m.t, r.IP.Prefix)
			}
		}
	}
	os.RemoveAll(filepath.Dir(m.paths.Socket))
}

// reboot crashes the machine and starts its node with a new boot ID.
func (m *testMachine) reboot() {
	m.t.Helper()
	m.crash()
	m.clearVolatileState()
	m.mu.Lock()
	m.newBoot()
	m.mu.Unlock()
	m.start()
}

// shutdown stops the node gracefully, as the daemon does on SIGTERM, and reports whether it left cleanly.
func (m *testMachine) shutdown() bool {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	clean := m.runningNode().Shutdown(ctx)
	m.crash()
	return clean
}

// chassis is a machine as its BMC controls it. Powering it off stops the daemon and clears the volatile state.
type chassis testMachine

func (c *chassis) IsOn() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.poweredOn
}

func (c *chassis) PowerOff() error {
	m := (*testMachine)(c)
	m.crash()
	m.clearVolatileState()
	m.setUnreachable(true)
	m.mu.Lock()
	m.poweredOn = false
	m.mu.Unlock()
	return nil
}

// setUnreachable makes the machine's address unreachable, or reachable again. A kernel without a daemon refuses
// connections, whereas a machine without power does not respond at all.
func (m *testMachine) setUnreachable(unreachable bool) {
	r := &netlink.Route{Dst: &net.IPNet{IP: m.addr.AsSlice(), Mask: net.CIDRMask(32, 32)}, Type: unix.RTN_UNREACHABLE, Table: unix.RT_TABLE_LOCAL}
	f, ignored := netlink.RouteDel, unix.ESRCH
	if unreachable {
		f, ignored = netlink.RouteAdd, unix.EEXIST
	}
	if err := f(r); err != nil && !errors.Is(err, ignored) {
		m.t.Errorf("unplug %s: %v", m.name, err)
	}
}

// PowerOn gives the machine power and a new boot ID. It does not start the daemon.
func (c *chassis) PowerOn() error {
	m := (*testMachine)(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.poweredOn {
		m.poweredOn = true
		m.newBoot()
	}
	return nil
}

// configuredVIPs returns the cluster's virtual IPs that are currently configured. All machines share one
// interface for them.
func (tc *testCluster) configuredVIPs() []string {
	tc.t.Helper()
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		tc.t.Fatal(err)
	}
	list, err := netlink.AddrList(l, netlink.FAMILY_V4)
	for errors.Is(err, netlink.ErrDumpInterrupted) { // Another test changed an address, so the list may be incomplete.
		list, err = netlink.AddrList(l, netlink.FAMILY_V4)
	}
	if err != nil {
		tc.t.Fatal(err)
	}
	var out []string
	for _, a := range list {
		if ip := a.IP.To4(); ip != nil && int(ip[1]) == tc.subnet {
			out = append(out, a.IPNet.String())
		}
	}
	return out
}

// hasVIP reports whether the virtual IP of the i-th group is configured, with any prefix length. While a
// restarted daemon reconfigures an address, it keeps the address on the interface as a /32.
func (tc *testCluster) hasVIP(i int) bool {
	tc.t.Helper()
	return slices.ContainsFunc(tc.configuredVIPs(), func(a string) bool { return strings.HasPrefix(a, tc.vip(i).Addr().String()+"/") })
}

func removeAddress(t testing.TB, p netip.Prefix) {
	if l, err := netlink.LinkByName(serviceNIC); err == nil {
		if a, err := netlink.ParseAddr(p.String()); err == nil {
			_ = netlink.AddrDel(l, a)
		}
	}
}

var invokers = regexp.MustCompile(`(\S+ as )+root\(uid 0\)`)

// withoutInvokers removes from text the name of the person who runs the tests with sudo.
func withoutInvokers(text string) string { return invokers.ReplaceAllString(text, "root(uid 0)") }

// eventually polls until f returns true, and fails the test if that takes longer than d.
func eventually(t testing.TB, d time.Duration, what string, f func() bool) {
	t.Helper()
	end := time.Now().Add(d)
	// The pause grows, because many conditions cost a request that competes with the nodes for the processor.
	for pause := 2 * time.Millisecond; !f(); pause = min(pause*3/2, 100*time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after %v waiting until: %s", d, what)
		}
		time.Sleep(pause)
	}
}

func timeoutContext(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

const waitTimeout = 30 * time.Second

// initCluster does what picket init does on the machine, without starting the node.
func (m *testMachine) initCluster(o config.InitOptions) config.InitResult {
	m.t.Helper()
	res, err := members.Init(timeoutContext(m.t, waitTimeout), o)
	if err != nil {
		m.t.Fatal(err)
	}
	return res
}

// seedTiming gives a node the test cluster's timing for its first start. Applying a cluster configuration is
// not enough, because Raft reads its leader lease only when it starts, and a node that joins before the first
// configuration receives no timing. With the default timing, it would expect heartbeats more often than the
// leader sends them.
func (m *testMachine) seedTiming() {
	m.t.Helper()
	_, noState := os.Stat(m.paths.StateDir)
	_, noTiming := os.Stat(filepath.Join(m.paths.StateDir, members.TimingFile))
	if noState != nil || noTiming == nil {
		return
	}
	c, err := config.ParseCluster("test.yaml", []byte(m.cluster.clusterFile("prod", "web")))
	if err != nil {
		m.t.Fatal(err)
	}
	if !newTestStateFiles(m.paths.StateDir).Write(members.TimingFile, "the timing", c.Config.Timing) {
		m.t.Fatalf("%s of %s cannot be written", members.TimingFile, m.name)
	}
}

// bootstrap creates a cluster on the first machine, starts its node and waits until the node is up.
func (tc *testCluster) bootstrap(cluster string) config.InitResult {
	tc.t.Helper()
	m := tc.machines[0]
	res := m.initCluster(m.initOptions(cluster))
	m.start()
	eventually(tc.t, waitTimeout, "the first node is up", func() bool {
		s := m.runningNode().replica.State()
		return s.Node(ids.Node(m.name)) != nil && !s.Node(ids.Node(m.name)).Up.IsZero() && len(s.Tokens) > 0
	})
	return res
}

// operate sends an operation to the machine's daemon. It retries while the cluster is temporarily unavailable.
func (m *testMachine) operate(op control.Operation) (control.Answer, error) {
	m.t.Helper()
	var a control.Answer
	var err error
	eventually(m.t, waitTimeout, op.Kind+" is answered", func() bool {
		a, err = m.client.Operate(timeoutContext(m.t, waitTimeout), op)
		var ce *control.Error
		again := errors.As(err, &ce) && (ce.Class == control.ClassUnavailable ||
			ce.Class == control.ClassUnknown && op.Kind == "token-create") // A second token does no harm.
		return !again
	})
	return a, err
}

func (m *testMachine) mustOperate(op control.Operation) control.Answer {
	m.t.Helper()
	a, err := m.operate(op)
	if err != nil {
		m.t.Fatalf("%s: %v", op.Kind, err)
	}
	return a
}

// join adds the machine to the cluster and starts its node.
func (tc *testCluster) join(m *testMachine) {
	tc.t.Helper()
	tok := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"})
	tc.tokens = append(tc.tokens, tok.Token)
	if _, err := members.Join(timeoutContext(tc.t, waitTimeout), m.joinOptions(tc.machines[0], tok.Token)); err != nil {
		tc.t.Fatal(err)
	}
	m.start()
}

// form creates a cluster of all machines and waits until all of them are voters.
func (tc *testCluster) form(cluster string) {
	tc.t.Helper()
	tc.bootstrap(cluster)
	for _, m := range tc.machines[1:] {
		tc.join(m)
	}
	tc.waitForVoters(len(tc.machines))
}

// isAnnounced reports whether the process that now runs the named node has been announced in the log and knows
// it. Until then, the status of a restarted node describes its previous process.
func (tc *testCluster) isAnnounced(name string) bool {
	return slices.ContainsFunc(tc.machines, func(m *testMachine) bool {
		n := m.runningNode()
		if m.name != name || n == nil {
			return false
		}
		v, err := n.View(tc.t.Context())
		x := v.State.Node(n.self)
		return err == nil && v.Inc.Gen != 0 && x != nil && x.Up == v.Inc
	})
}

// waitForVoters waits until exactly the given number of voters are online.
func (tc *testCluster) waitForVoters(voters int) {
	tc.t.Helper()
	eventually(tc.t, waitTimeout, fmt.Sprintf("%d voters are up", voters), func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		st, err := l.client.Status(timeoutContext(tc.t, 3*time.Second))
		n := 0
		for _, x := range st.Nodes {
			if x.Voter && x.State == "online" && tc.isAnnounced(x.Name) {
				n++
			}
		}
		return err == nil && n == voters
	})
}

// leader returns the machine whose node is currently the leader, or nil if there is none.
func (tc *testCluster) leader() *testMachine {
	for _, m := range tc.machines {
		if n := m.runningNode(); n != nil && n.raft.IsLeader() {
			return m
		}
	}
	return nil
}

// waitForLeader waits until there is a leader and returns its machine.
func (tc *testCluster) waitForLeader() *testMachine {
	tc.t.Helper()
	var l *testMachine
	eventually(tc.t, waitTimeout, "somebody leads", func() bool { l = tc.leader(); return l != nil })
	return l
}

func (tc *testCluster) follower() *testMachine {
	tc.t.Helper()
	l := tc.waitForLeader()
	for _, m := range tc.machines {
		if m != l && m.runningNode() != nil {
			return m
		}
	}
	tc.t.Fatal("the cluster has no follower")
	return nil
}

// waitForSameState waits until all running nodes have the same state, and returns that state.
func (tc *testCluster) waitForSameState() *state.State {
	tc.t.Helper()
	var s state.State
	eventually(tc.t, waitTimeout, "all nodes have the same state", func() bool {
		s = state.State{}
		for _, m := range tc.machines {
			n := m.runningNode()
			if n == nil {
				continue
			}
			x := n.replica.State()
			if s.Index == 0 {
				s = x
			}
			if x.Index == 0 || x.Index != s.Index || x.Digest() != s.Digest() {
				return false
			}
		}
		return s.Index > 0
	})
	return &s
}

// clusterFile returns a cluster configuration with the named groups, each of which has one virtual IP.
func (tc *testCluster) clusterFile(cluster string, groups ...string) string {
	var f strings.Builder
	fmt.Fprintf(&f, "cluster: %s\ntiming: %s\nnodes:\n", cluster, tc.timing)
	var names []string // This includes witness nodes, which must never be given a group even if they are listed.
	for _, m := range tc.machines {
		names = append(names, m.name)
		if m.role != config.RoleMember {
			fmt.Fprintf(&f, "  %s: {}\n", m.name)
			continue
		}
		p := m.bmc.Addr().(*net.UDPAddr).Port
		fmt.Fprintf(&f, "  %s:\n    fence:\n      - ipmitool: -I lanplus -H 127.0.0.1 -p %d -U %s -f %s -C 17\n", m.name, p, bmcUser, m.passwordFile)
	}
	f.WriteString("groups:\n")
	for i, g := range groups {
		fmt.Fprintf(&f, "  %s:\n    nodes: [%s]\n    resources:\n      - ip: %s\n        interface: %s\n", g, strings.Join(names, ", "), tc.vip(i), serviceNIC)
	}
	return f.String()
}

// vip returns the virtual IP of the i-th group.
func (tc *testCluster) vip(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(tc.subnet), 9, byte(200 + i)}), 24)
}

// apply applies a cluster configuration through the leader.
func (tc *testCluster) apply(text string) control.Answer {
	tc.t.Helper()
	return tc.waitForLeader().mustOperate(control.Operation{Kind: "apply", File: "test.yaml", Text: text})
}

// waitForGroup waits until the group is running, and returns its owner. If on is given, it waits until the
// group runs on that machine.
func (tc *testCluster) waitForGroup(group string, on ...*testMachine) *testMachine {
	tc.t.Helper()
	var owner *testMachine
	eventually(tc.t, waitTimeout, "group "+group+" runs where it should", func() bool {
		owner = nil
		l := tc.leader()
		if l == nil {
			return false
		}
		n := l.runningNode()
		if n == nil {
			return false
		}
		s := n.replica.State()
		g := s.Group(ids.Group(group))
		if g == nil || g.Phase != state.PhaseStarted {
			return false
		}
		for _, m := range tc.machines {
			if string(g.Owner.Node) == m.name && m.runningNode() != nil {
				owner = m
			}
		}
		return owner != nil && (len(on) == 0 || owner == on[0])
	})
	return owner
}
