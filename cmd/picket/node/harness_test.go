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

// box is one machine of a test: its disk, what it says of itself, its BMC and the node that runs on it.
type box struct {
	yard   *yard
	t      testing.TB
	name   string
	addr   netip.Addr
	port   int
	role   string
	paths  config.Paths
	run    string // what a reboot clears
	uuid   string
	secret string // the password file of its BMC
	bmc    *bmcsim.BMC
	log    *testlog.Log
	cli    *control.Client
	trial  ReloadTrial // of the next start

	mu     sync.Mutex
	boot   ids.Boot
	boots  int
	on     bool // the machine has power
	node   *Node
	resets []reason.Reason
	fatals []error
}

// yard is the machines of one cluster.
type yard struct {
	t      *testing.T
	net    int // 127.net.0.x
	port   int
	boxes  []*box
	timing string         // the value of the key "timing" in the cluster's files; the nodes also start with it
	tokens []string       // that were used to join
	tune   func(*Options) // of the nodes that are started from here on
	made   func(*Node)    // is given each of them before it starts

	elector *elector
}

// steady is the timing of a yard unless its test is about another one. It is the profile cautious with longer Raft
// timeouts, so that neither an election nor a fence follows when a loaded machine delays a node by less than two
// seconds. The yard's elector keeps tests from waiting for these timeouts.
const steady = "{profile: cautious, raft_heartbeat: 2s, raft_election: 2s, raft_lease: 2s, lease: 16s}"

// yards counts them, so that those which are there side by side have networks of their own.
var yards atomic.Int32

// newYard makes n machines named node1, node2, ... with nothing on them.
func newYard(t *testing.T, n int) *yard {
	t.Helper()
	needNetns(t)
	y := &yard{t: t, net: 20 + int(yards.Add(1))%200, port: int(freeport.Find(t)), timing: steady, elector: newElector(t)}
	for i := range n {
		y.add(fmt.Sprintf("node%d", i+1))
	}
	return y
}

func (y *yard) add(name string) *box {
	y.t.Helper()
	i := len(y.boxes) + 1
	dir := y.t.TempDir()
	run, err := os.MkdirTemp("", "pkt-") // a short path: a socket's name has 107 bytes
	if err != nil {
		y.t.Fatal(err)
	}
	b := &box{t: y.t, yard: y, name: name, addr: netip.AddrFrom4([4]byte{127, byte(y.net), 0, byte(i)}), port: y.port, role: config.RoleMember, run: run,
		paths: config.Paths{ConfigPath: filepath.Join(dir, "etc", "node.yaml"), StateDir: filepath.Join(dir, "lib"), Socket: filepath.Join(run, "s", "p.sock")},
		uuid:  fmt.Sprintf("4c4c4544-0033-4a10-80%02x-b4c04f4e%02x%02x", y.net, y.net, i), log: &testlog.Log{}, on: true}
	b.cli = control.NewClient(b.paths.Socket)
	b.newBoot()
	b.secret = filepath.Join(dir, "bmc.pass")
	if err := os.WriteFile(b.secret, []byte(bmcSecret+"\n"), 0o600); err != nil {
		y.t.Fatal(err)
	}
	b.bmc, err = bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", User: bmcUser, Password: bmcSecret, GUID: b.uuid, Chassis: (*chassis)(b)})
	if err != nil {
		y.t.Fatal(err)
	}
	y.t.Cleanup(func() {
		if err := b.bmc.Close(); err != nil {
			y.t.Error(err)
		}
		b.crash()
		b.wipe()
		os.RemoveAll(run)
		b.unplug(false)
		if y.t.Failed() {
			text := b.log.String()
			if len(text) > 6000 && os.Getenv("PICKET_TEST_LOG") == "" {
				text = text[len(text)-6000:]
			}
			y.t.Logf("log of %s:\n%s", b.name, text)
		}
		for _, err := range b.fatals {
			y.t.Errorf("%s stopped itself: %v", b.name, err)
		}
	})
	y.boxes = append(y.boxes, b)
	return b
}

func (b *box) newBoot() {
	b.boots++
	b.boot = ids.Boot(fmt.Sprintf("%02x%02x0000-1111-4222-8333-%012x", b.addr.As4()[1], b.addr.As4()[3], b.boots))
}

func (b *box) links() []config.Link { return []config.Link{{Interface: "lo", Addr: b.addr}} }

