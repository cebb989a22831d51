//go:build integration && slow

package packages

import (
	"strings"
	"testing"
)

// TestGeneratedDatabase applies the unedited output of picket config new to three machines without fence devices. The database is on
// the node that the file lists last, and its rows must survive a power cut.
func TestGeneratedDatabase(t *testing.T) {
	t.Parallel()
	s := newTestLab(t, nodeNames)
	if s == nil {
		return
	}
	p, node3 := &databaseCluster{lab: s}, s.nodes["node3"]
	defer p.logOnFailure()
	onNode3 := func(command string) step { return step{nodes: []string{"node3"}, command: command} }
	s.runSteps(step{nodes: nodeNames, command: "apt install ./picket_*.deb postgresql"},
		onNode3("echo 'host all all 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf"))
	node3.mustRun("su", "postgres", "-c", `psql -c "alter user postgres password 'p'; create table t as select 0 as n"`)
	p.acknowledged = []int{0}
	s.formCluster()
	s.runSteps(onNode3("picket config new 192.168.60.201 postgresql --alert admin@example.org >cluster.yaml"))

	const sysctl = "/proc/sys/net/ipv4/ip_nonlocal_bind"
	s.nodes["node2"].mustRun("mount", "--bind", "-o", "ro", sysctl, sysctl)
	if out, err := node3.tryRun("picket", "apply", "/root/cluster.yaml"); err == nil || !strings.Contains(out, sysctl) {
		t.Fatalf("the file is not refused although node2 could not listen on the virtual IP: %v\n%s", err, out)
	}
	s.nodes["node2"].mustRun("umount", sysctl)
	s.runSteps(onNode3("picket apply cluster.yaml"))

	owner := s.awaitAllGroupsRunning()
	p.writeRowsDuring(s.nodes["node2"], "the primary loses its power", func() { _ = s.nodes[owner].PowerOff() })
	s.powerOnAndRejoin(owner)
	s.awaitAllGroupsRunning()
	p.assertNoRowsLost(node3)
}
