//go:build integration && slow

package packages

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/testns"
)

// These are the pages of the manual whose commands the tests run.
const (
	quickStartPage = "../../docs/tutorials/quick-start.md"
	postgreSQLPage = "../../docs/tutorials/postgresql.md"
	fencingPage    = "../../docs/how-to/fencing.md"
)

// BenchmarkSetup follows each product's guide to turn three fresh machines into a load balancer that survives a
// power cut. It reports how long the commands take when run on one machine after another. The character count
// indicates the time spent typing.
func BenchmarkSetup(b *testing.B) {
	for _, name := range []string{"picket", "keepalived", "pcs"} {
		b.Run(name, func(b *testing.B) {
			dir, file, heading := b.TempDir(), "testdata/peers.md", name
			if name == "picket" {
				file, heading = quickStartPage, "Build the cluster"
				buildPackages(b, dir, "9.0.0")
			}
			recipe := readSteps(b, file, heading)
			for b.Loop() {
				s := newLab(b, debianWithApt(b), dir, nodeNames, b.TempDir)
				s.copyPackages()
				began := time.Now()
				s.runSteps(recipe...)
				b.ReportMetric(time.Since(began).Seconds(), "s/cluster")
				b.ReportMetric(s.measureFailover().Seconds(), "s/takeover")
				b.ReportMetric(float64(s.commands), "commands")
				b.ReportMetric(float64(s.lines), "lines")
				b.ReportMetric(float64(s.characters), "characters")
				b.ReportMetric(0, "ns/op")
			}
		})
	}
}

// copyPackages copies the packages to root's home directory on every machine.
func (s *lab) copyPackages() {
	for _, n := range s.nodes {
		n.mustRun("cp", "-r", "/packages/.", "/root")
	}
}

// measureFailover cuts the power of the machine that serves the virtual IP, and returns the time until another
// one serves it.
func (s *lab) measureFailover() time.Duration {
	owner := s.awaitServer("")
	began := time.Now()
	_ = s.nodes[owner].PowerOff()
	s.awaitServer(owner)
	return time.Since(began)
}

// newTestLab builds the packages and boots fresh machines that have a copy of them. It reruns the test in a
// child process with its own mount namespace. In the parent process it returns nil, and the caller must then
// return.
func newTestLab(t *testing.T, names []string) *lab {
	if os.Getuid() != 0 {
		t.Skip("needs root to boot Debian in namespaces")
	}
	// The mounts for the machines' disks, which survive reboots, need a private namespace.
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return nil
	}
	dir := t.TempDir()
	buildPackages(t, dir, "9.0.0")
	s := newLab(t, debianWithApt(t), dir, names, func() string { return mountDisk(t) })
	s.copyPackages()
	return s
}

// mountDisk returns a disk that survives the reboots of its machine. The test must have its own mount namespace.
func mountDisk(t *testing.T) string {
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	return disk
}

// TestQuickStartAndExamples follows the quick start and the fencing guide on three fresh machines, and applies
// the examples to the resulting cluster.
func TestQuickStartAndExamples(t *testing.T) {
	t.Parallel()
	s := newTestLab(t, nodeNames)
	if s == nil {
		return
	}
	s.testQuickStart()
	s.runSteps(readSteps(t, fencingPage, "Configure IPMI fencing")...)
	s.testRepeatedFailover()
	s.testExamples()
	s.testSharedDiskDatabase()
}

