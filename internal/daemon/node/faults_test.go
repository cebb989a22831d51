//go:build integration

package node

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestJoinThroughFollower checks that any node accepts a join, and that one token admits only one node even if
// two use it concurrently.
func TestJoinThroughFollower(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 5)
	all := tc.machines
	tc.machines = all[:3]
	tc.form("prod")
	f := tc.follower()
	tok := f.mustOperate(control.Operation{Kind: "token-create"}).Token
	errs := make([]error, 2)
	var wg sync.WaitGroup
	for i, m := range all[3:] {
		wg.Go(func() { _, errs[i] = members.Join(t.Context(), m.joinOptions(f, tok)) })
	}
	wg.Wait()
	won, lost := all[3], all[4]
	if errs[0] != nil {
		won, lost, errs[1] = lost, won, errs[0]
	}
	clustertest.RequireError(t, errs[1], "it was already used by "+won.name)
	if got := clustertest.SnapshotDir(t, lost.rootDir()); len(got) != 2 { // the directory itself and the BMC password file
		t.Errorf("a refused join left files behind: %v", got)
	}
	won.start()
	eventually(t, waitTimeout, "it is up", func() bool {
		s := won.runningNode().replica.State()
		return s.Node(ids.Node(won.name)) != nil && !s.Node(ids.Node(won.name)).Up.IsZero()
	})
	tc.machines = append(all[:3:3], won)
	tc.waitForSameState()

	// Without a leader, a join fails with that reason and changes nothing.
	for _, m := range tc.machines {
		if m != f {
			m.crash()
		}
	}
	eventually(t, waitTimeout, "nobody leads", func() bool { l, _ := f.runningNode().raft.Leader(); return l == "" })
	before := clustertest.SnapshotDir(t, lost.rootDir())
	o, now := lost.joinOptions(f, tok), time.Now()
	o.Now = func() time.Time { now = now.Add(5 * time.Second); return now } // This shortens the wait for a leader to one retry.
	_, err := members.Join(t.Context(), o)
	clustertest.RequireError(t, err, "the cluster currently has no leader")
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, lost.rootDir())); d != "" {
		t.Error(d)
	}

	// A node that could not announce itself to any peer stops as soon as it is asked to.
	won.start()
	began, ctx := time.Now(), timeoutContext(t, waitTimeout)
	if won.runningNode().Shutdown(ctx) {
		t.Error("Shutdown reported a graceful departure although no peer was notified")
	}
	if ctx.Err() != nil {
		t.Error("Shutdown returned only because its context ended")
	}
	won.crash()
	if took := time.Since(began); tier.Soak && took > 5*time.Second {
		t.Errorf("the shutdown took %v, want at most 5s", took)
	}
	tc.machines = all
}

