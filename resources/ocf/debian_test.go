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

func value(name, v string) state.Param { return state.Param{Name: name, Value: v} }

var update = flag.Bool("update", false, "rewrite docs/reference/agents.md: the table of what was run on this machine")

const (
	table = "../../docs/reference/agents.md"
)

// asked are the agents that the table is about first.
var asked = []string{"Dummy", "Stateful", "Delay", "IPaddr2", "Filesystem", "pgsql", "apache", "mysql", "nfsserver", "exportfs", "LVM-activate"}

// play is how an agent is run: what it gets, how its work is seen from outside, what it needs.
type play struct {
	params  []state.Param
	needs   string // a program; without it the agent is not run
	prepare func(t *testing.T, s *debianStage) []state.Param
	// seen reports whether the resource is there, without asking the agent.
	seen  func(t *testing.T, s *debianStage) bool
	shown string // what seen looks at, for the table
	depth int
	big   bool                                  // it needs a big package: make test-all runs it
	rows  func(*testing.T, *debianStage) string // what an orderly stop must not lose
}

// plays are the agents that run in namespaces on an ordinary machine.
func plays() map[string]play {
	exists := func(name string) func(*testing.T, *debianStage) bool {
		return func(_ *testing.T, s *debianStage) bool {
			_, err := os.Stat(filepath.Join(s.places.Tmp, name))
			return err == nil
		}
	}
	prints := func(want string, argv ...string) func(*testing.T, *debianStage) bool {
		return func(t *testing.T, _ *debianStage) bool {
			out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %v: %s", argv, err, out)
			}
			return bytes.Contains(out, []byte(want))
		}
	}
	return map[string]play{
		"Dummy":    {seen: exists("Dummy-Dummy.state"), shown: "its state file", depth: 10},
		"Stateful": {seen: exists("Stateful-Stateful.state"), shown: "its state file; unpromoted"},
		"Delay":    {params: []state.Param{value("startdelay", "1"), value("stopdelay", "0"), value("mondelay", "0")}, shown: "its own monitor"},
		"IPaddr2": {
			params: []state.Param{value("ip", "192.168.77.200"), value("cidr_netmask", "24"), value("nic", "pub0")},
			needs:  "ip",
			prepare: func(t *testing.T, _ *debianStage) []state.Param {
				for _, c := range []string{"link add pub0 type veth peer name pub1", "address add 192.168.77.11/24 dev pub0", "link set pub0 up", "link set pub1 up", "link set lo up"} {
					if out, err := exec.Command("ip", strings.Fields(c)...).CombinedOutput(); err != nil {
						t.Fatalf("ip %s: %v: %s", c, err, out)
					}
				}
				return nil
			},
			seen:  prints("192.168.77.200/24", "ip", "address", "show", "dev", "pub0"),
			shown: "the address, on an interface of a network namespace",
			depth: 10,
		},
		"Filesystem": {
			needs: "modprobe",
			prepare: func(t *testing.T, s *debianStage) []state.Param {
				from, to := t.TempDir(), t.TempDir()
				s.mark = to
				return []state.Param{value("device", from), value("directory", to), value("fstype", "none"), value("options", "bind")}
			},
			seen: func(t *testing.T, s *debianStage) bool {
				b, err := os.ReadFile("/proc/self/mountinfo")
				return err == nil && strings.Contains(string(b), " "+s.mark+" ")
			},
			shown: "the mount table of a mount namespace (a bind mount)",
			depth: 20,
		},
		"symlink": {
			prepare: func(t *testing.T, s *debianStage) []state.Param {
				s.mark = filepath.Join(t.TempDir(), "link")
				return []state.Param{value("link", s.mark), value("target", "/etc/hostname")}
			},
			seen:  func(_ *testing.T, s *debianStage) bool { _, err := os.Lstat(s.mark); return err == nil },
			shown: "the link",
		},
		"apache": {
			needs:   "/usr/sbin/apache2",
			prepare: webserver,
			seen:    sleeps,
			shown:   "its processes; a configuration created for the test",
			big:     true,
		},
		"mysql": {
			needs:   "/usr/sbin/mariadbd",
			prepare: mariadb,
			seen:    sleeps,
			shown:   "its processes; a database created for the test",
			depth:   10,
			big:     true,
		},
		"anything": {
			params: []state.Param{value("binfile", "/bin/sleep"), value("cmdline_options", "1000")},
			seen:   sleeps,
			shown:  "its process",
		},
		"pgsql": {
			needs:   "/usr/lib/postgresql/15/bin/initdb",
			prepare: database,
			seen:    sleeps,
			shown:   "its processes; a database created for the test",
			depth:   10,
			big:     true,
			rows:    sessions,
		},
	}
}

