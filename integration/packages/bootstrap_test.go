//go:build integration && slow

package packages

import (
	"strings"
	"testing"
)

// TestBootstrapUnit checks picket-bootstrap.service under a real systemd: the package starts it, it does not delay a
// boot while it waits, it starts the daemon, and it never runs again once it has succeeded.
func TestBootstrapUnit(t *testing.T) {
	t.Parallel()
	s := newTestLab(t, nodeNames[:1])
	if s == nil {
		return
	}
	m := s.nodes["node1"]
	reboot := func() {
		if err := m.PowerOff(); err != nil {
			t.Fatal(err)
		}
		s.powerOn("node1") // This returns only when the boot is complete.
	}
	setSeeds := func(seeds string) {
		m.mustRun("sh", "-ec", `printf 'cluster: demo\nname: node1\nseeds: [%s]\nsecret_file: /etc/picket/secret\nconfiguration: /etc/picket/cluster.yaml\n' "$0" >/etc/picket/bootstrap.yaml`, seeds)
	}
	m.mustRun("sh", "-ec", `mkdir /etc/picket; cd /etc/picket; printf %s "$0" >cluster.yaml; umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >secret`, clusterFile)
	setSeeds("192.168.60.11, 192.168.60.12")
	m.mustRun("sh", "-c", "dpkg -i /packages/picket_*.deb")
	const substate = "systemctl show -P SubState picket-bootstrap"
	m.awaitOutput("running", substate)

	m.mustRun("systemctl", "disable", "--now", "picket-bootstrap")
	m.mustRun("sh", "-c", "dpkg -i /packages/picket_*.deb") // An upgrade must not restart a disabled bootstrap.
	m.awaitOutput("disabled", "systemctl is-enabled picket-bootstrap")
	m.awaitOutput("dead", substate)
	m.mustRun("systemctl", "enable", "picket-bootstrap")

	reboot()
	m.awaitOutput("running", substate)
	m.awaitOutput("waiting: seed 192.168.60.12", "journalctl -b -u picket-bootstrap")
	m.mustRun("test", "!", "-e", "/etc/picket/node.yaml")

	setSeeds("192.168.60.11")
	m.awaitOutput("192.168.60.200", "ip -brief address")
	m.awaitOutput("dead", substate)
	m.awaitOutput("success", "systemctl show -P Result picket-bootstrap")
	assertNoUnitCopies(m.machine)
	if out := m.mustRun("picket", "bootstrap", "--json"); !strings.Contains(out, `"changed": false`) {
		t.Errorf("a repeat prints %s", out)
	}

	m.mustRun("systemctl", "disable", "--now", "picket")
	reboot()
	m.awaitOutput("no", "systemctl show -P ConditionResult picket-bootstrap")
	m.awaitOutput("disabled", "systemctl is-enabled picket")
	if out := m.mustRun("picket", "bootstrap", "--json", "--timeout", "1m"); !strings.Contains(out, `"changed": true`) {
		t.Errorf("starting the daemon prints %s", out)
	}
	m.awaitOutput("192.168.60.200", "ip -brief address")

	if out := m.mustRun("dpkg", "--purge", "picket"); !strings.Contains(out, "/etc/picket/secret") {
		t.Errorf("the purge does not list the secret file:\n%s", out)
	}
	m.mustRun("test", "!", "-L", "/etc/systemd/system/multi-user.target.wants/picket-bootstrap.service")
}
