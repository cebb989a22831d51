//go:build integration && slow

package postgresql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

func TestMain(m *testing.M) {
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	os.Exit(m.Run())
}

// testPair consists of two real servers, on the IPv4 and IPv6 loopback addresses, and a fake Raft log. The test
// calls Tend itself, so it controls what happens between two steps.
type testPair struct {
	*testing.T
	a, b    *testNode
	version int

	mu     sync.Mutex
	view   resources.View
	events []string
	// failIncludes makes every Include fail as if its outcome were unknown, and emits an event for the attempt.
	// failExcludes makes every Exclude fail.
	failIncludes, failExcludes bool
}

// testNode is a node of a testPair. It also serves as the node's resources.Cluster.
type testNode struct {
	resources.Cluster
	p    *testPair
	name ids.Node
	db   *Database
}

func (m *testNode) View() resources.View {
	m.p.mu.Lock()
	defer m.p.mu.Unlock()
	v := m.p.view
	v.Self, v.Nodes = m.name, slices.Clone(v.Nodes)
	return v
}

func (p *testPair) updatePeer(n ids.Node, do func(*resources.Peer)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do(&p.view.Nodes[slices.IndexFunc(p.view.Nodes, func(o resources.Peer) bool { return o.Name == n })])
}

func (m *testNode) Exclude(_ context.Context, n ids.Node, why string, _ int64) error {
	if m.p.failExcludes {
		return errors.New("no majority")
	}
	m.p.Logf("%s is out: %s", n, why)
	m.p.updatePeer(n, func(p *resources.Peer) { p.Complete, p.Behind.Since = false, 5 })
	return nil
}

func (m *testNode) Include(_ context.Context, n ids.Node, _ resources.View) error {
	if m.p.failIncludes {
		m.Tell(reason.New(reason.CopyComplete, "node", string(n), "resource", "perhaps"))
		return errors.New("no answer")
	}
	m.p.updatePeer(n, func(p *resources.Peer) { p.Complete = true })
	return nil
}

func (m *testNode) Ask(ctx context.Context, to ids.Node, args ...string) (string, error) {
	out, _, err := map[ids.Node]*testNode{"a": m.p.a, "b": m.p.b}[to].db.Answer(ctx, m.name, args)
	return out, err
}

func (m *testNode) Wake() {}

func (m *testNode) Tell(why reason.Reason) {
	m.p.mu.Lock()
	defer m.p.mu.Unlock()
	m.p.Log(why.Text())
	m.p.events = append(m.p.events, why.Text())
}

// sawEvent reports whether an event contains the given text. If so, it discards that event and all earlier
// ones.
func (p *testPair) sawEvent(words string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.events, func(s string) bool { return strings.Contains(s, words) })
	p.events = p.events[i+1:]
	return i >= 0
}

func (p *testPair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *testPair) sh(script string) {
	p.Helper()
	if out, err := osexec.Command("sh", "-ec", fmt.Sprintf("export LC_ALL=C.UTF-8 V=%d; %s", p.version, script)).CombinedOutput(); err != nil {
		p.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (p *testPair) ctx() context.Context { return wait.Context(p, time.Minute) }

// newPair reruns the test in separate namespaces and sets up a pair there. It returns nil in the parent
// process.
func newPair(t *testing.T) *testPair {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_rewind")
	if len(programs) == 0 || os.Getuid() != 0 {
		t.Skip("needs root, and Debian's postgresql; make test provides it")
	}
	if !testns.ReexecTest(t, unix.CLONE_NEWNS|unix.CLONE_NEWNET|unix.CLONE_NEWIPC) {
		return nil
	}
	p := &testPair{T: t, view: resources.View{Format: state.Format}, version: int(parseInt(strings.Split(programs[0], "/")[4]))}
	p.sh(`ip link set lo up; mount -t tmpfs none /run; mount -t tmpfs none /dev/shm
		for d in /etc /var/lib /var/log; do mount -t tmpfs -o uid=postgres,gid=postgres,mode=755 none $d/postgresql; done
		pg_createcluster -p 5432 -s /run/postgresql/a $V a; pg_createcluster -p 5433 -s /run/postgresql/b $V b
		cd /etc/postgresql/$V; pg_conftool $V b set port 5432
		echo "listen_addresses = '0.0.0.0'" >>a/postgresql.conf; echo "listen_addresses = '::'" >>b/postgresql.conf`)
	supervisor, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: fmt.Sprint(os.Getpid()), NoCgroup: true})
	p.must(err)
	add := func(name, addr string) *testNode {
		m := &testNode{p: p, name: ids.Node(name)}
		conf := state.ResourceConfig{ID: ids.Resource("postgresql:" + name), Other: state.NewOther(kindName, options{Version: p.version, Name: name})}
		r, err := Kind.New(conf, kind.Node{
			Log: slog.Default(), StateDir: t.TempDir(), Cluster: m,
			Programs: func() (*process.Supervisor, error) { return supervisor, nil },
		})
		p.must(err)
		m.db = r.(*Database)
		p.view.Nodes = append(p.view.Nodes, resources.Peer{Name: m.name, Up: true, Addrs: []netip.Addr{netip.MustParseAddr(addr)}, Behind: state.OutOfSyncNode{Since: 1}})
		t.Cleanup(func() {
			p.must(errors.Join(m.db.Close(), m.db.stopServer(p.ctx())))
			if b, _ := os.ReadFile(fmt.Sprintf("/var/log/postgresql/postgresql-%d-%s.log", p.version, name)); t.Failed() {
				t.Logf("%s: %+v\n%s", name, m.View().Node(m.name), b[max(0, len(b)-3000):])
			}
		})
		return m
	}
	p.a, p.b = add("a", "127.0.0.1"), add("b", "::1")
	return p
}