func (b *box) initOptions(cluster string) config.InitOptions {
	return config.InitOptions{Paths: b.paths, Name: b.name, Cluster: cluster, Links: b.links(), Port: b.port, NoStart: true}
}

func (b *box) joinOptions(to *box, token string) config.JoinOptions {
	return config.JoinOptions{Paths: b.paths, Addrs: []netip.AddrPort{netip.AddrPortFrom(to.addr, uint16(to.port))}, Token: token,
		Name: b.name, Role: b.role, Links: b.links(), Port: b.port, NoStart: true}
}

// tryStart starts the node of this machine.
func (b *box) tryStart() error {
	b.seedTiming()
	b.mu.Lock()
	host := &Host{Boot: b.boot, UUID: b.uuid}
	b.mu.Unlock()
	o := Options{Paths: b.paths, Host: host, Bits: 24, CheckDevices: time.Second, Trial: b.trial,
		Logger: slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Reset: func(why reason.Reason) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.resets = append(b.resets, why)
		},
		Fatal: func(err error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.fatals = append(b.fatals, err)
		}}
	if b.yard.tune != nil {
		b.yard.tune(&o)
	}
	n, err := New(o)
	if err != nil {
		return err
	}
	if b.yard.made != nil {
		b.yard.made(n)
	}
	if err := n.Start(); err != nil {
		return err
	}
	b.mu.Lock()
	b.node, b.on = n, true
	b.mu.Unlock()
	b.yard.elector.add(n)
	return nil
}

func (b *box) start() {
	b.t.Helper()
	b.unplug(false)
	if err := b.tryStart(); err != nil {
		b.t.Fatalf("start %s: %v", b.name, err)
	}
}

// running returns the node, or nil.
func (b *box) running() *Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.node
}

// logged is everything that the box has logged so far.
func (b *box) logged() string {
	if n := b.running(); n != nil {
		backlog.Flush(n.log, patience)
	}
	return b.log.String()
}

// crash ends the daemon at once, as kill -9 does: what runs stays as it is.
func (b *box) crash() {
	b.mu.Lock()
	n := b.node
	b.node = nil
	b.mu.Unlock()
	if n != nil {
		defer b.yard.elector.remove(n)
		if err := n.Close(); err != nil {
			b.t.Errorf("close %s: %v", b.name, err)
		}
	}
}

// wipe clears what a loss of power clears: the run directory and the addresses it had.
func (b *box) wipe() {
	rec, _ := readRunRecord(runRecordPath(b.paths), b.boot)
	for _, e := range rec {
		for _, r := range e.Held {
			if r.IP != nil {
				removeAddress(b.t, r.IP.Prefix)
			}
		}
	}
	os.RemoveAll(filepath.Dir(b.paths.Socket))
}

// reboot starts the machine anew.
func (b *box) reboot() {
	b.t.Helper()
	b.crash()
	b.wipe()
	b.mu.Lock()
	b.newBoot()
	b.mu.Unlock()
	b.start()
}

// leave is a clean stop, as the daemon does it on SIGTERM.
func (b *box) leave() bool {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	clean := b.running().Shutdown(ctx)
	b.crash()
	return clean
}

// chassis is what the BMC switches: the daemon ends and the run directory goes.
type chassis box

func (c *chassis) On() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.on
}

func (c *chassis) PowerOff() error {
	b := (*box)(c)
	b.crash()
	b.wipe()
	b.unplug(true)
	b.mu.Lock()
	b.on = false
	b.mu.Unlock()
	return nil
}

// unplug makes the machine's address unreachable, or reachable again: a kernel without a daemon refuses
// connections, a machine without power does not.
func (b *box) unplug(off bool) {
	r := &netlink.Route{Dst: &net.IPNet{IP: b.addr.AsSlice(), Mask: net.CIDRMask(32, 32)}, Type: unix.RTN_UNREACHABLE, Table: unix.RT_TABLE_LOCAL}
	f, bad := netlink.RouteDel, unix.ESRCH
	if off {
		f, bad = netlink.RouteAdd, unix.EEXIST
	}
	if err := f(r); err != nil && !errors.Is(err, bad) {
		b.t.Errorf("unplug %s: %v", b.name, err)
	}
}