// testQuickStart builds the cluster. It also checks that each picket command suggests the next one, and that
// the last one suggests a failover test.
func (s *lab) testQuickStart() {
	began, hint := time.Now(), ""
	for _, st := range readSteps(s.tb, quickStartPage, "Build the cluster") {
		if f := strings.Fields(st.command); f[0] == "picket" && !strings.Contains(hint, f[0]+" "+f[1]) {
			s.tb.Errorf("the previous output does not suggest %q:\n%s", st.command, hint)
		}
		s.runSteps(st)
		if strings.Contains(st.command, "picket") {
			hint = s.lastOutput
		}
		if strings.HasPrefix(st.command, "apt") {
			s.nodes["node1"].awaitOutput("picket init", "picket status")
		}
	}
	s.tb.Logf("quick start: %d commands, %d lines, %d characters, %v", s.commands, s.lines, s.characters, time.Since(began).Round(time.Second))
	if s.commands > 10 {
		s.tb.Errorf("the quick start has %d commands, but promises at most ten", s.commands)
	}
	if !strings.Contains(collapseSpaces(hint), "power off node1") {
		s.tb.Errorf("picket status does not suggest a failover test (power off node1):\n%s", hint)
	}
	s.tb.Logf("another node served requests %v after the power loss", s.measureFailover().Round(100*time.Millisecond))
	s.powerOnAndRejoin("node1")
	s.runSteps(step{nodes: []string{"node3"}, command: "picket status", body: []string{"ALL_WELL"}})
	if strings.Contains(s.lastOutput, "Next:") {
		s.tb.Errorf("picket status still suggests a next step:\n%s", s.lastOutput)
	}
	s.runSteps(step{nodes: []string{"node3"}, command: "picket doctor", body: []string{"0 bad", "no fence device is needed", "needs no watchdog"}})
}

// powerOnAndRejoin powers a machine on and waits until it is online in the cluster.
func (s *lab) powerOnAndRejoin(name string) {
	s.powerOn(name)
	s.nodes[name].awaitOutput("source   the leader", "picket status")
	s.nodes["node3"].awaitOutput("online", "picket status | grep '^"+name+" *member'")
}

// testRepeatedFailover repeats the failover test of the quick start often enough to quarantine a node, and
// checks that only the last step of that test prevents the quarantine.
func (s *lab) testRepeatedFailover() {
	list := readSteps(s.tb, quickStartPage, "Test the cluster")
	at := slices.IndexFunc(list, func(st step) bool { return strings.Contains(st.command, "node clear") })
	trial := func() {
		s.runSteps(list[:at]...)
		s.measureFailover()
		s.powerOnAndRejoin("node1")
	}
	for range 3 {
		trial()
		s.runSteps(list[at])
		s.nodes["node3"].awaitOutput("ALL_WELL", "picket status")
	}
	for range 3 {
		trial()
	}
	s.nodes["node3"].awaitOutput("NODE_QUARANTINED", "picket status")
	s.runSteps(list[at])
}

// testExamples applies each example to machines that have only haproxy installed. Each must either be refused
// or run completely, and load-balancer.yaml must run.
func (s *lab) testExamples() {
	files, _ := filepath.Glob("../../examples/*.yaml")
	for _, file := range files {
		name := filepath.Base(file)
		out, err := s.nodes["node3"].tryRun("picket", "apply", "/usr/share/doc/picket/examples/"+name)
		s.tb.Logf("%s: %v\n%s", name, err, out)
		if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == control.ExitRefused && name != "load-balancer.yaml" {
			continue
		}
		if err != nil {
			s.tb.Fatalf("%s: %v", name, err)
		}
		s.awaitAllGroupsRunning()
	}
}

// awaitAllGroupsRunning waits until the cluster is healthy and all groups run, and returns the owner of the
// first group.
func (s *lab) awaitAllGroupsRunning() (owner string) {
	s.tb.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := s.nodes["node3"].tryRun("picket", "status", "--json")
		var status control.Status
		if err == nil && json.NewDecoder(strings.NewReader(out)).Decode(&status) == nil && len(status.Groups) > 0 &&
			!slices.ContainsFunc(status.Groups, func(g control.GroupStatus) bool { return g.State != "running" }) {
			return status.Groups[0].Owner
		}
		if time.Now().After(end) {
			out, _ = s.nodes["node3"].tryRun("picket", "status")
			s.tb.Fatalf("the resource groups are not running after the configuration was applied:\n%s", out)
		}
	}
}