// sessions asks a PostgreSQL for the rows of a table that is emptied where the server was not stopped in order
// (UNLOGGED), and makes it with one row first.
func sessions(t *testing.T, s *debianStage) string {
	out, err := exec.Command("psql", "-h", s.mark, "-p", "54399", "-U", "postgres", "-Atqc",
		"CREATE UNLOGGED TABLE IF NOT EXISTS sessions AS SELECT 7; SELECT count(*) FROM sessions").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:]))
}

// sleeps reports whether the resource has a process that is known to be its own.
func sleeps(t *testing.T, s *debianStage) bool {
	list, err := s.host.Left(s.id)
	if err != nil {
		t.Fatal(err)
	}
	return len(list) > 0
}

// database makes an empty one, as the user postgres.
func database(t *testing.T, s *debianStage) []state.Param {
	dir, err := os.MkdirTemp("/tmp", "picket-pg-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s.mark = dir
	for _, c := range [][]string{{"chown", "postgres", dir}, {"su", "postgres", "-s", "/bin/sh", "-c", "/usr/lib/postgresql/15/bin/initdb -N -A trust -D " + dir + "/data"}} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", c, err, out)
		}
	}
	return []state.Param{value("pgdata", dir+"/data"), value("pgctl", "/usr/lib/postgresql/15/bin/pg_ctl"), value("psql", "/usr/bin/psql"),
		value("socketdir", dir), value("logfile", dir+"/log"), value("pgport", "54399"), value("start_opt", "-k "+dir)}
}

// loopback sets the interface up on which a service of this namespace is asked.
func loopback(t *testing.T) {
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("ip link set lo up: %v: %s", err, out)
	}
}

