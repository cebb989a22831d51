//go:build integration && slow

// Package packages tests the deb and rpm packages that "make packages" builds. It installs and uses the deb on
// fresh Debian systems as an administrator would, which includes running the commands in the tutorials.
package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const clusterFile = `cluster: demo
single_node: accepted
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
`

// TestInstall checks the package's life cycle on a fresh Debian system, from the first installation to the
// purge. The upgrade must not disturb the running service.
func TestInstall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	deb, rpm := buildPackages(t, dir, "9.0.0")
	next, _ := buildPackages(t, dir, "9.0.1")
	t.Run("the rpm holds the same", func(t *testing.T) { assertSameFiles(t, filepath.Join(dir, deb), filepath.Join(dir, rpm)) })
	if err := os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(clusterFile), 0o644); err != nil {
		t.Fatal(err)
	}

	m := bootMachine(t, minimalDebian(t), dir, 1)
	m.mustRun("dpkg", "-i", "/packages/"+deb)
	m.awaitOutput("inactive", "systemctl is-active picket")
	m.awaitOutput("picket:x:", "getent group picket")
	m.mustRun("ls", "/usr/share/man/man8/picket-group-move.8.gz", "/usr/share/man/man5/picket.yaml.5.gz",
		"/usr/share/picket/monitoring/picket.rules.yml", "/usr/share/picket/monitoring/grafana.json",
		"/usr/share/picket/monitoring/alertmanager.yml")
	m.mustRun("picket", "init", "--name", "node1", "--link", "eth0=192.168.60.11", "--cluster", "demo")
	assertNoUnitCopies(m)
	m.awaitOutput("quorum 1/1", "picket status")
	m.mustRun("picket", "apply", "/packages/cluster.yaml")
	m.awaitOutput("192.168.60.200", "ip address show dev eth0")

	before := m.mustRun("systemctl", "show", "-P", "MainPID", "picket")
	m.mustRun("systemd-run", "--unit", "watch", "sh", "-c", "ip monitor address >/run/watch")
	m.mustRun("dpkg", "-i", "/packages/"+next)
	m.awaitOutput(`"version":"9.0.1"`, "picket status --json | tr -d ' '")
	m.awaitOutput("running", "picket status | grep web")
	if after := m.mustRun("systemctl", "show", "-P", "MainPID", "picket"); after != before {
		t.Errorf("the upgrade restarted the daemon: PID = %s, want %s", after, before)
	}

	// systemd must kill a stalled daemon, and the next daemon must adopt the running resources.
	m.mustRun("systemctl", "kill", "--signal=STOP", "--kill-who=main", "picket")
	m.awaitOutput("1", "systemctl show -P NRestarts picket")
	// The status shows "running" as soon as the Raft log is read. Wait for the daemon to announce itself,
	// because an earlier stop would not be clean.
	m.awaitOutput("status active (boot", "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID picket)")
	m.awaitOutput("running", "picket status | grep web")
	m.awaitOutput("SIGABRT: abort", "journalctl -u picket")
	m.awaitOutput("goroutine 1 ", "journalctl -u picket")
	if out := m.mustRun("cat", "/run/watch"); strings.Contains(out, "Deleted") {
		t.Errorf("the VIP was removed during the upgrade or the daemon stall:\n%s", out)
	}

	m.mustRun("dpkg", "-r", "picket")
	m.awaitOutput("inactive", "systemctl is-active picket")
	if out := m.mustRun("ip", "address", "show", "dev", "eth0"); strings.Contains(out, "192.168.60.200") {
		t.Errorf("the VIP is still configured after the package was removed:\n%s", out)
	}
	m.awaitOutput("inactive", "systemctl is-active picket-resources.target")
	if output := m.mustRun("dpkg", "-P", "picket"); !strings.Contains(output, "keys of the cluster") {
		t.Errorf("the purge output does not mention that the cluster's keys are kept:\n%s", output)
	}
	m.mustRun("test", "-s", "/var/lib/picket/pki/ca.key", "-a", "-s", "/etc/picket/node.yaml")
	if out := m.mustRun("find", "/usr", "/etc", "/run/systemd/system", "-name", "*picket*", "-not", "-path", "/etc/picket*"); out != "" {
		t.Errorf("files remain after the purge:\n%s", out)
	}
}

var formatSpecificFiles = regexp.MustCompile(`^/usr/share/(doc/picket/(copyright|changelog\.gz)$|lintian/|licenses/)`)

// assertSameFiles checks that the deb and the rpm contain the same files, except for the location of the zsh
// completions and for formatSpecificFiles. It also checks the rpm's scriptlets and version.
func assertSameFiles(t *testing.T, deb, rpm string) {
	if _, err := exec.LookPath("rpm"); err != nil {
		t.Skip("needs rpm: apt-get install rpm")
	}
	list := func(command, file string) []string {
		out, err := exec.Command("sh", "-c", command, "sh", file).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		files := strings.Fields(strings.ReplaceAll(string(out), "zsh/vendor-completions", "zsh/site-functions"))
		files = slices.DeleteFunc(files, formatSpecificFiles.MatchString)
		slices.Sort(files)
		return files
	}
	a := list(`dpkg-deb --fsys-tarfile "$1" | tar -t | sed 's,^\.,,' | grep -v '/$'`, deb)
	b := list(`rpm -qp --qf '[%{FILEMODES:perms} %{FILENAMES}\n]' "$1" | sed -n 's/^-[^ ]* //p'`, rpm)
	if len(a) < 20 || !slices.Equal(a, b) {
		t.Errorf("the packages contain different files, or fewer than 20:\ndeb: %q\nrpm: %q", a, b)
	}
	out, err := exec.Command("rpm", "-qp", "--scripts", "--provides", rpm).CombinedOutput()
	for _, want := range []string{"postinstall scriptlet", "preuninstall scriptlet", "picket = 9.0.0"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("the rpm output does not contain %q: %v: %s", want, err, out)
		}
	}
}