func (m *testNode) tend() resources.ReplicaStatus {
	c := m.db.Tend(m.p.ctx(), m.View())
	m.p.updatePeer(m.name, func(p *resources.Peer) {
		p.Copy = state.Copy{Is: c.Is, Why: c.Why, Primary: c.Primary, Origin: c.Origin}
	})
	return c
}

// tendUntil calls Tend on the nodes that are up until ok returns true.
func (p *testPair) tendUntil(what string, ok func() bool) {
	p.Helper()
	wait.Until(p, 90*time.Second, what, func() bool {
		<-time.After(replayPollDelay)
		for _, m := range []*testNode{p.a, p.b} {
			if m.View().Node(m.name).Up {
				m.tend()
			}
		}
		return ok()
	})
}

// awaitInSync tends both nodes until both are in the in-sync set and the standby is streaming.
func (p *testPair) awaitInSync() {
	p.Helper()
	p.tendUntil("both have all", func() bool {
		v := p.a.View()
		owner := map[ids.Node]*testNode{"a": p.a, "b": p.b}[v.Owner]
		streams := "select count(*) from pg_stat_replication where state = 'streaming'"
		if owner.db.MaxLoss == 0 {
			streams += " and sync_state = 'sync'"
		}
		return v.Nodes[0].Complete && v.Nodes[1].Complete && owner.sql(streams) == "1"
	})
}

func (m *testNode) sql(sql string) string {
	m.p.Helper()
	rows, err := m.db.query(m.p.ctx(), sql)
	m.p.must(err)
	return strings.Join(slices.Concat(rows...), " ")
}

// promote assigns the group to the node and starts it there.
func (m *testNode) promote() {
	m.p.Helper()
	m.p.mu.Lock()
	m.p.view.Epoch += 10
	if !m.p.view.Founded {
		m.p.view.Version = uint64(m.p.view.Epoch)
	}
	m.p.view.Owner, m.p.view.Founded = m.name, true
	m.p.mu.Unlock()
	began := time.Now()
	m.p.must(m.db.Start(m.p.ctx(), m.View().Epoch, false))
	m.p.Logf("%s is promoted in %s", m.name, time.Since(began))
	m.p.must(m.db.Monitor(m.p.ctx()))
}

// crash kills the server, marks the node as down and leaves the group without an owner.
func (m *testNode) crash() {
	wait.Until(m.p, time.Minute, "the server ends", func() bool {
		list := m.db.processes()
		for _, x := range list {
			_ = unix.Kill(x.pid, unix.SIGKILL)
		}
		return len(list) == 0
	})
	m.p.must(m.db.Close())
	m.p.updatePeer(m.name, func(p *resources.Peer) { p.Up, p.Copy, m.p.view.Owner = false, state.Copy{}, "" })
}

func (m *testNode) boot() { m.p.updatePeer(m.name, func(p *resources.Peer) { p.Up = true }) }

const localCommit = "set local synchronous_commit = local; "