// webserver writes the least configuration of an Apache that tells its status.
func webserver(t *testing.T, _ *debianStage) []state.Param {
	loopback(t)
	dir := t.TempDir()
	conf := "ServerRoot " + dir + "\nPidFile " + dir + "/pid\nErrorLog " + dir + "/error.log\nListen 127.0.0.1:8088\nServerName localhost\n"
	for _, m := range []string{"mpm_event", "authz_core", "status"} {
		conf += "LoadModule " + m + "_module /usr/lib/apache2/modules/mod_" + m + ".so\n"
	}
	conf += "<Location /server-status>\nSetHandler server-status\n</Location>\n"
	if err := os.WriteFile(dir+"/httpd.conf", []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	return []state.Param{value("configfile", dir+"/httpd.conf"), value("httpd", "/usr/sbin/apache2"), value("port", "8088"), value("statusurl", "http://127.0.0.1:8088/server-status")}
}

// mariadb makes an empty database.
func mariadb(t *testing.T, _ *debianStage) []state.Param {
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
	return []state.Param{value("binary", "/usr/sbin/mariadbd"), value("client_binary", "/usr/bin/mariadb"), value("config", dir+"/my.cnf"), value("datadir", dir+"/data"),
		value("user", "root"), value("group", "root"), value("log", dir+"/log"), value("pid", dir+"/pid"), value("socket", dir+"/socket"),
		value("test_table", "mysql.user"), value("test_user", "root")}
}

// row is a line of the table.
type row struct{ name, meta, params, run string }

// Debian's agents, as they are: what they say of themselves is understood, and those that can run in namespaces are
// run, and seen from outside.
func TestDebianAgents(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(Root + "/resource.d/heartbeat/Dummy"); err != nil {
		t.Skip("needs Debian's package resource-agents; make test provides it")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root: agents are run in namespaces of their own")
	}
	if !apart(t) {
		return
	}
	rows := map[string]row{}
	list, err := os.ReadDir(Root + "/resource.d/heartbeat")
	if err != nil {
		t.Fatal(err)
	}
	list = slices.DeleteFunc(list, func(e os.DirEntry) bool { return e.Name()[0] == '.' }) // links for agents of old
	played := plays()
	if !tier.Slow {
		list = slices.DeleteFunc(list,
			func(e os.DirEntry) bool { return played[e.Name()].shown == "" && !slices.Contains(asked, e.Name()) })
	}
	var bad []string
	s := real(t)
	for _, e := range list {
		r := s.describe(e.Name())
		rows[e.Name()] = r
		if r.meta != "yes" {
			bad = append(bad, e.Name()+": "+r.meta)
		}
	}
	for _, n := range asked {
		if rows[n].meta != "yes" {
			t.Errorf("the metadata of %s: %s", n, rows[n].meta)
		}
	}
	t.Logf("the metadata of %d of %d agents was read; not of: %s", len(list)-len(bad), len(list), strings.Join(bad, "; "))
	skipped := false
	for name, p := range played {
		if p.big && !tier.Slow {
			skipped = true
			continue
		}
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(p.needs); p.needs != "" && err != nil {
				skipped = true
				t.Skipf("%s is not run: it needs %s", name, p.needs)
			}
			r := rows[name]
			r.run = p.run(t, name)
			rows[name] = r
		})
	}
	text := page(rows, len(list), bad)
	if *update {
		if err := os.WriteFile(table, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	switch {
	case string(have) == text:
	case skipped || !strings.Contains(string(have), version()):
		t.Logf("docs/reference/agents.md was made with other packages than this machine has: it is not compared")
	case !t.Failed():
		t.Errorf("docs/reference/agents.md is not what was seen here: go test -tags integration,slow ./resources/ocf -run DebianAgents -update, and read the difference")
	}
}

// apart runs the calling test again in namespaces of its own, and reports whether this is that run. Debian's agents
// write to /run and /var/log, which are empty there, and they look for the system's programs.
func apart(t *testing.T) bool {
	if !testns.Apart(t, unix.CLONE_NEWNS|unix.CLONE_NEWNET) {
		return false
	}
	for _, dir := range []string{"/run", "/var/log"} {
		if err := unix.Mount("none", dir, "tmpfs", 0, "mode=755"); err != nil {
			t.Fatal(err)
		}
	}
	programs = systemPrograms
	return true
}

// debianStage is a stage with Debian's own OCF_ROOT.
type debianStage struct {
	*stage
	id   ids.Resource // of the agent that is run
	mark string       // what that agent makes
}

func real(t *testing.T) *debianStage {
	s := newStage(t)
	s.places.Root = Root
	return &debianStage{stage: s}
}

func (s *debianStage) debian(name string, params []state.Param) *Agent {
	s.t.Helper()
	s.id = ID("heartbeat", name, "")
	a, err := New(Options{ID: s.id, Provider: "heartbeat", Agent: name, Instance: name, Params: params, Node: "node1", Interval: 10 * time.Second, Places: s.places, Supervisor: s.host})
	if err != nil {
		s.t.Fatal(err)
	}
	return a
}

func (s *debianStage) describe(name string) row {
	m, err := s.debian(name, nil).Metadata(wait.Context(s.t, time.Minute))
	if err != nil {
		return row{name: name, meta: err.Error()}
	}
	return row{name: name, meta: "yes", params: fmt.Sprint(len(m.Params))}
}

// run starts, watches and stops an agent, and says what was done.
func (p play) run(t *testing.T, name string) string {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	s := real(t)
	params := p.params
	if p.prepare != nil {
		params = append(params, p.prepare(t, s)...)
	}
	a := s.debian(name, params)
	const long = 2 * time.Minute
	seen := func(want bool, when string) {
		t.Helper()
		if p.seen != nil && p.seen(t, s) != want {
			t.Errorf("%s: seen %v", when, !want)
		}
	}
	wants(t, "stop of what does not run", a.Stop(wait.Context(s.t, long)), "")
	seen(false, "before")
	wants(t, "monitor before", a.Monitor(wait.Context(s.t, long)), "monitor exited with code 7")
	wants(t, "start", a.Start(wait.Context(s.t, long), 7, false), "")
	seen(true, "after the start")
	wants(t, "monitor", a.Monitor(wait.Context(s.t, long)), "")
	did := "start, adopt, monitor, stop twice"
	if p.depth > 0 {
		wants(t, "deep monitor", a.MonitorDepth(wait.Context(s.t, long), p.depth), "")
		did = fmt.Sprintf("start, adopt, monitor, monitor at depth %d, stop twice", p.depth)
	}
	wants(t, "adoption", s.debian(name, params).Start(wait.Context(s.t, long), 8, true), "")
	if p.rows != nil {
		p.kept(t, s, a)
	}
	wants(t, "stop", a.Stop(wait.Context(s.t, long)), "")
	seen(false, "after the stop")
	wants(t, "second stop", a.Stop(wait.Context(s.t, long)), "")
	if list, err := s.host.Left(a.opt.ID); err != nil || len(list) > 0 {
		t.Errorf("left: %s %v", process.Name(list), err)
	}
	if t.Failed() {
		return "failed"
	}
	return did + "; verified by " + p.shown
}

// kept stops a service within the time that its agent asks for, and starts it again: it has the rows that it had.
func (p play) kept(t *testing.T, s *debianStage, a *Agent) {
	was := p.rows(t, s)
	_, stop := a.Least(wait.Context(s.t, time.Minute))
	wants(t, "planned stop", a.Stop(wait.Context(s.t, stop*4/3)), "")
	wants(t, "start after it", a.Start(wait.Context(s.t, 2*time.Minute), 9, false), "")
	if is := p.rows(t, s); is != was || was != "1" {
		t.Errorf("%s rows before the planned stop, %s after it", was, is)
	}
}

func version() string {
	out, err := exec.Command("dpkg-query", "-W", "-f", "${Version}", "resource-agents").Output()
	if err != nil {
		return "?"
	}
	return string(out)
}

// page is docs/reference/agents.md.
func page(rows map[string]row, all int, bad []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Tested OCF agents

picket runs OCF resource agents without modification. This page lists the agents of Debian's resource-agents %s that
have been tested. Other agents are expected to work too, except for those that
[picket refuses](../how-to/replicated-agents.md#agents-that-picket-refuses).

The following test generates this page, and is part of `+"`make test-all`"+`. It runs each agent in a network and mount
namespace, and compares the agent's results with independent observations.

    go test -tags integration,slow ./resources/ocf -run DebianAgents -update

The package contains %d agents, and picket can read the metadata of %d.`, version(), all, all-len(bad))
	if len(bad) > 0 {
		fmt.Fprintf(&b, " It cannot read the metadata of these:\n\n")
		for _, l := range bad {
			fmt.Fprintf(&b, "* %s\n", l)
		}
	}
	fmt.Fprintf(&b, "\n\n| Agent | Metadata read | Parameters | Tested actions |\n|---|---|---|---|\n")
	line := func(r row) {
		if sign := machines[r.name]; sign != "" {
			r.run = "start, monitor, stop; verified by " + sign + ", on a QEMU machine (`make vm`)"
		} else if r.run == "" {
			r.run = "not run: " + lacks[r.name]
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", r.name, r.meta, r.params, r.run)
	}
	for _, n := range asked {
		line(rows[n])
	}
	var more []string
	for n, r := range rows {
		if r.run != "" && !slices.Contains(asked, n) {
			more = append(more, n)
		}
	}
	sort.Strings(more)
	for _, n := range more {
		line(rows[n])
	}
	b.WriteString("\nPromotable agents (`promote: true`) are " +
		"[tested in complete clusters](../evidence/replicas.md#promotable-agents).\n")
	return b.String()
}

// lacks says why an agent was not run.
var lacks = map[string]string{"apache": "no Apache on the machine", "mysql": "no MySQL on the machine", "pgsql": "no PostgreSQL on the machine",
	"Filesystem": "no modprobe (the package kmod) on the machine", "IPaddr2": "no ip on the machine"}

// machines need a kernel of their own, not a namespace: integration/vmlab runs them, as one group (TestNFSServer).
var machines = map[string]string{"LVM-activate": "its logical volume", "nfsserver": "its threads and a client's mount", "exportfs": "the kernel's exports and a client's mount"}
