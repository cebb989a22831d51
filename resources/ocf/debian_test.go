//go:build integration

package ocf

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/process"
)

func newParam(name, v string) state.Param { return state.Param{Name: name, Value: v} }

var update = flag.Bool("update", false, "rewrite docs/reference/agents.md: the table of what was run on this machine")

const (
	agentsPagePath = "../../docs/reference/agents.md"
)

// featuredAgents lists the agents that come first in the generated table.
var featuredAgents = []string{"Dummy", "Stateful", "Delay", "IPaddr2", "Filesystem", "pgsql", "apache", "mysql", "nfsserver", "exportfs", "LVM-activate"}

// agentScenario describes how to run an agent: its parameters, its prerequisites, and how to verify its effect
// independently.
type agentScenario struct {
	params          []state.Param
	requiredProgram string // the scenario is skipped if this program is missing
	prepare         func(t *testing.T, s *debianFixture) []state.Param
	// isPresent reports whether the resource exists, without asking the agent.
	isPresent  func(t *testing.T, s *debianFixture) bool
	verifiedBy string // what isPresent inspects, for the table
	depth      int
	slow       bool                                    // needs a large package, so only make test-all runs it
	countRows  func(*testing.T, *debianFixture) string // counts rows that a graceful stop must preserve
}

// agentScenarios returns the scenarios for the agents that can run in namespaces on an ordinary machine.
func agentScenarios() map[string]agentScenario {
	exists := func(name string) func(*testing.T, *debianFixture) bool {
		return func(_ *testing.T, s *debianFixture) bool {
			_, err := os.Stat(filepath.Join(s.dirs.Tmp, name))
			return err == nil
		}
	}
	prints := func(want string, argv ...string) func(*testing.T, *debianFixture) bool {
		return func(t *testing.T, _ *debianFixture) bool {
			out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %v: %s", argv, err, out)
			}
			return bytes.Contains(out, []byte(want))
		}
	}
	return map[string]agentScenario{
		"Dummy":    {isPresent: exists("Dummy-Dummy.state"), verifiedBy: "its state file", depth: 10},
		"Stateful": {isPresent: exists("Stateful-Stateful.state"), verifiedBy: "its state file; unpromoted"},
		"Delay":    {params: []state.Param{newParam("startdelay", "1"), newParam("stopdelay", "0"), newParam("mondelay", "0")}, verifiedBy: "its own monitor"},
		"IPaddr2": {
			params:          []state.Param{newParam("ip", "192.168.77.200"), newParam("cidr_netmask", "24"), newParam("nic", "pub0")},
			requiredProgram: "ip",
			prepare: func(t *testing.T, _ *debianFixture) []state.Param {
				for _, c := range []string{"link add pub0 type veth peer name pub1", "address add 192.168.77.11/24 dev pub0", "link set pub0 up", "link set pub1 up", "link set lo up"} {
					if out, err := exec.Command("ip", strings.Fields(c)...).CombinedOutput(); err != nil {
						t.Fatalf("ip %s: %v: %s", c, err, out)
					}
				}
				return nil
			},
			isPresent:  prints("192.168.77.200/24", "ip", "address", "show", "dev", "pub0"),
			verifiedBy: "the address, on an interface of a network namespace",
			depth:      10,
		},
		"Filesystem": {
			requiredProgram: "modprobe",
			prepare: func(t *testing.T, s *debianFixture) []state.Param {
				from, to := t.TempDir(), t.TempDir()
				s.path = to
				return []state.Param{newParam("device", from), newParam("directory", to), newParam("fstype", "none"), newParam("options", "bind")}
			},
			isPresent: func(t *testing.T, s *debianFixture) bool {
				b, err := os.ReadFile("/proc/self/mountinfo")
				return err == nil && strings.Contains(string(b), " "+s.path+" ")
			},
			verifiedBy: "the mount table of a mount namespace (a bind mount)",
			depth:      20,
		},
		"symlink": {
			prepare: func(t *testing.T, s *debianFixture) []state.Param {
				s.path = filepath.Join(t.TempDir(), "link")
				return []state.Param{newParam("link", s.path), newParam("target", "/etc/hostname")}
			},
			isPresent:  func(_ *testing.T, s *debianFixture) bool { _, err := os.Lstat(s.path); return err == nil },
			verifiedBy: "the link",
		},
		"apache": {
			requiredProgram: "/usr/sbin/apache2",
			prepare:         prepareApache,
			isPresent:       hasProcesses,
			verifiedBy:      "its processes; a configuration created for the test",
			slow:            true,
		},
		"mysql": {
			requiredProgram: "/usr/sbin/mariadbd",
			prepare:         prepareMariaDB,
			isPresent:       hasProcesses,
			verifiedBy:      "its processes; a database created for the test",
			depth:           10,
			slow:            true,
		},
		"anything": {
			params:     []state.Param{newParam("binfile", "/bin/sleep"), newParam("cmdline_options", "1000")},
			isPresent:  hasProcesses,
			verifiedBy: "its process",
		},
		"pgsql": {
			requiredProgram: "/usr/lib/postgresql/15/bin/initdb",
			prepare:         preparePostgreSQL,
			isPresent:       hasProcesses,
			verifiedBy:      "its processes; a database created for the test",
			depth:           10,
			slow:            true,
			countRows:       countUnloggedRows,
		},
	}
}