// TestPairLifecycle checks takeover, switchover, crash recovery and resynchronization, with failures at moments
// that a cluster of real daemons cannot be made to hit.
func TestPairLifecycle(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	if b.tend().Origin != "" || a.tend().Origin == "" {
		t.Fatal("of two empty database clusters, only the first must have an origin")
	}
	p.sh(`pg_conftool $V a set wal_level minimal; pg_conftool $V a set max_wal_senders 0; pg_conftool $V a set max_connections 130`)
	p.must(errors.Join(a.db.load(p.ctx()), a.db.startServer(p.ctx())))
	_, err := a.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
	p.must(err)
	a.sql("create table public.t as select 1 as n")
	if o := a.db.Examine(p.ctx()); o == nil || !o.Works || !strings.Contains(o.Text, "restarted once, because replication requires a change to max_wal_senders, wal_level") {
		t.Errorf("Examine: %+v", o)
	}
	p.updatePeer("a", func(p *resources.Peer) { p.Complete = true })
	a.promote()

	t.Log("after an Include with an unknown outcome, the standby stays in synchronous_standby_names until an Exclude succeeds")
	p.failIncludes = true
	p.tendUntil("an Include is tried", func() bool { return p.sawEvent("is in sync") })
	b.crash()
	p.view.Owner, p.failExcludes, p.failIncludes = "a", true, false
	if a.tend(); a.sql("show synchronous_standby_names") != `FIRST 1 ("b")` {
		t.Fatal("the standby was removed from synchronous_standby_names before an Exclude succeeded")
	}
	p.failExcludes = false
	if a.tend(); a.sql("show synchronous_standby_names") != "" {
		t.Fatal("the standby is still in synchronous_standby_names after the Exclude succeeded")
	}
	b.boot()
	p.awaitInSync()

	t.Log("after a switchover, the former primary follows without being resynchronized")
	p.must(b.db.Stop(p.ctx()))
	if len(b.db.processes()) == 0 {
		t.Fatal("Stop shut down a standby, which needs no demotion")
	}
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	p.awaitInSync()
	if p.sawEvent("being resynchronized") || b.sql("show max_connections") != "130" {
		t.Fatal("the former primary was resynchronized, or max_connections was not propagated to the new primary")
	}

	t.Log("after a crash, the former primary is rewound")
	b.sql("insert into public.t values (2); checkpoint")
	a.crash()
	b.sql(localCommit + "insert into public.t values (-1)")
	b.crash()
	a.boot()
	p.tendUntil("a is ready", func() bool { return a.tend().Is == state.CopyReady })
	a.promote()
	b.boot()
	p.awaitInSync()
	if !p.sawEvent("by pg_rewind") || p.sawEvent("by a base backup") || b.sql("select n from public.t order by n") != "1 2" {
		t.Fatal("the former primary was not rewound to the new primary's data by pg_rewind alone")
	}

	t.Log("two promotions choose the same timeline")
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	b.sql(localCommit + "insert into public.t values (-2)")
	taken, _ := b.db.readTimelineHistory()
	b.crash()
	a.tend()
	a.promote()
	a.sql("insert into public.t values (3)")
	if again, _ := a.db.readTimelineHistory(); again != taken {
		t.Fatalf("the promotions chose timelines %d and %d, but the test needs them to be equal", taken, again)
	}
	b.boot()
	p.awaitInSync()
	p.tendUntil("b has replayed", func() bool { return b.sql("select max(n) from public.t") == "3" })
	if !p.sawEvent(whyDiverged) || b.sql("select n from public.t order by n") != "1 2 3" {
		t.Fatal("the standby did not detect and repair its divergence from a different timeline with the same number")
	}

	t.Log("a standby that fails to start because of a bad setting is not reinitialized")
	p.must(b.db.Halt(p.ctx()))
	p.sh(`echo 'no_such = 1' >/etc/postgresql/$V/b/conf.d/wrong.conf`)
	p.tendUntil("it says what helps", func() bool { return strings.Contains(b.tend().Why, "if the data files are damaged") })
	if p.sawEvent("being resynchronized") {
		t.Fatal("the standby was resynchronized because of a bad setting")
	}
	p.sh(`rm /etc/postgresql/$V/b/conf.d/wrong.conf`)
	p.awaitInSync()

	t.Log("a former primary that has lost its WAL is reinitialized")
	p.must(a.db.Stop(p.ctx()))
	p.view.Owner = ""
	b.tend()
	b.promote()
	p.awaitInSync()
	b.crash()
	p.sh(`rm /var/lib/postgresql/$V/b/pg_wal/0000*`)
	a.tend()
	a.promote()
	b.boot()
	p.tendUntil("it is copied", func() bool { return p.sawEvent("WAL of its last checkpoint is missing") })
	p.awaitInSync()

	t.Log("the shutdown of a primary is reported even though the server has since restarted as a standby")
	p.must(unix.Kill(postmasterPID(a.db.processes()), unix.SIGQUIT))
	wait.Until(p, time.Minute, "the server ends", func() bool { return len(a.db.processes()) == 0 })
	a.tend()
	if err := a.db.Monitor(p.ctx()); err == nil || !strings.Contains(err.Error(), "received immediate shutdown request") {
		t.Fatal(err)
	}
	p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
	p.must(a.db.Monitor(p.ctx()))
	p.awaitInSync()

	t.Log("after an interrupted rewind, the server cannot start and is reinitialized, in place if pg_wal is a symbolic link")
	p.must(b.db.Halt(p.ctx()))
	p.sh(`cd /var/lib/postgresql/$V; mv b/pg_wal wal; ln -s $PWD/wal b/pg_wal`)
	_, err = writeFileIn(b.db.configDir, unfinishedFile, unfinishedText, 0o644)
	p.must(err)
	if b.db.startServer(p.ctx()) == nil || b.tend().Is != state.CopyLost {
		t.Fatal("after an interrupted rewind, the server started or the replica is not reported as CopyLost")
	}
	p.tendUntil("it is copied", func() bool { return p.sawEvent("replace the old data") })
	p.awaitInSync()
	p.sh(`test -L /var/lib/postgresql/$V/b/pg_wal`)

	t.Log("a replica that was restored to an older state is reported as CopyLost")
	p.must(b.db.Halt(p.ctx()))
	p.must(b.db.load(p.ctx()))
	p.must(b.db.updateRecord(func(r *replicaRecord) { r.Checkpoint = b.db.control.checkpoint + 1<<20 }))
	if c := b.tend(); c.Is != state.CopyLost || !strings.Contains(c.Why, "older") {
		t.Fatalf("%+v", c)
	}

	t.Log("unrelated data is left alone until the data loss is accepted, and is then moved aside")
	p.sh(`cd /var/lib/postgresql/$V; rm -r b; as='setpriv --reuid postgres --regid postgres --init-groups'; B=/usr/lib/postgresql/$V/bin
		$as $B/initdb b; $as $B/pg_resetwal -o 20000 b; echo 'create table mine ()' | $as $B/postgres --single -D b`)
	p.tendUntil("it is refused", func() bool { return strings.Contains(b.tend().Why, "contains other data") })
	p.mu.Lock()
	p.view.Accepted = 5
	p.mu.Unlock()
	p.awaitInSync()
	p.sh(`ls /var/lib/postgresql/$V/b.before-*/base/*/20000`)

	t.Log("Stop succeeds although both the primary and its standby hang")
	for _, x := range append(b.db.processes(), serverProcess{pid: postmasterPID(a.db.processes())}) {
		_ = unix.Kill(x.pid, unix.SIGSTOP)
	}
	if p.must(a.db.Stop(p.ctx())); len(a.db.processes()) > 0 {
		t.Fatal("server processes are still running after Stop")
	}
	b.crash()
}