// TestStartErrors checks that each startup failure is described in one sentence. The goleak check in TestMain
// verifies that nothing is left running.
func TestStartErrors(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	m, stranger := tc.machines[0], tc.machines[1]
	err := stranger.tryStart()
	clustertest.RequireError(t, err, "run picket init or picket join")
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v is not os.ErrNotExist", err)
	}
	_, err = New(Options{Paths: m.paths, Logger: slog.New(slog.DiscardHandler), Reset: func(reason.Reason) {}})
	clustertest.RequireError(t, err, "are required")

	// Start a second daemon on the same state directory.
	n, err := New(Options{Paths: m.paths, Logger: slog.New(slog.DiscardHandler), Bits: 24, Host: &Host{Boot: m.boot}, Reset: func(reason.Reason) { t.Error("reset") }, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err == nil {
		t.Error("a second daemon started on the same state directory")
		n.Close()
	} else {
		clustertest.RequireError(t, err, "")
		t.Log(err)
	}
	if s := m.runningNode().replica.State(); s.Node("node1").Up.Boot != m.boot || !m.runningNode().raft.IsLeader() {
		t.Error("the first daemon was disturbed")
	}
	m.crash()

	for _, c := range []struct {
		name, file, from, to, want string
	}{
		{"another node's file", m.paths.ConfigPath, `name: "node1"`, `name: "node9"`, "one of them belongs to another node"},
		{"another cluster's file", m.paths.ConfigPath, "cluster_id: \"", "cluster_id: \"00", "one of them belongs to another cluster"},
		{"no interface", m.paths.ConfigPath, "interface: \"lo\"", "interface: \"l o\"", "interface"},
		{"no key", filepath.Join(m.paths.StateDir, members.PKIDir, "node.key"), "BEGIN", "BEGAN", "the node key"},
		{"broken peers", filepath.Join(m.paths.StateDir, members.PeersFile), "[", "{", "peers.json"},
	} {
		t.Run(c.name, func(t *testing.T) {
			was, err := os.ReadFile(c.file)
			if err != nil {
				t.Fatal(err)
			}
			if text := strings.Replace(string(was), c.from, c.to, 1); text == string(was) {
				// The list of peers may be null, in which case any damage will do.
				was = append([]byte(nil), was...)
				if err := os.WriteFile(c.file, []byte("{"), 0o600); err != nil {
					t.Fatal(err)
				}
			} else if err := os.WriteFile(c.file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			err = m.tryStart()
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, wanted one with %q", err, c.want)
			}
			if m.runningNode() != nil {
				m.crash()
			}
			if err := os.WriteFile(c.file, was, 0o600); err != nil {
				t.Fatal(err)
			}
		})
	}
	if err := os.Chmod(m.paths.ConfigPath, 0o644); err != nil {
		t.Fatal(err)
	}
	m.start()
	eventually(t, waitTimeout, "it starts again", func() bool { return m.runningNode().raft.IsLeader() })
}

// TestStartWithoutRunRecord checks a daemon that finds no run record for its boot and therefore does not know
// what is running. It must stop all configured resources before it announces itself, and its groups must then
// start again.
func TestStartWithoutRunRecord(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web", "db"))
	owner := tc.waitForGroup("web")
	tc.waitForGroup("db")
	gen := tc.waitForSameState().Node(ids.Node(owner.name)).Up.Gen
	for name, damage := range map[string]func(){
		"no record":       func() { os.Remove(runRecordPath(owner.paths)) },
		"a broken record": func() { _ = os.WriteFile(runRecordPath(owner.paths), []byte(`{"boot":`), 0o600) },
		"another boot's": func() {
			if err := new(runRecordWriter).write(runRecordPath(owner.paths), "99999999-9999-4999-8999-999999999999", nil); err != nil {
				t.Error(err)
			}
		},
	} {
		owner.crash()
		damage()
		owner.start()
		eventually(t, waitTimeout, name+": it is up again", func() bool {
			s := owner.runningNode().replica.State()
			x := s.Node(ids.Node(owner.name))
			if x != nil && x.Up.Gen > gen {
				gen = x.Up.Gen
				return true
			}
			return false
		})
		for i, g := range []string{"web", "db"} {
			tc.waitForGroup(g)
			eventually(t, waitTimeout, name+": "+g+" serves again", func() bool {
				return slices.Contains(tc.configuredVIPs(), tc.vip(i).String())
			})
		}
	}
	tc.waitForSameState()
	tc.checkNobodyFenced()

	// If picket has left an address of an unowned group on a machine, the starting node removes it first.
	idle := tc.machines[0]
	for _, m := range tc.machines {
		if s := tc.waitForSameState(); len(s.OwnedGroups(ids.Node(m.name), m.boot)) == 0 {
			idle = m
		}
	}
	idle.mustOperate(control.Operation{Kind: "group-stop", Group: "db"})
	eventually(t, waitTimeout, "db is stopped", func() bool { s := tc.waitForSameState(); return s.Group("db").Epoch == 0 })
	l, err := netlink.LinkByName(serviceNIC)
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(tc.vip(1).String())
	if err != nil {
		t.Fatal(err)
	}
	a.Label = serviceNIC + ":picket"
	idle.crash()
	if err := netlink.AddrAdd(l, a); err != nil {
		t.Fatal(err)
	}
	os.Remove(runRecordPath(idle.paths))
	idle.start()
	eventually(t, waitTimeout, "the stray is gone", func() bool {
		return !slices.Contains(tc.configuredVIPs(), tc.vip(1).String())
	})
	tc.waitForVoters(3)
	tc.checkNobodyFenced()
}

// TestOperatorFence checks that an operator can fence a healthy node that is both the leader and an owner.
func TestOperatorFence(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	target := tc.waitForGroup("web")
	if l := tc.waitForLeader(); l != target {
		l.mustOperate(control.Operation{Kind: "group-move", Group: "web", To: l.name})
		target = tc.waitForGroup("web", l)
	}
	boot := target.boot
	f := tc.follower()
	op := control.Operation{Kind: "fence", Node: target.name, Reason: "it smells"}
	a := f.mustOperate(op) // The leader first transfers the leadership, and the command is then retried.
	if a.Index == 0 {
		t.Errorf("answer %+v", a)
	}
	eventually(t, waitTimeout, "the group runs elsewhere", func() bool {
		l := tc.leader()
		if l == nil || l == target {
			return false
		}
		s := l.runningNode().replica.State()
		g := s.Group("web")
		return g != nil && g.Phase == state.PhaseStarted && g.Owner.Node != ids.Node(target.name)
	})
	tc.waitForSameState() // Each node reads the fence history from its own state.
	h, err := f.client.FenceHistory(t.Context())
	if err != nil || len(h) != 1 || h[0].Code != "OPERATOR_FENCE" || h[0].BootID != string(boot) || h[0].Evidence != "power-off" || !strings.Contains(h[0].Text, "it smells") ||
		!strings.HasPrefix(withoutInvokers(h[0].Operator), "root(uid 0)") {
		t.Errorf("fence history %+v, %v", h, err)
	}
	for _, m := range tc.machines {
		if p := m.bmc.PowerCommands(); (m == target) != (len(p) > 0 && p[0].Op == "down") {
			t.Errorf("the BMC of %s received the power commands %+v; only the target should be powered off", m.name, p)
		}
	}
	// A daemon that starts on the fenced boot resets its machine and does nothing else.
	eventually(t, waitTimeout, "the machine is on again", target.isPoweredOn)
	next := target.boot
	target.mu.Lock()
	target.boot, target.resets = boot, nil
	target.mu.Unlock()
	target.start()
	eventually(t, waitTimeout, "the condemned boot resets itself", func() bool {
		target.mu.Lock()
		defer target.mu.Unlock()
		return len(target.resets) > 0
	})
	if s := f.runningNode().replica.State(); s.Node(ids.Node(target.name)).Up.Boot != boot {
		t.Errorf("the node announced a new boot although it runs on the fenced one: %v", s.Node(ids.Node(target.name)).Up)
	}
	target.crash()
	target.mu.Lock()
	target.boot = next
	target.mu.Unlock()
	target.start()
	tc.waitForVoters(3)
}

// TestCommandDuringElection checks that a command that is issued during an election waits for the new leader.
func TestCommandDuringElection(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.timing = "default" // A command waits only as long as an election takes with this profile.
	tc.form("prod")
	tc.elector.disable()
	l, f := tc.waitForLeader(), tc.follower()
	l.crash()
	// Until the follower notices the failure, a command may be sent to the failed leader over an open
	// connection, and its outcome would be unknown.
	eventually(t, waitTimeout, "the leader is missed", func() bool { n, _ := f.runningNode().raft.Leader(); return n != ids.Node(l.name) })
	if _, err := f.client.Operate(timeoutContext(t, waitTimeout), control.Operation{Kind: "token-create"}); err != nil {
		t.Errorf("an operation sent during a leader election failed: %v", err)
	}
	l.start()
	tc.waitForVoters(3)
}

// TestFenceConfirm checks that a manual fence confirmation is refused while the machine shows any sign of life.
// Its kernel accepts connections for a daemon that is suspended (by SIGSTOP or a debugger) and refuses them if
// there is no daemon. Each node that can reach the machine reports what it saw and on which link. Once the
// machine and its BMC have lost power, the group must be held with instructions for releasing it, and the
// confirmation must release it.
func TestFenceConfirm(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	f := owner.bmc.Faults()
	f.Dead = true
	owner.bmc.SetFaults(f)
	owner.crash()
	ln, err := net.Listen("tcp", netip.AddrPortFrom(owner.addr, uint16(owner.port)).String())
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close() // The kernel keeps accepting connections, as it does for a suspended daemon.
	confirm := func(typed bool) (control.Answer, error) {
		return tc.follower().client.Operate(t.Context(), control.Operation{Kind: "fence-confirm", Node: owner.name,
			Confirm: owner.name, Reason: "its power cable is unplugged", Typed: typed})
	}
	refused := func(what, when string, typed bool, ok func(why string) bool) {
		t.Helper()
		eventually(t, waitTimeout, what, func() bool {
			_, err := confirm(typed)
			if err == nil {
				t.Fatalf("the manual confirmation was accepted %s", when)
			}
			return ok(err.Error())
		})
	}
	refused("a kernel that accepts is a sign of life", "while the machine runs", false, func(why string) bool {
		return strings.Contains(why, "accepts connections") && !strings.Contains(why, "it reached ")
	})
	ln.Close()
	refused("the kernel's answer is the only sign of life", "while the machine runs", false, func(why string) bool {
		return strings.Contains(why, "its kernel responds") && !strings.Contains(why, "it reached ")
	})
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	refused("a kernel that answered a moment ago may only be cut off", "with no assurance", true, func(why string) bool {
		return strings.Contains(why, "responded recently")
	})
	eventually(t, waitTimeout, "the group is held and says so", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		e, err := l.client.Why(t.Context(), "web")
		return err == nil && strings.Contains(e.Verdict, "is held") && strings.Contains(e.Action, "picket fence confirm "+owner.name)
	})
	var a control.Answer
	eventually(t, waitTimeout, "the word is taken once it is silent", func() bool { a, err = confirm(false); return err == nil })
	if a.Index == 0 {
		t.Errorf("answer %+v", a)
	}
	if got := tc.waitForGroup("web"); got == owner {
		t.Error("the group is still running on the crashed node")
	}
	tc.waitForSameState() // Each node reads the fence history from its own state.
	h, err := tc.follower().client.FenceHistory(t.Context())
	if err != nil || len(h) != 1 || h[0].Evidence != "human" || h[0].Reason != "its power cable is unplugged" || !strings.HasPrefix(withoutInvokers(h[0].Operator), "root(uid 0)") {
		t.Errorf("fence history %+v, %v", h, err)
	}
	if p := owner.bmc.PowerCommands(); len(p) > 0 {
		t.Errorf("the unreachable BMC received the power commands %+v", p)
	}
}