// PowerOn gives the machine power and a new boot id; the test starts the daemon, if it wants one.
func (c *chassis) PowerOn() error {
	b := (*box)(c)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.on {
		b.on = true
		b.newBoot()
	}
	return nil
}

// addresses are the yard's service addresses that are on this machine.
func (y *yard) addresses() []string {
	y.t.Helper()
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		y.t.Fatal(err)
	}
	list, err := netlink.AddrList(l, netlink.FAMILY_V4)
	for errors.Is(err, netlink.ErrDumpInterrupted) { // another test changed an address, and the list may be incomplete
		list, err = netlink.AddrList(l, netlink.FAMILY_V4)
	}
	if err != nil {
		y.t.Fatal(err)
	}
	var out []string
	for _, a := range list {
		if ip := a.IP.To4(); ip != nil && int(ip[1]) == y.net {
			out = append(out, a.IPNet.String())
		}
	}
	return out
}

// serves reports whether the address of the i-th group is on this machine, with any prefix length: while a restarted
// daemon sets an address again, it keeps it on the interface as a /32.
func (y *yard) serves(i int) bool {
	y.t.Helper()
	return slices.ContainsFunc(y.addresses(), func(a string) bool { return strings.HasPrefix(a, y.address(i).Addr().String()+"/") })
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

func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

const patience = 30 * time.Second

// init prepares the machine to found a cluster.
func (b *box) init(o config.InitOptions) config.InitResult {
	b.t.Helper()
	res, err := members.Init(within(b.t, patience), o)
	if err != nil {
		b.t.Fatal(err)
	}
	return res
}

// seedTiming gives a node the yard's timing for its first start. Applying a cluster file is not enough for that,
// because Raft takes its leader lease only when it starts, and a node that joins before the first cluster file receives
// no timing. With the default timing it would expect heartbeats more often than the leader sends them.
func (b *box) seedTiming() {
	b.t.Helper()
	_, noState := os.Stat(b.paths.StateDir)
	_, noTiming := os.Stat(filepath.Join(b.paths.StateDir, members.TimingFile))
	if noState != nil || noTiming == nil {
		return
	}
	c, err := config.ParseCluster("test.yaml", []byte(b.yard.file("prod", "web")))
	if err != nil {
		b.t.Fatal(err)
	}
	if !quietFiles(b.paths.StateDir).Write(members.TimingFile, "the timing", c.Config.Timing) {
		b.t.Fatalf("%s of %s cannot be written", members.TimingFile, b.name)
	}
}

// found makes a cluster of the first machine and starts it.
func (y *yard) found(cluster string) config.InitResult {
	y.t.Helper()
	b := y.boxes[0]
	res := b.init(b.initOptions(cluster))
	b.start()
	eventually(y.t, patience, "the first node is up", func() bool {
		s := b.running().replica.State()
		return s.Node(ids.Node(b.name)) != nil && !s.Node(ids.Node(b.name)).Up.IsZero() && len(s.Tokens) > 0
	})
	return res
}

// operate has this machine's daemon carry an operation out; what is unavailable for a moment is repeated.
func (b *box) operate(op control.Operation) (control.Answer, error) {
	b.t.Helper()
	var a control.Answer
	var err error
	eventually(b.t, patience, op.Kind+" is answered", func() bool {
		a, err = b.cli.Operate(within(b.t, patience), op)
		var ce *control.Error
		again := errors.As(err, &ce) && (ce.Class == control.ClassUnavailable ||
			ce.Class == control.ClassUnknown && op.Kind == "token-create") // a second token does no harm
		return !again
	})
	return a, err
}

func (b *box) must(op control.Operation) control.Answer {
	b.t.Helper()
	a, err := b.operate(op)
	if err != nil {
		b.t.Fatalf("%s: %v", op.Kind, err)
	}
	return a
}

// join makes the machine a node of the cluster and starts it.
func (y *yard) join(b *box) {
	y.t.Helper()
	tok := y.boxes[0].must(control.Operation{Kind: "token-create"})
	y.tokens = append(y.tokens, tok.Token)
	if _, err := members.Join(within(y.t, patience), b.joinOptions(y.boxes[0], tok.Token)); err != nil {
		y.t.Fatal(err)
	}
	b.start()
}

// formed makes a cluster of all machines and waits until all of them vote.
func (y *yard) formed(cluster string) {
	y.t.Helper()
	y.found(cluster)
	for _, b := range y.boxes[1:] {
		y.join(b)
	}
	y.settled(len(y.boxes))
}

// announced reports whether the process that now runs the named node has been announced in the log and knows it.
// Until then the status of a restarted node describes its previous process.
func (y *yard) announced(name string) bool {
	return slices.ContainsFunc(y.boxes, func(b *box) bool {
		n := b.running()
		if b.name != name || n == nil {
			return false
		}
		v, err := n.View(y.t.Context())
		x := v.State.Node(n.self)
		return err == nil && v.Inc.Gen != 0 && x != nil && x.Up == v.Inc
	})
}

// settled waits until that many nodes vote and are up.
func (y *yard) settled(voters int) {
	y.t.Helper()
	eventually(y.t, patience, fmt.Sprintf("%d voters are up", voters), func() bool {
		l := y.leader()
		if l == nil {
			return false
		}
		st, err := l.cli.Status(within(y.t, 3*time.Second))
		n := 0
		for _, x := range st.Nodes {
			if x.Voter && x.State == "online" && y.announced(x.Name) {
				n++
			}
		}
		return err == nil && n == voters
	})
}

// leader returns the machine whose node leads now, or nil.
func (y *yard) leader() *box {
	for _, b := range y.boxes {
		if n := b.running(); n != nil && n.raft.IsLeader() {
			return b
		}
	}
	return nil
}

// leading waits for a leader.
func (y *yard) leading() *box {
	y.t.Helper()
	var l *box
	eventually(y.t, patience, "somebody leads", func() bool { l = y.leader(); return l != nil })
	return l
}

func (y *yard) follower() *box {
	y.t.Helper()
	l := y.leading()
	for _, b := range y.boxes {
		if b != l && b.running() != nil {
			return b
		}
	}
	y.t.Fatal("nobody follows")
	return nil
}

// agree waits until all running nodes have the same state, and returns it.
func (y *yard) agree() *state.State {
	y.t.Helper()
	var s state.State
	eventually(y.t, patience, "all nodes have the same state", func() bool {
		s = state.State{}
		for _, b := range y.boxes {
			n := b.running()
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

// file is a cluster file with one group per name, each with one address.
func (y *yard) file(cluster string, groups ...string) string {
	var f strings.Builder
	fmt.Fprintf(&f, "cluster: %s\ntiming: %s\nnodes:\n", cluster, y.timing)
	var names []string // the witness among them: it must never be given a group all the same
	for _, b := range y.boxes {
		names = append(names, b.name)
		if b.role != config.RoleMember {
			fmt.Fprintf(&f, "  %s: {}\n", b.name)
			continue
		}
		p := b.bmc.Addr().(*net.UDPAddr).Port
		fmt.Fprintf(&f, "  %s:\n    fence:\n      - ipmitool: -I lanplus -H 127.0.0.1 -p %d -U %s -f %s -C 17\n", b.name, p, bmcUser, b.secret)
	}
	f.WriteString("groups:\n")
	for i, g := range groups {
		fmt.Fprintf(&f, "  %s:\n    nodes: [%s]\n    resources:\n      - ip: %s\n        interface: %s\n", g, strings.Join(names, ", "), y.address(i), serviceNIC)
	}
	return f.String()
}

// address is the service address of the i-th group.
func (y *yard) address(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(y.net), 9, byte(200 + i)}), 24)
}

// apply brings a cluster file into force.
func (y *yard) apply(text string) control.Answer {
	y.t.Helper()
	return y.leading().must(control.Operation{Kind: "apply", File: "test.yaml", Text: text})
}

// runs waits until the group runs, and returns its owner's machine.
func (y *yard) runs(group string, on ...*box) *box {
	y.t.Helper()
	var owner *box
	eventually(y.t, patience, "group "+group+" runs where it should", func() bool {
		owner = nil
		l := y.leader()
		if l == nil {
			return false
		}
		n := l.running()
		if n == nil {
			return false
		}
		s := n.replica.State()
		g := s.Group(ids.Group(group))
		if g == nil || g.Phase != state.PhaseStarted {
			return false
		}
		for _, b := range y.boxes {
			if string(g.Owner.Node) == b.name && b.running() != nil {
				owner = b
			}
		}
		return owner != nil && (len(on) == 0 || owner == on[0])
	})
	return owner
}
