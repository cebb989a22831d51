//go:build integration && slow

package packages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/history"
)

const (
	copiedUnit   = "/etc/systemd/system/picket.service"
	packagedUnit = "/usr/lib/systemd/system/picket.service"
)

// runningNode is a single-node cluster whose address changes are recorded in /run/watch.
type runningNode struct {
	machine
	// the daemon's pid, as printed by systemctl
	pid string
}

// startCluster creates a single-node cluster on m with the picket binary program, and waits until its virtual
// IP is up.
func startCluster(m machine, program string) runningNode {
	m.t.Helper()
	m.mustRun(program, "init", "--name", "node1", "--link", "eth0=192.168.60.11", "--cluster", "demo")
	m.awaitOutput("quorum 1/1", program+" status")
	m.mustRun(program, "apply", "/packages/cluster.yaml")
	m.awaitOutput("192.168.60.200", "ip address show dev eth0")
	m.mustRun("systemd-run", "--unit", "watch", "sh", "-c", "ip monitor address >/run/watch")
	return runningNode{m, m.mustRun("systemctl", "show", "-P", "MainPID", "picket")}
}

// assertRunsUnder checks that the original process now runs version 9.0.0, that picket is enabled with the unit
// file at unit, and that the virtual IP was never removed.
func (s runningNode) assertRunsUnder(unit string) {
	s.t.Helper()
	s.awaitOutput(`"version":"9.0.0"`, "picket status --json | tr -d ' '")
	s.awaitOutput("running", "picket status | grep web")
	for command, want := range map[string]string{
		"systemctl show -P MainPID picket":                                       s.pid,
		"systemctl show -P FragmentPath picket":                                  unit + "\n",
		"systemctl show -P NeedDaemonReload picket":                              "no\n",
		"systemctl is-enabled picket":                                            "enabled\n",
		"realpath -e /etc/systemd/system/multi-user.target.wants/picket.service": unit + "\n",
		"sed -n /Deleted/p /run/watch":                                           "",
		"find /etc -name '*.dpkg-*'":                                             "",
	} {
		if got := s.mustRun("sh", "-c", command); got != want {
			s.t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

// assertOnlyPackagedUnits checks that the daemon runs under the packaged unit, that no copies remain in /etc,
// and that the node starts through that unit.
func (s runningNode) assertOnlyPackagedUnits() {
	s.t.Helper()
	s.assertRunsUnder(packagedUnit)
	assertNoUnitCopies(s.machine)
	if out, _ := s.tryRun("picket", "doctor"); strings.Contains(out, "/etc/systemd/system/picket") {
		s.t.Errorf("picket doctor still mentions a unit in /etc/systemd/system:\n%s", out)
	}
	s.mustRun("systemctl", "stop", "picket")
	s.mustRun("systemctl", "start", "multi-user.target")
	s.awaitOutput("running", "picket status | grep web")
}

// assertNoUnitCopies checks that /etc has no copies of picket's units, and that the package's configuration
// files are unmodified.
func assertNoUnitCopies(m machine) {
	m.t.Helper()
	if got := m.mustRun("sh", "-c", "find /etc -type f -name 'picket*' | sort"); got != "/etc/needrestart/conf.d/picket.conf\n/etc/ufw/applications.d/picket\n" {
		m.t.Errorf("/etc should contain only the files for needrestart and ufw, but has these picket files:\n%s", got)
	}
	m.mustRun("sh", "-c", `dpkg-query -W -f '${Conffiles}\n' picket | while read -r file sum; do echo "$sum  $file"; done | md5sum --check`)
}

// runRemedy runs the shell command that follows the text after in message, up to the end of the line.
func (s runningNode) runRemedy(message, after string) {
	s.t.Helper()
	_, remedy, found := strings.Cut(message, after)
	if !found {
		s.t.Fatalf("the message does not contain %q:\n%s", after, message)
	}
	remedy, _, _ = strings.Cut(remedy, "\n")
	s.mustRun("sh", "-c", remedy)
}

// TestUnitsAfterUpgrade checks that an upgraded node ends up with the packaged systemd unit, however it
// obtained its previous unit.
func TestUnitsAfterUpgrade(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	deb, _ := buildPackages(t, dir, "9.0.0")
	released, _ := packagesOfCommit(t, history.Last(), releasedVersion)
	ancient, _ := packagesOfCommit(t, "c1918b1", "0.1.0")
	old, next := "/packages/"+copyInto(t, dir, released), "/packages/"+deb
	skipped := "/packages/" + copyInto(t, dir, ancient)
	if err := os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(clusterFile), 0o644); err != nil {
		t.Fatal(err)
	}
	tree := minimalDebian(t)
	copyProgram := func(m machine, deb, to string) {
		m.mustRun("sh", "-c", `dpkg-deb -x "$0" /tmp/deb && install -D -m 0755 /tmp/deb/usr/bin/picket "$1"`, deb, to)
	}

	t.Run("skipped release", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		m.mustRun("dpkg", "-i", skipped)
		startCluster(m, "picket")
		m.mustRun("test", "-f", copiedUnit)
		if output := m.mustRun("sh", "-c", "dpkg -i "+next+" 2>&1"); !strings.Contains(output, "stop picket on all nodes") {
			t.Errorf("the installation does not say why the old daemon keeps running:\n%s", output)
		}
		if removed := m.mustRun("sed", "-n", "/Deleted/p", "/run/watch"); removed != "" {
			t.Errorf("the refused reload removed an address: %s", removed)
		}
		m.mustRun("systemctl", "stop", "picket")
		m.mustRun("systemctl", "start", "picket")
		m.awaitOutput(`"version":"9.0.0"`, "picket status --json | tr -d ' '")
		m.awaitOutput("192.168.60.200", "ip address show dev eth0")
		assertNoUnitCopies(m)
	})

	t.Run("daemon stopped and disabled", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		copyProgram(m, old, "/usr/bin/picket")
		startCluster(m, "picket")
		m.mustRun("systemctl", "disable", "--now", "picket")
		m.mustRun("dpkg", "-i", next)
		assertNoUnitCopies(m)
		m.awaitOutput("disabled", "systemctl is-enabled picket")
		m.awaitOutput("inactive", "systemctl is-active picket")
	})

	t.Run("edited copy", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		copyProgram(m, old, "/usr/bin/picket")
		s := startCluster(m, "picket")
		m.mustRun("sh", "-c", "sed -i s/^Nice=.*/Nice=-5/ "+copiedUnit+" && systemctl daemon-reload")
		edited := m.mustRun("cat", copiedUnit)
		output := m.mustRun("dpkg", "-i", next)
		if strings.Count(output, copiedUnit+" was edited") != 1 || m.mustRun("cat", copiedUnit) != edited {
			t.Errorf("the upgrade modified the edited unit file, or did not mention it exactly once:\n%s", output)
		}
		s.assertRunsUnder(copiedUnit)
		m.awaitOutput("overrides "+packagedUnit, "picket doctor --json")
		s.runRemedy(output, "then run: ")
		if m.mustRun("cat", "/root/picket.service") != edited {
			t.Error("the suggested command did not preserve the edited unit file")
		}
		s.assertOnlyPackagedUnits()
	})

	t.Run("program elsewhere", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		copyProgram(m, old, "/usr/local/bin/picket")
		s := startCluster(m, "/usr/local/bin/picket")

		copyProgram(m, next, "/root/picket")
		before := m.mustRun("cat", copiedUnit)
		m.mustRun("/root/picket", "reload")
		if m.mustRun("cat", copiedUnit) != before {
			t.Error("the unit file was modified by a picket binary that the unit does not start")
		}
		s.runRemedy(m.mustRun("dpkg", "-i", next), "to switch without a restart, run: ")
		s.assertOnlyPackagedUnits()
	})

	t.Run("program replaced", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		copyProgram(m, old, "/usr/bin/picket")
		s := startCluster(m, "picket")
		// The last release may have the same unit, so imitate one whose unit differs.
		m.mustRun("sh", "-ec", `{ sed 1d "$0"; echo '# older'; } >/tmp/unit
			sed "1s/[0-9a-f]*\$/$(sha256sum </tmp/unit | cut -c-64)/;q" "$0" | cat - /tmp/unit >/tmp/sealed; cp /tmp/sealed "$0"; systemctl daemon-reload`, copiedUnit)
		copyProgram(m, next, "/usr/bin/picket")
		m.awaitOutput("units are from a different version", "picket doctor --json")
		m.mustRun("picket", "reload")
		s.assertRunsUnder(copiedUnit)
		m.mustRun("sh", "-c", "sed 1d "+copiedUnit+" | cmp - /tmp/deb"+packagedUnit)
		m.mustRun("dpkg", "-i", next)
		s.assertOnlyPackagedUnits()
	})

	t.Run("program alone and edited", func(t *testing.T) {
		m := bootMachine(t, tree, dir, 1)
		copyProgram(m, next, "/usr/bin/picket")
		s := startCluster(m, "picket")
		m.mustRun("sh", "-c", "echo '# mine' >>"+copiedUnit+" && systemctl daemon-reload")
		s.runRemedy(m.mustRun("picket", "reload"), "then run: ")
		s.assertRunsUnder(copiedUnit)
		m.mustRun("dpkg", "-i", next)
		s.assertOnlyPackagedUnits()
	})
}