// newRunningPair returns a pair in which a is the primary, with one row in the table t, and b is in the in-sync
// set.
func newRunningPair(t *testing.T, maxLoss int64) *testPair {
	p := newPair(t)
	if p == nil {
		return nil
	}
	p.a.db.MaxLoss, p.b.db.MaxLoss = maxLoss, maxLoss
	p.b.tend()
	p.a.tend()
	p.must(errors.Join(p.a.db.load(p.ctx()), p.a.db.startServer(p.ctx())))
	_, err := p.a.db.awaitStatus(p.ctx(), serverStatus.isResponsive)
	p.must(err)
	p.a.sql("create table public.t as select 1 as n")
	p.updatePeer("a", func(p *resources.Peer) { p.Complete = true })
	p.a.promote()
	p.awaitInSync()
	return p
}

// TestRestoredPrimary checks that the standby is reinitialized after the primary is restored from a backup. A
// backup without standby.signal starts on its old timeline, on which the standby is further along. If the
// standby followed as it is, it would acknowledge commits that it never replays.
func TestRestoredPrimary(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh(`cd /var/lib/postgresql/$V
		setpriv --reuid postgres --regid postgres --init-groups /usr/lib/postgresql/$V/bin/pg_basebackup -h /run/postgresql/a -D backup --checkpoint=fast
		rm -f backup/standby.signal`)
	a.sql("create table public.mistake as select generate_series(1, 50000) as n")
	a.sql("checkpoint")
	const mistakes = "select count(*) from pg_class where relname = 'mistake'"
	p.tendUntil("b has replayed the mistake", func() bool { return b.sql(mistakes) == "1" })

	p.must(a.db.Stop(p.ctx()))
	p.must(b.db.Halt(p.ctx()))
	p.sh(`cd /var/lib/postgresql/$V; rm -r a; mv backup a`)
	p.updatePeer("b", func(x *resources.Peer) {
		x.Up, x.Complete, x.Behind.Since = false, false, 5
		p.view.Owner, p.view.Accepted = "", 5
	})
	a.promote()
	b.boot()
	p.awaitInSync()
	a.sql("insert into public.t values (2)")

	a.crash()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	if rows, undone := b.sql("select n from public.t order by n"), b.sql(mistakes) == "0"; rows != "1 2" || !undone {
		t.Errorf("after the failover t has the rows %q, want 1 2; the mistake is undone: %t", rows, undone)
	}
}

