//go:build integration && slow

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	copiedUnit   = "/etc/systemd/system/picket.service"
	packagedUnit = "/usr/lib/systemd/system/picket.service"
)

// firstRelease makes the deb of 0.1.0 from the history, by its own Makefile.
func firstRelease(t *testing.T, dir string) (deb string) {
	t.Helper()
	source := t.TempDir()
	if out, err := exec.Command("git", "-C", "../..", "archive", "-o", source+"/source.tar", "c1918b1").CombinedOutput(); err != nil {
		t.Skipf("needs the history of the repository: %v: %s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `tar -xf source.tar && make packages VERSION=0.1.0 OUT="$0"`, dir)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	debs, _ := filepath.Glob(dir + "/picket_0.1.0_*.deb")
	if len(debs) != 1 {
		t.Fatalf("packages of 0.1.0: %q", debs)
	}
	return filepath.Base(debs[0])
}

// serving is a node whose service address is watched.
type serving struct {
	machine
	pid string
}

// serve makes a cluster with the picket at program.
func serve(m machine, program string) serving {
	m.t.Helper()
	m.run(program, "init", "--name", "node1", "--link", "eth0=192.168.60.11", "--cluster", "demo")
	m.says("quorum 1/1", program+" status")
	m.run(program, "apply", "/packages/cluster.yaml")
	m.says("192.168.60.200", "ip address show dev eth0")
	m.run("systemd-run", "--unit", "watch", "sh", "-c", "ip monitor address >/run/watch")
	return serving{m, m.run("systemctl", "show", "-P", "MainPID", "picket")}
}

// runsUnder wants version 9.0.0 in the process from before, enabled, under a unit file, and its service untouched.
func (s serving) runsUnder(unit string) {
	s.t.Helper()
	s.says(`"version":"9.0.0"`, "picket status --json | tr -d ' '")
	s.says("running", "picket status | grep web")
	for command, want := range map[string]string{
		"systemctl show -P MainPID picket":                                       s.pid,
		"systemctl show -P FragmentPath picket":                                  unit + "\n",
		"systemctl show -P NeedDaemonReload picket":                              "no\n",
		"systemctl is-enabled picket":                                            "enabled\n",
		"realpath -e /etc/systemd/system/multi-user.target.wants/picket.service": unit + "\n",
		"sed -n /Deleted/p /run/watch":                                           "",
		"find /etc -name '*.dpkg-*'":                                             "",
	} {
		if got := s.run("sh", "-c", command); got != want {
			s.t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

// hasOnlyThePackage wants nothing of picket's in /etc that no package owns, and a node that starts by that.
func (s serving) hasOnlyThePackage() {
	s.t.Helper()
	s.runsUnder(packagedUnit)
	wantNoCopies(s.machine)
	if out, _ := s.try("picket", "doctor"); strings.Contains(out, "/etc/systemd/system/picket") {
		s.t.Errorf("picket doctor:\n%s", out)
	}
	s.run("systemctl", "stop", "picket")
	s.run("systemctl", "start", "multi-user.target")
	s.says("running", "picket status | grep web")
}

func wantNoCopies(m machine) {
	m.t.Helper()
	if got := m.run("find", "/etc", "-type", "f", "-name", "picket*"); got != "/etc/needrestart/conf.d/picket.conf\n" {
		m.t.Errorf("in /etc:\n%s", got)
	}
	m.run("sh", "-c", `dpkg-query -W -f '${Conffiles}\n' picket | while read -r file sum; do echo "$sum  $file"; done | md5sum --check`)
}

// follow does what a message says after some words, up to the end of its line.
func (s serving) follow(message, after string) {
	s.t.Helper()
	_, remedy, found := strings.Cut(message, after)
	if !found {
		s.t.Fatalf("nothing says %q:\n%s", after, message)
	}
	remedy, _, _ = strings.Cut(remedy, "\n")
	s.run("sh", "-c", remedy)
}

// TestUnitsAfterUpgrade begins with each way in which a node can have got its unit, and ends under the package's.
func TestUnitsAfterUpgrade(t *testing.T) {
	dir := t.TempDir()
	deb, _ := build(t, dir, "9.0.0")
	old, next := "/packages/"+firstRelease(t, dir), "/packages/"+deb
	if err := os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(clusterFile), 0o644); err != nil {
		t.Fatal(err)
	}
	tree := clean(t)
	copyProgram := func(m machine, deb, to string) {
		m.run("sh", "-c", `dpkg-deb -x "$0" /tmp/deb && install -D -m 0755 /tmp/deb/usr/bin/picket "$1"`, deb, to)
	}

	t.Run("package", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		m.run("dpkg", "-i", old)
		s := serve(m, "picket")
		m.run("test", "-f", copiedUnit)
		m.run("dpkg", "-i", next)
		s.hasOnlyThePackage()
	})

	t.Run("daemon stopped and disabled", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		m.run("dpkg", "-i", old)
		serve(m, "picket")
		m.run("systemctl", "disable", "--now", "picket")
		m.run("dpkg", "-i", next)
		wantNoCopies(m)
		m.says("disabled", "systemctl is-enabled picket")
		m.says("inactive", "systemctl is-active picket")
	})

	t.Run("edited copy", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		m.run("dpkg", "-i", old)
		s := serve(m, "picket")
		m.run("sh", "-c", "sed -i s/^Nice=.*/Nice=-5/ "+copiedUnit+" && systemctl daemon-reload")
		edited := m.run("cat", copiedUnit)
		said := m.run("dpkg", "-i", next)
		if strings.Count(said, copiedUnit+" was edited") != 1 || m.run("cat", copiedUnit) != edited {
			t.Errorf("the copy is changed, or is not named once:\n%s", said)
		}
		s.runsUnder(copiedUnit)
		m.says("hides "+packagedUnit, "picket doctor --json")
		s.follow(said, "then: ")
		if m.run("cat", "/root/picket.service") != edited {
			t.Error("the remedy loses the edited copy")
		}
		s.hasOnlyThePackage()
	})

	t.Run("program elsewhere", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		copyProgram(m, old, "/usr/local/bin/picket")
		s := serve(m, "/usr/local/bin/picket")
		m.run("sed", "-i", "1d", "/etc/needrestart/conf.d/picket.conf") // other versions had other comments

		copyProgram(m, next, "/root/picket")
		before := m.run("cat", copiedUnit)
		m.run("/root/picket", "reload")
		if m.run("cat", copiedUnit) != before {
			t.Error("a picket that the unit does not start has changed it")
		}
		s.follow(m.run("dpkg", "-i", next), "to switch without a restart, run: ")
		s.hasOnlyThePackage()
	})

	t.Run("program replaced", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		copyProgram(m, old, "/usr/bin/picket")
		s := serve(m, "picket")
		copyProgram(m, next, "/usr/bin/picket")
		m.says("units are from a different version", "picket doctor --json")
		m.run("picket", "reload")
		s.runsUnder(copiedUnit)
		m.run("sh", "-c", "sed 1d "+copiedUnit+" | cmp - /tmp/deb"+packagedUnit)
		m.run("dpkg", "-i", next)
		s.hasOnlyThePackage()
	})

	t.Run("program alone and edited", func(t *testing.T) {
		m := boot(t, tree, dir, 1)
		copyProgram(m, next, "/usr/bin/picket")
		s := serve(m, "picket")
		m.run("sh", "-c", "echo '# mine' >>"+copiedUnit+" && systemctl daemon-reload")
		s.follow(m.run("picket", "reload"), "then: ")
		s.runsUnder(copiedUnit)
		m.run("dpkg", "-i", next)
		s.hasOnlyThePackage()
	})
}