// countUnloggedRows returns the number of rows in an UNLOGGED table, which PostgreSQL empties unless it is
// stopped gracefully. The first call creates the table with one row.
func countUnloggedRows(t *testing.T, s *debianFixture) string {
	out, err := exec.Command("psql", "-h", s.path, "-p", "54399", "-U", "postgres", "-Atqc",
		"CREATE UNLOGGED TABLE IF NOT EXISTS sessions AS SELECT 7; SELECT count(*) FROM sessions").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:]))
}

// hasProcesses reports whether the supervisor tracks any process of the resource.
func hasProcesses(t *testing.T, s *debianFixture) bool {
	list, err := s.supervisor.Processes(s.id)
	if err != nil {
		t.Fatal(err)
	}
	return len(list) > 0
}

// preparePostgreSQL initializes an empty database as the user postgres and returns the agent's parameters.
func preparePostgreSQL(t *testing.T, s *debianFixture) []state.Param {
	dir, err := os.MkdirTemp("/tmp", "picket-pg-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s.path = dir
	for _, c := range [][]string{{"chown", "postgres", dir}, {"su", "postgres", "-s", "/bin/sh", "-c", "/usr/lib/postgresql/15/bin/initdb -N -A trust -D " + dir + "/data"}} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", c, err, out)
		}
	}
	return []state.Param{newParam("pgdata", dir+"/data"), newParam("pgctl", "/usr/lib/postgresql/15/bin/pg_ctl"), newParam("psql", "/usr/bin/psql"),
		newParam("socketdir", dir), newParam("logfile", dir+"/log"), newParam("pgport", "54399"), newParam("start_opt", "-k "+dir)}
}

// enableLoopback brings up the loopback interface, through which the services in the test's network namespace
// are reached.
func enableLoopback(t *testing.T) {
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("ip link set lo up: %v: %s", err, out)
	}
}