// TestRestoredPrimaryStartedManually is like TestRestoredPrimary, but an operator has started the backup. It
// then has a newer checkpoint than picket's record, and stays on the standby's timeline.
func TestRestoredPrimaryStartedManually(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh(`cd /var/lib/postgresql/$V
		setpriv --reuid postgres --regid postgres --init-groups /usr/lib/postgresql/$V/bin/pg_basebackup -h /run/postgresql/a -D backup --checkpoint=fast
		rm -f backup/standby.signal`)
	a.sql("create table public.mistake as select generate_series(1, 50000) as n")
	const mistakes = "select count(*) from pg_class where relname = 'mistake'"
	p.tendUntil("b has replayed the mistake", func() bool { return b.sql(mistakes) == "1" })
	a.crash()
	a.boot()
	p.must(b.db.Halt(p.ctx()))
	p.updatePeer("b", func(x *resources.Peer) { x.Up, x.Complete, x.Behind.Since, p.view.Owner = false, false, 5, "" })

	p.sh(`cd /var/lib/postgresql/$V; rm -r a; mv backup a
		pg_ctlcluster --skip-systemctl-redirect $V a start`)
	a.promote()
	b.boot()
	p.awaitInSync()
	a.sql("insert into public.t values (2)")

	a.crash()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	if rows, undone := b.sql("select n from public.t order by n"), b.sql(mistakes) == "0"; rows != "1 2" || !undone {
		t.Errorf("after the failover t has the rows %q, want 1 2; the mistake is undone: %t", rows, undone)
	}
}

// TestStopWithoutLogOrRecord checks that a restarted daemon stops the primary even if it has read neither the
// log nor its record.
func TestStopWithoutLogOrRecord(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.must(os.WriteFile(p.a.db.recordFile(), []byte("{"), 0o600))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
	restarted := &Database{diskState: diskState{instanceConfig: p.a.db.instanceConfig}, cluster: p.a}
	if p.must(restarted.Stop(p.ctx())); len(p.a.db.processes()) > 0 {
		t.Error("Stop succeeded, but the primary still runs")
	}
}

// TestSwitchoverLosesNothing checks that, with max_loss above 0, a standby that lacks commits when the primary
// stops cannot be promoted.
func TestSwitchoverLosesNothing(t *testing.T) {
	for _, stalls := range []bool{false, true} {
		t.Run(fmt.Sprintf("stalls=%t", stalls), func(t *testing.T) {
			p := newRunningPair(t, 16<<20)
			if p == nil {
				return
			}
			a, b := p.a, p.b
			receiver := int(parseInt(b.sql("select pid from pg_stat_wal_receiver")))
			if stalls {
				p.must(unix.Kill(receiver, unix.SIGSTOP))
			}
			a.sql("insert into public.t select generate_series(2, 180000)")
			p.must(a.db.Stop(p.ctx()))
			p.view.Owner = ""
			if inSync := b.View().Node("b").Complete; inSync == stalls {
				t.Fatalf("after the demotion, b is in the in-sync set: %t", inSync)
			}
			next := b
			if stalls {
				p.must(unix.Kill(receiver, unix.SIGCONT))
				next = a
			}
			p.tendUntil("the next primary is ready", func() bool { return next.tend().Is == state.CopyReady })
			next.promote()
			if got := next.sql("select count(*) from public.t"); got != "180000" {
				t.Errorf("got %s rows, want all 180000 acknowledged rows", got)
			}
		})
	}
}

