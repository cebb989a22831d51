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
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/backlog"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/testlog"
)

const (
	bmcUser   = "admin"
	bmcSecret = "canary-b3c-Pa55word" // at most 20 bytes
)

// testMachine is one machine of a test: its disk, what it says of itself, its BMC and the node that runs on it.
type testMachine struct {
	cluster      *testCluster
	t            testing.TB
	name         string
	addr         netip.Addr
	port         int
	role         string
	paths        config.Paths
	runDir       string // what a reboot clears
	uuid         string
	passwordFile string // the password file of its BMC
	bmc          *bmcsim.BMC
	log          *testlog.Log
	client       *control.Client
	trial        ReloadTrial // of the next start

	mu        sync.Mutex
	boot      ids.Boot
	boots     int
	poweredOn bool // the machine has power
	node      *Node
	resets    []reason.Reason
	fatals    []error
}

// testCluster is the machines of one cluster.
type testCluster struct {
	t           *testing.T
	subnet      int // 127.net.0.x
	port        int
	machines    []*testMachine
	timing      string         // the value of the key "timing" in the cluster's files; the nodes also start with it
	tokens      []string       // that were used to join
	editOptions func(*Options) // of the nodes that are started from here on
	beforeStart func(*Node)    // is given each of them before it starts

	elector *elector
}

// steadyTiming is the timing of a yard unless its test is about another one. It is the profile cautious with longer Raft
// timeouts, so that neither an election nor a fence follows when a loaded machine delays a node by less than two
// seconds. The yard's elector keeps tests from waiting for these timeouts.
const steadyTiming = "{profile: cautious, raft_heartbeat: 2s, raft_election: 2s, raft_lease: 2s, lease: 16s}"

// testClusterCount counts them, so that those which are there side by side have networks of their own.
var testClusterCount atomic.Int32

