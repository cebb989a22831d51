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

const needyFile = `cluster: demo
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

// unconfinedRelease is the last one whose daemon forks every service itself.
const unconfinedRelease = "c1918b1"

// needy is a machine that runs testdata/needy.
type needy struct{ machine }

func (m needy) sh(line string) string {
	m.t.Helper()
	return strings.TrimSpace(m.run("sh", "-ec", line))
}

// found makes a cluster of the picket that is installed, and has it run the service.
func (m needy) found() {
	m.t.Helper()
	m.sh(`install -D -t /etc/picket/scripts /packages/needy; install /packages/fence_needy /usr/sbin
		printf '%s required pam_permit.so\n' auth account session | tee /etc/pam.d/su >/etc/pam.d/other
		systemd-run --unit ordinary sleep 100000
		picket init --name node1 --link eth0=192.168.60.11 --cluster demo`)
	m.says("quorum 1/1", "picket status")
	m.run("picket", "apply", "/packages/cluster.yaml")
	m.serves()
}

// traits are what a process inherits.
func (m needy) traits(pid string) string {
	m.t.Helper()
	return m.sh("cd /proc/" + pid + `; grep -E '^(Umask|Cap|NoNewPrivs|Seccomp|SigBlk)' status; cat limits oom_score_adj
		readlink ns/mnt ns/pid; cut -d' ' -f19,40,41 stat`)
}

// serves waits until the service runs and has been checked twice more, and returns its process.
func (m needy) serves() (pid string) {
	m.t.Helper()
	m.says("web started running", "picket status | tr -s ' '")
	m.sh(": >/var/needy.log")
	m.says("status\nstatus", "cat /var/needy.log")
	m.says("192.168.60.200", "ip address show dev eth0")
	m.sh("mountpoint /srv/needy")
	return m.sh("cat /run/needy.pid")
}

// goesOn demands that the service is watched, and was not touched.
func (m needy) goesOn(pid, after string) {
	m.t.Helper()
	if now := m.serves(); now != pid {
		m.t.Fatalf("after %s the service is process %s, before %s", after, now, pid)
	}
}

// restarts has picket stop the service and start it: it is an ordinary one then, below that unit.
func (m needy) restarts(unit string) (pid string) {
	m.t.Helper()
	old := m.sh("cat /run/needy.pid")
	m.run("picket", "group", "stop", "web")
	m.says("web stopped stopped", "picket status | tr -s ' '")
	m.sh("test ! -e /proc/" + old + "; ! mountpoint /srv/needy")
	m.run("picket", "group", "start", "web")
	pid = m.serves()
	if got, want := m.traits(pid), m.traits("$(systemctl show -P MainPID ordinary)"); got != want {
		m.t.Errorf("the service has\n%s\nand an ordinary one\n%s", got, want)
	}
	m.says("/system.slice/"+unit+"/picket-", "cat /proc/"+pid+"/cgroup")
	return pid
}

// crashes kills the daemon, and demands that the next one is confined.
func (m needy) crashes() {
	m.t.Helper()
	old := m.sh("systemctl show -P MainPID picket")
	m.sh("kill -9 " + old)
	m.says("NoNewPrivs:\t1\nSeccomp:\t2", "p=$(systemctl show -P MainPID picket); [ $p != "+old+" ] && cat /proc/$p/status")
}

// fences demands that the daemon runs a fence agent, as the first process of a namespace and with these traits. One node
// cannot test its own device, but asks an agent that has changed what it takes.
func (m needy) fences(traits string) {
	m.t.Helper()
	m.sh("rm -f /run/fence_needy; echo >>/usr/sbin/fence_needy; picket apply --dry-run /packages/cluster.yaml")
	m.says("pid 1 0::/system.slice/"+traits, "cat /run/fence_needy")
}

// TestConfined: the daemon has limits and its services have none, whatever becomes of the launcher.
func TestConfined(t *testing.T) {
	dir := t.TempDir()
	deb, _ := build(t, dir, "9.0.0")
	if err := errors.Join(os.CopyFS(dir, os.DirFS("testdata")), os.WriteFile(dir+"/cluster.yaml", []byte(needyFile), 0o644)); err != nil {
		t.Fatal(err)
	}
	start := func(t *testing.T) needy {
		m := needy{boot(t, clean(t), dir, 1)}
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
		m.run("dpkg", "-i", "/packages/"+deb)
		m.found()
		t.Log(m.sh("systemctl --version | head -n 1; systemd-analyze security picket | tail -n 1"))
		pid := m.restarts("picket-services.service")
		m.says(pid+" sleep 100000", "systemctl status picket-services")
		m.fences("picket-launcher.service NoNewPrivs: 0 Seccomp: 0")
		m.crashes()
		m.goesOn(pid, "a crash of the daemon")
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
			m.sh(line)
			m.goesOn(pid, line)
		}
		m.says("picket-launcher.service is masked", "picket doctor")
		m.sh("systemctl restart picket")
		m.serves()
		pid = m.restarts("picket-services.service")

		// Not even a spare one: a fence agent runs all the same, and the service is left alone.
		m.sh("mv /usr/bin/systemd-run /usr/bin/away; systemctl stop 'picket-launcher-spare-*'")
		m.fences("picket.service NoNewPrivs: 1 Seccomp: 2")
		m.sh("mv /usr/bin/away /usr/bin/systemd-run; systemctl unmask picket-launcher; systemctl start picket-launcher")
		m.goesOn(pid, "a time without any launcher")

		m.sh("systemctl stop picket; test ! -e /proc/" + pid)
		m.says("none", "systemctl list-units --no-legend 'picket-launcher*' picket-services.service | grep . || echo none")
	})

	for name, before := range map[string]string{"shutdown": "true", "shutdown without launcher": "systemctl mask --now picket-launcher"} {
		t.Run(name, func(t *testing.T) {
			m := start(t)
			m.run("dpkg", "-i", "/packages/"+deb)
			m.found()
			// The daemon is told to stop only when the shutdown is under way, and the spare launchers have gone.
			m.sh(`mkdir -p /run/systemd/system/picket.service.d; : >/packages/stops
				printf '[Service]\nExecStop=-systemctl kill --kill-who=main -s KILL picket-launcher-spare-*\n' >/run/systemd/system/picket.service.d/x.conf
				systemctl daemon-reload; ` + before)
			_, _ = m.try("systemctl", "--no-block", "poweroff") // it may end with the machine
			wait.Until(t, 2*time.Minute, "the service is stopped by its own script", func() bool {
				b, _ := os.ReadFile(dir + "/stops")
				return len(b) > 0
			})
		})
	}

	t.Run("upgrade and back", func(t *testing.T) {
		old, err := history.Build(t.Context(), unconfinedRelease, dir)
		if errors.Is(err, history.ErrAbsent) {
			t.Skip(err)
		}
		if err != nil {
			t.Fatal(err)
		}
		installOld := "install /packages/" + filepath.Base(old) + " /usr/bin/picket"
		m := start(t)
		m.sh(installOld)
		m.found()
		pid := m.serves()
		m.sh("cp /etc/systemd/system/picket.service /root; dpkg -i /packages/" + deb)
		m.says(`"version":"9.0.0"`, "picket status --json | tr -d ' '")
		m.goesOn(pid, "the upgrade")
		m.crashes()
		m.goesOn(pid, "the first start of a confined daemon")
		m.restarts("picket.service")
		m.sh("systemctl restart picket")
		m.serves()
		pid = m.restarts("picket-services.service")

		m.sh(installOld)
		const remedy = "systemctl daemon-reload && systemctl restart picket"
		if out, err := m.try("picket", "reload"); err == nil || !strings.Contains(out, remedy) {
			t.Fatalf("a reload to a version without launcher: %v: %s", err, out)
		}
		m.goesOn(pid, "a reload that was refused")
		m.sh(`cd /usr/lib/systemd/system; rm picket-launcher.service; cp /root/picket.service .
			systemctl daemon-reload; systemctl kill --kill-who=main picket-launcher`)
		m.goesOn(pid, "the end of a launcher whose unit is gone")
		m.sh(remedy)
		m.says("NoNewPrivs:\t0\nSeccomp:\t0", "cat /proc/"+m.serves()+"/status")
	})
}