// testSharedDiskDatabase follows the instructions at the top of examples/postgresql.yaml, and checks that a row
// survives the crash of the machine that wrote it.
func (s *lab) testSharedDiskDatabase() {
	image := filepath.Join(s.tb.TempDir(), "disk")
	out, err := exec.Command("sh", "-c", `truncate -s 512M "$0" && losetup --find --show "$0"`, image).CombinedOutput()
	if err != nil {
		s.tb.Skipf("needs a loop device for the shared disk: %v: %s", err, out)
	}
	loop := strings.TrimSpace(string(out))
	s.tb.Cleanup(func() { _ = exec.Command("losetup", "--detach", loop).Run() })
	for _, n := range s.nodes {
		n.mustRun("sh", "-ec", `mknod $0 b $(tr : ' ' </sys/block/${0#/dev/}/dev); mkdir -p /dev/disk/by-id; ln -s $0 /dev/disk/by-id/wwn-0x5000c500a0b1c2d3`, loop)
	}
	s.runSteps(readSteps(s.tb, "../../examples/postgresql.yaml", "")...)
	s.runSteps(step{nodes: []string{"node3"}, command: "picket apply /usr/share/doc/picket/examples/postgresql.yaml"})
	s.nodes["node3"].awaitOutput("running", "picket status | grep '^db '")
	owner := s.nodes[s.awaitAllGroupsRunning()]
	owner.mustRun("su", "postgres", "-c", `psql -c "alter user postgres password 'p'; create table t as select 'still here' as c"`)
	_ = owner.PowerOff()
	s.nodes["node3"].awaitOutput("still here", "PGPASSWORD=p PGCONNECT_TIMEOUT=2 psql -h 192.168.60.201 -U postgres -tc 'select c from t'")
}

// TestReplicatedDatabase follows the instructions in examples/postgresql-replicated.yaml, under systemd and
// with a confined daemon. It checks that rows survive a switchover, a power cut and a reboot, and that systemd
// never starts a server as a primary.
func TestReplicatedDatabase(t *testing.T) {
	t.Parallel()
	s := newTestLab(t, nodeNames)
	if s == nil {
		return
	}
	const (
		client  = "PGPASSWORD=p PGCONNECT_TIMEOUT=2 psql -h 192.168.60.201 -U postgres -Atc "
		standby = "su postgres -c \"psql -Atc \\\"select 'standby: ' || pg_is_in_recovery()\\\"\""
	)
	node1, node2, node3 := s.nodes["node1"], s.nodes["node2"], s.nodes["node3"]
	s.runSteps(readSteps(t, quickStartPage, "Build the cluster")...)
	s.runSteps(readSteps(t, fencingPage, "Configure IPMI fencing")...)
	s.runSteps(step{nodes: []string{"node1"}, command: "apt install postgresql"})
	node1.mustRun("su", "postgres", "-c", `psql -c "alter user postgres password 'p'; create table t as select 1 as n"`)
	s.runSteps(readSteps(t, "../../examples/postgresql-replicated.yaml", "")...)
	s.runSteps(step{nodes: []string{"node3"}, command: "picket apply /usr/share/doc/picket/examples/postgresql-replicated.yaml"})
	node3.awaitOutput("running", "picket status | grep '^db '")
	s.awaitAllGroupsRunning()
	node1.mustRun("sh", "-c", client+"'insert into t values (2)'")

	node3.mustRun("picket", "group", "move", "db", "--to", "node2")
	node2.awaitOutput("standby: false", standby)
	s.awaitAllGroupsRunning()
	node1.mustRun("sh", "-c", client+"'insert into t values (3)'")
	node1.mustRun("systemctl", "restart", "postgresql")
	node1.awaitOutput("standby: true", standby)
	s.awaitAllGroupsRunning()

	_ = node2.PowerOff()
	node1.awaitOutput("1,2,3", client+`"select string_agg(n::text, ',' order by n) from t"`)
	node1.mustRun("sh", "-c", client+"'insert into t values (4)'")
	s.powerOnAndRejoin("node2")
	node2.awaitOutput("standby: true", standby)
	s.awaitAllGroupsRunning()

	node1.mustRun("systemctl", "stop", "picket")
	node2.awaitOutput("1,2,3,4", client+`"select string_agg(n::text, ',' order by n) from t"`)
	node1.mustRun("sh", "-c", `systemctl start postgresql@17-main ||
		{ journalctl -n 40 -u picket -u postgresql@17-main; tail -n 30 /var/log/postgresql/*.log; false; }`)
	node1.awaitOutput("standby: true", standby)
	node1.mustRun("systemctl", "start", "picket")
	s.awaitAllGroupsRunning()
}