// newTestCluster makes n machines named node1, node2, ... with nothing on them.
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
	dir := tc.t.TempDir()
	run, err := os.MkdirTemp("", "pkt-") // a short path: a socket's name has 107 bytes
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
			if len(text) > 6000 && os.Getenv("PICKET_TEST_LOG") == "" {
				text = text[len(text)-6000:]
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

// tryStart starts the node of this machine.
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

// runningNode returns the node, or nil.
func (m *testMachine) runningNode() *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// logText is everything that the box has logged so far.
func (m *testMachine) logText() string {
	if n := m.runningNode(); n != nil {
		backlog.Flush(n.log, waitTimeout)
	}
	return m.log.String()
}

// crash ends the daemon at once, as kill -9 does: what runs stays as it is.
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

// clearVolatileState clears what a loss of power clears: the run directory and the addresses it had.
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

// reboot starts the machine anew.
func (m *testMachine) reboot() {
	m.t.Helper()
	m.crash()
	m.clearVolatileState()
	m.mu.Lock()
	m.newBoot()
	m.mu.Unlock()
	m.start()
}

// shutdown is a clean stop, as the daemon does it on SIGTERM.
func (m *testMachine) shutdown() bool {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	clean := m.runningNode().Shutdown(ctx)
	m.crash()
	return clean
}

// chassis is what the BMC switches: the daemon ends and the run directory goes.
type chassis testMachine

func (c *chassis) On() bool {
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

// setUnreachable makes the machine's address unreachable, or reachable again: a kernel without a daemon refuses
// connections, a machine without power does not.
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

// PowerOn gives the machine power and a new boot id; the test starts the daemon, if it wants one.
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

// configuredVIPs are the yard's service addresses that are on this machine.
func (tc *testCluster) configuredVIPs() []string {
	tc.t.Helper()
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		tc.t.Fatal(err)
	}
	list, err := netlink.AddrList(l, netlink.FAMILY_V4)
	for errors.Is(err, netlink.ErrDumpInterrupted) { // another test changed an address, and the list may be incomplete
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

// hasVIP reports whether the address of the i-th group is on this machine, with any prefix length: while a restarted
// daemon sets an address again, it keeps it on the interface as a /32.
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

// eventually polls until f holds.
func eventually(t testing.TB, d time.Duration, what string, f func() bool) {
	t.Helper()
	end := time.Now().Add(d)
	// The pause grows, because many conditions cost a request that competes with the nodes for the processor.
	for pause := 2 * time.Millisecond; !f(); pause = min(pause*3/2, 100*time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %v: %s", d, what)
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

// initCluster prepares the machine to found a cluster.
func (m *testMachine) initCluster(o config.InitOptions) config.InitResult {
	m.t.Helper()
	res, err := members.Init(timeoutContext(m.t, waitTimeout), o)
	if err != nil {
		m.t.Fatal(err)
	}
	return res
}

// seedTiming gives a node the yard's timing for its first start. Applying a cluster file is not enough for that,
// because Raft takes its leader lease only when it starts, and a node that joins before the first cluster file receives
// no timing. With the default timing it would expect heartbeats more often than the leader sends them.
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

// bootstrap makes a cluster of the first machine and starts it.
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

// operate has this machine's daemon carry an operation out; what is unavailable for a moment is repeated.
func (m *testMachine) operate(op control.Operation) (control.Answer, error) {
	m.t.Helper()
	var a control.Answer
	var err error
	eventually(m.t, waitTimeout, op.Kind+" is answered", func() bool {
		a, err = m.client.Operate(timeoutContext(m.t, waitTimeout), op)
		var ce *control.Error
		again := errors.As(err, &ce) && (ce.Class == control.ClassUnavailable ||
			ce.Class == control.ClassUnknown && op.Kind == "token-create") // a second token does no harm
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

// join makes the machine a node of the cluster and starts it.
func (tc *testCluster) join(m *testMachine) {
	tc.t.Helper()
	tok := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"})
	tc.tokens = append(tc.tokens, tok.Token)
	if _, err := members.Join(timeoutContext(tc.t, waitTimeout), m.joinOptions(tc.machines[0], tok.Token)); err != nil {
		tc.t.Fatal(err)
	}
	m.start()
}

// form makes a cluster of all machines and waits until all of them vote.
func (tc *testCluster) form(cluster string) {
	tc.t.Helper()
	tc.bootstrap(cluster)
	for _, m := range tc.machines[1:] {
		tc.join(m)
	}
	tc.waitForVoters(len(tc.machines))
}

// isAnnounced reports whether the process that now runs the named node has been announced in the log and knows it.
// Until then the status of a restarted node describes its previous process.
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

// waitForVoters waits until that many nodes vote and are up.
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

// leader returns the machine whose node leads now, or nil.
func (tc *testCluster) leader() *testMachine {
	for _, m := range tc.machines {
		if n := m.runningNode(); n != nil && n.raft.IsLeader() {
			return m
		}
	}
	return nil
}

// waitForLeader waits for a leader.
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
	tc.t.Fatal("nobody follows")
	return nil
}

// waitForSameState waits until all running nodes have the same state, and returns it.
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
			if x.Index != s.Index || x.Digest() != s.Digest() {
				return false
			}
		}
		return s.Index > 0
	})
	return &s
}

// clusterFile is a cluster file with one group per name, each with one address.
func (tc *testCluster) clusterFile(cluster string, groups ...string) string {
	var f strings.Builder
	fmt.Fprintf(&f, "cluster: %s\ntiming: %s\nnodes:\n", cluster, tc.timing)
	var names []string // the witness among them: it must never be given a group all the same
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

// vip is the service address of the i-th group.
func (tc *testCluster) vip(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(tc.subnet), 9, byte(200 + i)}), 24)
}

// apply brings a cluster file into force.
func (tc *testCluster) apply(text string) control.Answer {
	tc.t.Helper()
	return tc.waitForLeader().mustOperate(control.Operation{Kind: "apply", File: "test.yaml", Text: text})
}

// waitForGroup waits until the group runs, and returns its owner's machine.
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