// prepareApache writes a minimal Apache configuration with a status page and returns the agent's parameters.
func prepareApache(t *testing.T, _ *debianFixture) []state.Param {
	enableLoopback(t)
	dir := t.TempDir()
	conf := "ServerRoot " + dir + "\nPidFile " + dir + "/pid\nErrorLog " + dir + "/error.log\nListen 127.0.0.1:8088\nServerName localhost\n"
	for _, m := range []string{"mpm_event", "authz_core", "status"} {
		conf += "LoadModule " + m + "_module /usr/lib/apache2/modules/mod_" + m + ".so\n"
	}
	conf += "<Location /server-status>\nSetHandler server-status\n</Location>\n"
	if err := os.WriteFile(dir+"/httpd.conf", []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	return []state.Param{newParam("configfile", dir+"/httpd.conf"), newParam("httpd", "/usr/sbin/apache2"), newParam("port", "8088"), newParam("statusurl", "http://127.0.0.1:8088/server-status")}
}

// prepareMariaDB initializes an empty database and returns the agent's parameters.
func prepareMariaDB(t *testing.T, _ *debianFixture) []state.Param {
	dir, err := os.MkdirTemp("/tmp", "picket-mysql-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	conf := "[mysqld]\nuser=root\nskip-networking\nlc-messages-dir=/usr/share/mysql\n"
	if err := os.WriteFile(dir+"/my.cnf", []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mariadb-install-db", "--no-defaults", "--user=root", "--auth-root-authentication-method=normal", "--datadir="+dir+"/data").CombinedOutput(); err != nil {
		t.Fatalf("mariadb-install-db: %v: %s", err, out)
	}
	return []state.Param{newParam("binary", "/usr/sbin/mariadbd"), newParam("client_binary", "/usr/bin/mariadb"), newParam("config", dir+"/my.cnf"), newParam("datadir", dir+"/data"),
		newParam("user", "root"), newParam("group", "root"), newParam("log", dir+"/log"), newParam("pid", dir+"/pid"), newParam("socket", dir+"/socket"),
		newParam("test_table", "mysql.user"), newParam("test_user", "root")}
}

// tableRow is a row of the table in docs/reference/agents.md.
type tableRow struct{ name, meta, params, run string }

// TestDebianAgents checks that the metadata of Debian's unmodified agents can be parsed. It runs the agents
// that work in namespaces, verifies their effect independently, and compares the results with
// docs/reference/agents.md.
func TestDebianAgents(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(Root + "/resource.d/heartbeat/Dummy"); err != nil {
		t.Skip("needs Debian's package resource-agents; make test provides it")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root: agents are run in namespaces of their own")
	}
	if !runInNamespaces(t) {
		return
	}
	rows := map[string]tableRow{}
	list, err := os.ReadDir(Root + "/resource.d/heartbeat")
	if err != nil {
		t.Fatal(err)
	}
	list = slices.DeleteFunc(list, func(e os.DirEntry) bool { return e.Name()[0] == '.' }) // These are links for legacy agents.
	// The package resource-agents-paf installs its agent in the same directory.
	list = slices.DeleteFunc(list, func(e os.DirEntry) bool { return e.Name() == "pgsqlms" })
	scenarios := agentScenarios()
	if !tier.Slow {
		list = slices.DeleteFunc(list,
			func(e os.DirEntry) bool {
				return scenarios[e.Name()].verifiedBy == "" && !slices.Contains(featuredAgents, e.Name())
			})
	}
	var bad []string
	s := newDebianFixture(t)
	for _, e := range list {
		r := s.metadataRow(e.Name())
		rows[e.Name()] = r
		if r.meta != "yes" {
			bad = append(bad, e.Name()+": "+r.meta)
		}
	}
	for _, n := range featuredAgents {
		if rows[n].meta != "yes" {
			t.Errorf("cannot read the metadata of %s: %s", n, rows[n].meta)
		}
	}
	t.Logf("read the metadata of %d of %d agents; failed: %s", len(list)-len(bad), len(list), strings.Join(bad, "; "))
	skipped := false
	for name, p := range scenarios {
		if p.slow && !tier.Slow {
			skipped = true
			continue
		}
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(p.requiredProgram); p.requiredProgram != "" && err != nil {
				skipped = true
				t.Skipf("skipping %s, which needs %s", name, p.requiredProgram)
			}
			r := rows[name]
			r.run = p.run(t, name)
			rows[name] = r
		})
	}
	text := renderAgentsPage(rows, len(list), bad)
	if *update {
		if err := os.WriteFile(agentsPagePath, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(agentsPagePath)
	if err != nil {
		t.Fatal(err)
	}
	switch {
	case string(have) == text:
	case skipped || !strings.Contains(string(have), packageVersion()):
		t.Logf("not comparing docs/reference/agents.md: it was generated with different packages than this machine has")
	case !t.Failed():
		t.Errorf("docs/reference/agents.md does not match the results; run go test -tags integration,slow ./resources/ocf -run DebianAgents -update and review the diff")
	}
}

// runInNamespaces reruns the calling test in private mount and network namespaces, and reports whether the
// caller is that inner run. The inner run gets an empty /run and /var/log, to which Debian's agents write, and
// links to the system programs that they look for.
func runInNamespaces(t *testing.T) bool {
	if !testns.ReexecTest(t, unix.CLONE_NEWNS|unix.CLONE_NEWNET) {
		return false
	}
	for _, dir := range []string{"/run", "/var/log"} {
		if err := unix.Mount("none", dir, "tmpfs", 0, "mode=755"); err != nil {
			t.Fatal(err)
		}
	}
	programDirs = systemProgramDirs
	return true
}

// debianFixture is a fixture that uses Debian's OCF_ROOT.
type debianFixture struct {
	*fixture
	id   ids.Resource // ID of the resource under test
	path string       // path that the agent creates or uses
}

func newDebianFixture(t *testing.T) *debianFixture {
	s := newFixture(t)
	s.dirs.Root = Root
	return &debianFixture{fixture: s}
}

func (s *debianFixture) newAgent(name string, params []state.Param) *Agent {
	s.t.Helper()
	s.id = ID("heartbeat", name, "")
	a, err := New(Options{ID: s.id, Provider: "heartbeat", Agent: name, Instance: name, Params: params, Node: "node1", Interval: 10 * time.Second, Places: s.dirs, Supervisor: s.supervisor})
	if err != nil {
		s.t.Fatal(err)
	}
	return a
}

func (s *debianFixture) metadataRow(name string) tableRow {
	m, err := s.newAgent(name, nil).Metadata(wait.Context(s.t, time.Minute))
	if err != nil {
		return tableRow{name: name, meta: err.Error()}
	}
	return tableRow{name: name, meta: "yes", params: fmt.Sprint(len(m.Params))}
}

// run starts, monitors and stops an agent, and returns a summary for the table.
func (p agentScenario) run(t *testing.T, name string) string {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	s := newDebianFixture(t)
	params := p.params
	if p.prepare != nil {
		params = append(params, p.prepare(t, s)...)
	}
	a := s.newAgent(name, params)
	const long = 2 * time.Minute
	checkPresent := func(want bool, when string) {
		t.Helper()
		if p.isPresent != nil && p.isPresent(t, s) != want {
			t.Errorf("%s: seen %v", when, !want)
		}
	}
	checkError(t, "stop of what does not run", a.Stop(wait.Context(s.t, long)), "")
	checkPresent(false, "before")
	checkError(t, "monitor before", a.Monitor(wait.Context(s.t, long)), "monitor exited with code 7")
	checkError(t, "start", a.Start(wait.Context(s.t, long), 7, false), "")
	checkPresent(true, "after the start")
	checkError(t, "monitor", a.Monitor(wait.Context(s.t, long)), "")
	did := "start, adopt, monitor, stop twice"
	if p.depth > 0 {
		checkError(t, "deep monitor", a.MonitorDepth(wait.Context(s.t, long), p.depth), "")
		did = fmt.Sprintf("start, adopt, monitor, monitor at depth %d, stop twice", p.depth)
	}
	checkError(t, "adoption", s.newAgent(name, params).Start(wait.Context(s.t, long), 8, true), "")
	if p.countRows != nil {
		p.checkStopPreservesRows(t, s, a)
	}
	checkError(t, "stop", a.Stop(wait.Context(s.t, long)), "")
	checkPresent(false, "after the stop")
	checkError(t, "second stop", a.Stop(wait.Context(s.t, long)), "")
	if list, err := s.supervisor.Processes(a.opt.ID); err != nil || len(list) > 0 {
		t.Errorf("left: %s %v", process.DescribeProcs(list), err)
	}
	if t.Failed() {
		return "failed"
	}
	return did + "; verified by " + p.verifiedBy
}

// checkStopPreservesRows stops the service with the timeout that its agent advises, starts it again, and checks
// that no rows were lost.
func (p agentScenario) checkStopPreservesRows(t *testing.T, s *debianFixture, a *Agent) {
	was := p.countRows(t, s)
	_, stop, _ := a.Least(wait.Context(s.t, time.Minute))
	checkError(t, "planned stop", a.Stop(wait.Context(s.t, stop*4/3)), "")
	checkError(t, "start after it", a.Start(wait.Context(s.t, 2*time.Minute), 9, false), "")
	if is := p.countRows(t, s); is != was || was != "1" {
		t.Errorf("got %s rows before the graceful stop and %s after it, want 1 both times", was, is)
	}
}

func packageVersion() string {
	out, err := exec.Command("dpkg-query", "-W", "-f", "${Version}", "resource-agents").Output()
	if err != nil {
		return "?"
	}
	return string(out)
}

// renderAgentsPage returns the contents of docs/reference/agents.md.
func renderAgentsPage(rows map[string]tableRow, all int, bad []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Tested OCF agents

picket runs OCF resource agents without modification. This page lists the agents of Debian's resource-agents %s that
have been tested, apart from [dnsupdate](../how-to/dns.md) and the [iSCSI agents](../testing.md). Other agents are expected to work
too, except for those that [picket refuses](../how-to/replicated-agents.md#agents-that-picket-refuses).

The following test generates this page, and is part of `+"`make test-all`"+`. It runs each agent in a network and mount
namespace, and compares the agent's results with independent observations.

    go test -tags integration,slow ./resources/ocf -run DebianAgents -update

The package contains %d agents, and picket can read the metadata of %d.`, packageVersion(), all, all-len(bad))
	if len(bad) > 0 {
		fmt.Fprintf(&b, " It cannot read the metadata of these:\n\n")
		for _, l := range bad {
			fmt.Fprintf(&b, "* %s\n", l)
		}
	}
	fmt.Fprintf(&b, "\n\n| Agent | Metadata read | Parameters | Tested actions |\n|---|---|---|---|\n")
	line := func(r tableRow) {
		if sign := vmTestedAgents[r.name]; sign != "" {
			r.run = "start, monitor, stop; verified by " + sign + ", on a QEMU machine (`make vm`)"
		} else if r.run == "" {
			r.run = "not run: " + skipReasons[r.name]
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", r.name, r.meta, r.params, r.run)
	}
	for _, n := range featuredAgents {
		line(rows[n])
	}
	var more []string
	for n, r := range rows {
		if r.run != "" && !slices.Contains(featuredAgents, n) {
			more = append(more, n)
		}
	}
	sort.Strings(more)
	for _, n := range more {
		line(rows[n])
	}
	b.WriteString("\nSome promotable agents (`promote: true`) are " +
		"[tested in complete clusters](../testing.md).\n")
	return b.String()
}

// skipReasons explains, by agent name, why an agent was not run.
var skipReasons = map[string]string{"apache": "no Apache on the machine", "mysql": "no MySQL on the machine", "pgsql": "no PostgreSQL on the machine",
	"Filesystem": "no modprobe (the package kmod) on the machine", "IPaddr2": "no ip on the machine"}

// vmTestedAgents maps the agents that need their own kernel, and not just a namespace, to how they are
// verified. TestNFSServer in integration/vmlab runs them as one resource group.
var vmTestedAgents = map[string]string{"LVM-activate": "its logical volume", "nfsserver": "its threads and a client's mount", "exportfs": "the kernel's exports and a client's mount"}
