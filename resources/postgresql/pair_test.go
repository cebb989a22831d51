//go:build integration && slow

package postgresql

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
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
	binDir  string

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

func (m *testNode) SetAttribute(_ context.Context, n ids.Node, name string, _ bool, value *string) error {
	m.p.mu.Lock()
	defer m.p.mu.Unlock()
	for _, o := range []*testNode{m.p.a, m.p.b} { // Unlike in a real cluster, the resource has another ID on each node.
		name := strings.Replace(name, string(m.db.id), string(o.db.id), 1)
		list := slices.DeleteFunc(slices.Clone(m.p.view.Attributes), func(a state.Attribute) bool { return a.Node == n && a.Name == name })
		if value != nil {
			list = append(list, state.Attribute{Node: n, Name: name, Value: *value})
		}
		m.p.view.Attributes = list
	}
	return nil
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

// sh runs a script and returns its output. In the script, $V is the version, $B is the directory of the programs, and "as"
// runs a command as the user postgres.
func (p *testPair) sh(script string) string {
	p.Helper()
	out, err := osexec.Command("sh", "-ec", fmt.Sprintf(`cd /; export LC_ALL=C.UTF-8 V=%d B=%s; as() { %s "$@"; }; %s`,
		p.version, p.binDir, strings.Join(asPostgres(), " "), script)).CombinedOutput()
	if err != nil {
		p.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// declare changes the settings of the cluster configuration.
func (p *testPair) declare(d declaredSettings) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.view.Config.Other = encodeConfig(options{}, d)
}

// condition returns the text of the node's condition with the given code, or "" if it has none.
func (m *testNode) condition(code reason.Code) string {
	for _, c := range m.tend().Conditions {
		if c.Code == code {
			return c.Text()
		}
	}
	return ""
}

// switchOver demotes the primary and promotes the other node.
func (p *testPair) switchOver(from, to *testNode) {
	p.Helper()
	p.must(from.db.Stop(p.ctx()))
	p.updatePeer(from.name, func(*resources.Peer) { p.view.Owner = "" })
	to.tend()
	to.promote()
	p.awaitInSync()
}

func (p *testPair) ctx() context.Context { return wait.Context(p, time.Minute) }

// versionEnv names a variable that makes all tests use one of the versions that packaging/dev/with-tools.sh installs.
const versionEnv = "PICKET_TEST_POSTGRESQL"

// newPair reruns the test in separate namespaces and sets up a pair in Debian's layout there. It returns nil in the
// parent process.
func newPair(t *testing.T) *testPair {
	programs, link := "/usr/lib/postgresql/*/bin", ""
	if version := os.Getenv(versionEnv); version != "" {
		programs, link = "/usr/pgsql-"+version+"/bin", "mount -t tmpfs -o mode=755 none /usr/lib/postgresql; ln -s /usr/pgsql-$V /usr/lib/postgresql/$V\n"
	}
	return newPairWith(t, programs, link+`pg_createcluster -p 5432 -s /run/postgresql/a $V a -- --no-sync
		pg_createcluster -p 5433 -s /run/postgresql/b $V b -- --no-sync; pg_conftool $V b set port 5432; cd /etc/postgresql/$V`)
}

// newRedHatPair is like newPair, with a recent PostgreSQL in the layout of the PGDG packages for Red Hat.
func newRedHatPair(t *testing.T) *testPair {
	return newPairOfVersion(t, cmp.Or(int(parseInt(os.Getenv(versionEnv))), 18))
}

func newPairOfVersion(t *testing.T, version int) *testPair {
	return newPairWith(t, fmt.Sprintf("/usr/pgsql-%d/bin", version), `mount -t tmpfs -o mode=755 none /var/lib
		install -d -o postgres /var/lib/pgsql/$V /run/postgresql/a /run/postgresql/b; cd /var/lib/pgsql/$V
		for n in a b; do
			as $B/initdb --no-sync --auth-local=peer --auth-host=scram-sha-256 $n
			printf "unix_socket_directories = '/run/postgresql/$n'\nlogging_collector = on\n" >>$n/postgresql.conf
		done`)
}

// newPairWith implements newPair for the programs in binPattern. The script create creates both clusters, and ends in the
// parent of their configuration directories.
func newPairWith(t *testing.T, binPattern, create string) *testPair {
	programs, _ := filepath.Glob(binPattern + "/pg_rewind")
	if len(programs) == 0 || os.Getuid() != 0 {
		t.Skip("needs root, and PostgreSQL in " + binPattern + "; make test provides it")
	}
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS|unix.CLONE_NEWNET|unix.CLONE_NEWIPC|unix.CLONE_NEWPID) {
		return nil
	}
	p := &testPair{T: t, view: resources.View{Format: state.Format, Group: "db"}, binDir: filepath.Dir(programs[0])}
	p.version = int(parseInt(regexp.MustCompile(`[0-9]+`).FindString(p.binDir)))
	p.sh(`ip link set lo up; mount -t tmpfs none /run; mount -t tmpfs none /dev/shm
		for d in /etc /var/lib /var/log; do mount -t tmpfs -o uid=postgres,gid=postgres,mode=755 none $d/postgresql; done
		` + create + `
		echo "listen_addresses = '0.0.0.0'" >>a/postgresql.conf; echo "listen_addresses = '::'" >>b/postgresql.conf`)
	supervisor, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: rand.Text(), NoCgroup: true})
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
			if b, _ := os.ReadFile(m.db.logFile()); t.Failed() {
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
		p.Copy = state.Copy{Is: c.Is, Why: c.Why, Cause: c.Cause, Primary: c.Primary, Origin: c.Origin}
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
		streams := "select count(*) from pg_stat_replication where state = 'streaming' and usename = '" + remoteRole + "'"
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
	m.p.view.Owner, m.p.view.Founded, m.p.view.LastEpoch = m.name, true, m.p.view.Epoch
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

// newRunningPair returns a pair in which a is the primary, with one row in the table t, and b is in the in-sync
// set.
func newRunningPair(t *testing.T, maxLoss int64) *testPair { return newPair(t).start(maxLoss) }

// start brings a new pair into the state that newRunningPair describes. It returns p, which may be nil.
func (p *testPair) start(maxLoss int64) *testPair {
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
