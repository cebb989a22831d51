//go:build integration && slow

package packages

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/wait"
)

const privilegedServiceConfig = `cluster: demo
single_node: accepted
nodes:
  node1:
    fence:
      - {agent: fence_needy, port: "1", identity: trusted}
groups:
  web:
    nodes: [node1]
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - script: /etc/picket/scripts/needy
        monitor: 1s
`

// unconfinedRelease is the last release whose daemon starts every service itself, without the launcher.
const unconfinedRelease = "c1918b1"

// serviceHost is a machine that runs testdata/needy, a service that needs privileges which the daemon lacks.
type serviceHost struct{ machine }

func (m serviceHost) runShell(line string) string {
	m.t.Helper()
	return strings.TrimSpace(m.mustRun("sh", "-ec", line))
}

// initCluster creates a single-node cluster with the installed picket and waits until the service runs. It also
// starts a plain systemd unit, "ordinary", for comparison.
func (m serviceHost) initCluster() {
	m.t.Helper()
	m.runShell(`install -D -t /etc/picket/scripts /packages/needy; install /packages/fence_needy /usr/sbin
		printf '%s required pam_permit.so\n' auth account session | tee /etc/pam.d/su >/etc/pam.d/other
		systemd-run --unit ordinary sleep 100000
		picket init --name node1 --link eth0=192.168.60.11 --cluster demo`)
	m.awaitOutput("quorum 1/1", "picket status")
	m.mustRun("picket", "apply", "/packages/cluster.yaml")
	m.awaitServing()
}

// processAttributes returns a dump of the inheritable attributes of a process, such as its capabilities, limits
// and namespaces.
func (m serviceHost) processAttributes(pid string) string {
	m.t.Helper()
	return m.runShell("cd /proc/" + pid + `; grep -E '^(Umask|Cap|NoNewPrivs|Seccomp|SigBlk)' status; cat limits oom_score_adj
		readlink ns/mnt ns/pid; cut -d' ' -f19,40,41 stat`)
}

// awaitServing waits until the service runs and has had two more health checks, and returns its pid.
func (m serviceHost) awaitServing() (pid string) {
	m.t.Helper()
	m.awaitOutput("web started running", "picket status | tr -s ' '")
	m.runShell(": >/var/needy.log")
	m.awaitOutput("status\nstatus", "cat /var/needy.log")
	m.awaitOutput("192.168.60.200", "ip address show dev eth0")
	m.runShell("mountpoint /srv/needy")
	return m.runShell("cat /run/needy.pid")
}

// assertServiceUntouched checks that the service is still monitored and still has the given pid. The text after
// describes the preceding event in the failure message.
func (m serviceHost) assertServiceUntouched(pid, after string) {
	m.t.Helper()
	if now := m.awaitServing(); now != pid {
		m.t.Fatalf("after %s the service has PID %s, want %s as before", after, now, pid)
	}
}

// restartService stops and starts the service through picket and returns its new pid. It checks that the
// process has the attributes of a plain systemd service and runs in a control group under unit.
func (m serviceHost) restartService(unit string) (pid string) {
	m.t.Helper()
	old := m.runShell("cat /run/needy.pid")
	m.mustRun("picket", "group", "stop", "web")
	m.awaitOutput("web stopped stopped", "picket status | tr -s ' '")
	m.runShell("test ! -e /proc/" + old + "; ! mountpoint /srv/needy")
	m.mustRun("picket", "group", "start", "web")
	pid = m.awaitServing()
	if got, want := m.processAttributes(pid), m.processAttributes("$(systemctl show -P MainPID ordinary)"); got != want {
		m.t.Errorf("the managed service has the process attributes\n%s\nwant those of an ordinary systemd service\n%s", got, want)
	}
	m.awaitOutput("/system.slice/"+unit+"/picket-", "cat /proc/"+pid+"/cgroup")
	return pid
}

// crashDaemon kills the daemon and checks that the one that systemd starts next is confined.
func (m serviceHost) crashDaemon() {
	m.t.Helper()
	old := m.runShell("systemctl show -P MainPID picket")
	m.runShell("kill -9 " + old)
	m.awaitOutput("NoNewPrivs:\t1\nSeccomp:\t2", "p=$(systemctl show -P MainPID picket); [ $p != "+old+" ] && cat /proc/$p/status")
}

// assertFenceAgentRuns checks that the daemon runs a fence agent as pid 1 of a namespace, with the given unit
// and attributes. A single node cannot test its own fence device, so the function modifies the agent, which
// makes the daemon query its metadata again.
func (m serviceHost) assertFenceAgentRuns(attributes string) {
	m.t.Helper()
	m.runShell("rm -f /run/fence_needy; echo >>/usr/sbin/fence_needy; picket apply --dry-run /packages/cluster.yaml")
	m.awaitOutput("pid 1 0::/system.slice/"+attributes, "cat /run/fence_needy")
}