// TestHungAsynchronousPrimary checks that stopping a hung primary leaves the standby in the in-sync set,
// because that stop is part of a failover.
func TestHungAsynchronousPrimary(t *testing.T) {
	p := newRunningPair(t, 16<<20)
	if p == nil {
		return
	}
	for _, x := range p.a.db.processes() {
		p.must(unix.Kill(x.pid, unix.SIGSTOP))
	}
	if p.a.db.Monitor(p.ctx()) == nil {
		t.Fatal("Monitor succeeded although the primary hangs")
	}
	p.must(p.a.db.Stop(p.ctx()))
	if !p.b.View().Node("b").Complete {
		t.Error("the standby is not eligible for failover")
	}
}

// TestCheckpointWithFrozenStandby checks that a WAL sender exits even if its socket is full. A checkpoint
// terminates the sender of a slot that retains too much WAL, and waits for it to exit.
func TestCheckpointWithFrozenStandby(t *testing.T) {
	p := newRunningPair(t, 16<<20)
	if p == nil {
		return
	}
	p.a.sql("alter system set max_slot_wal_keep_size = 1")
	p.a.sql("alter system set wal_keep_size = 0")
	p.a.sql("select pg_reload_conf()")
	receiver := int(parseInt(p.b.sql("select pid from pg_stat_wal_receiver")))
	p.must(unix.Kill(receiver, unix.SIGSTOP))
	defer func() { p.must(unix.Kill(receiver, unix.SIGCONT)) }()
	for range 3 {
		p.a.sql("select pg_logical_emit_message(true, 'test', ''); select pg_switch_wal()")
	}
	if _, err := p.a.db.checkpointAndSelect(p.ctx(), "0"); err != nil {
		t.Fatalf("the checkpoint did not finish: %v", err)
	}
	if got := p.a.sql("select wal_status from pg_replication_slots"); got != "lost" {
		t.Errorf("the slot's WAL is %q, want lost", got)
	}
}

// TestLateMount checks that an empty mount point does not remove a replica from the in-sync set.
func TestLateMount(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.a.crash()
	p.b.crash()
	p.b.boot()
	p.sh(`cd /var/lib/postgresql/$V; mv b volume; mkdir b`)
	if c := p.b.tend(); c.Is != state.CopyFailed {
		t.Errorf("before the mount, the replica is %s (%s), want CopyFailed", c.Is, c.Why)
	}
	p.sh(`cd /var/lib/postgresql/$V; rmdir b; mv volume b`)
	p.tendUntil("b is ready", func() bool { return p.b.tend().Is == state.CopyReady })
	p.b.promote()
	if got := p.b.sql("select n from public.t"); got != "1" {
		t.Errorf("t has the rows %q, want 1", got)
	}
}

// TestClientsDoNotKeepRecoveryBusy checks that a standby that has no WAL to replay counts as idle although a client keeps one
// of its processes busy. Otherwise, a standby whose WAL the primary has removed would never be reinitialized.
func TestClientsDoNotKeepRecoveryBusy(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	b, ctx := p.b, p.ctx()
	c, err := b.db.connect(ctx)
	p.must(err)
	go func() { _, _ = execSQL(ctx, c, "do $$ begin loop end loop; end $$") }() // It ends with the server.
	wait.Until(t, 30*time.Second, "only the client's process is busy", func() bool {
		list := b.db.processes()
		return anyBusy(list) && !isRecoveryBusy(list)
	})
	startup := int(parseInt(b.sql("select pid from pg_stat_activity where backend_type = 'startup'")))
	list := b.db.processes()
	for i := range list {
		list[i].busy = list[i].pid == startup
	}
	if !isRecoveryBusy(list) {
		t.Errorf("the startup process %d does not count as part of the recovery: %+v", startup, list)
	}
}