// TestConfined checks that the daemon is confined and its services are not, whatever happens to the launcher.
func TestConfined(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	deb, _ := buildPackages(t, dir, "9.0.0")
	if err := errors.Join(os.CopyFS(dir, os.DirFS("testdata")), os.WriteFile(dir+"/cluster.yaml", []byte(privilegedServiceConfig), 0o644)); err != nil {
		t.Fatal(err)
	}
	start := func(t *testing.T) serviceHost {
		m := serviceHost{bootMachine(t, minimalDebian(t), dir, 1)}
		t.Cleanup(func() {
			if t.Failed() {
				out, _ := exec.Command("nsenter", "-a", "-t", strconv.Itoa(m.pid), "journalctl", "-n", "40", "-u", "picket*").CombinedOutput()
				t.Logf("%s", out)
			}
		})
		return m
	}

	t.Run("launcher", func(t *testing.T) {
		m := start(t)
		m.mustRun("dpkg", "-i", "/packages/"+deb)
		m.initCluster()
		t.Log(m.runShell("systemctl --version | head -n 1; systemd-analyze security picket | tail -n 1"))
		pid := m.restartService("picket-services.service")
		m.awaitOutput(pid+" sleep 100000", "systemctl status picket-services")
		m.assertFenceAgentRuns("picket-launcher.service NoNewPrivs: 0 Seccomp: 0")
		m.crashDaemon()
		m.assertServiceUntouched(pid, "a crash of the daemon")
		for _, line := range []string{
			"picket reload",
			"systemctl kill --kill-who=main -s KILL picket-launcher",
			"systemctl kill --kill-who=main -s STOP picket-launcher",
			"systemctl restart picket-launcher",
			"rm /run/picket-launcher/socket",
			"systemctl restart picket-services",
			"systemctl stop picket-services",
			"systemctl mask --now picket-launcher",
			"systemctl kill --kill-who=main -s STOP 'picket-launcher-spare-*'",
		} {
			m.runShell(line)
			m.assertServiceUntouched(pid, line)
		}
		m.awaitOutput("picket-launcher.service is masked", "picket doctor")
		m.runShell("systemctl restart picket")
		m.awaitServing()
		pid = m.restartService("picket-services.service")

		// Without even a spare launcher, a fence agent must still run and the service must not be touched.
		m.runShell("mv /usr/bin/systemd-run /usr/bin/away; systemctl stop 'picket-launcher-spare-*'")
		m.assertFenceAgentRuns("picket.service NoNewPrivs: 1 Seccomp: 2")
		m.runShell("mv /usr/bin/away /usr/bin/systemd-run; systemctl unmask picket-launcher; systemctl start picket-launcher")
		m.assertServiceUntouched(pid, "a time without any launcher")

		m.runShell("systemctl stop picket; test ! -e /proc/" + pid)
		m.awaitOutput("none", "systemctl list-units --no-legend 'picket-launcher*' picket-services.service | grep . || echo none")
	})

	for name, before := range map[string]string{"shutdown": "true", "shutdown without launcher": "systemctl mask --now picket-launcher"} {
		t.Run(name, func(t *testing.T) {
			m := start(t)
			m.mustRun("dpkg", "-i", "/packages/"+deb)
			m.initCluster()
			// systemd stops the daemon only when the shutdown is in progress and the spare launchers are
			// gone.
			m.runShell(`mkdir -p /run/systemd/system/picket.service.d; : >/packages/stops
				printf '[Service]\nExecStop=-systemctl kill --kill-who=main -s KILL picket-launcher-spare-*\n' >/run/systemd/system/picket.service.d/x.conf
				systemctl daemon-reload; ` + before)
			_, _ = m.tryRun("systemctl", "--no-block", "poweroff") // The shutdown may kill the command.
			wait.Until(t, 2*time.Minute, "the service is stopped by its own script", func() bool {
				b, _ := os.ReadFile(dir + "/stops")
				return len(b) > 0
			})
		})
	}

	t.Run("upgrade", func(t *testing.T) {
		install := func(commit string) string {
			program, err := history.Build(t.Context(), commit, dir)
			if errors.Is(err, history.ErrCommitNotFound) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			return "install /packages/" + filepath.Base(program) + " /usr/bin/picket"
		}
		m := start(t)
		m.runShell(install(unconfinedRelease))
		m.initCluster()
		pid := m.awaitServing()
		// A reload keeps the privileges of the process, so the daemon is still not confined.
		m.runShell(install(history.Last()) + "; picket reload; picket wait healthy; picket upgrade finalize")
		m.runShell("dpkg -i /packages/" + deb)
		m.awaitOutput(`"version":"9.0.0"`, "picket status --json | tr -d ' '")
		m.assertServiceUntouched(pid, "the upgrade")
		m.crashDaemon()
		m.assertServiceUntouched(pid, "the first start of a confined daemon")
		m.restartService("picket.service")
		m.runShell("systemctl restart picket")
		m.awaitServing()
		m.restartService("picket-services.service")
	})
}
