//go:build integration && slow

package packages

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// databaseCluster is a lab with a replicated database. It tracks the rows that were acknowledged to the
// client.
type databaseCluster struct {
	*lab
	lastRow      int
	acknowledged []int
}

// TestTwoMachines follows docs/tutorials/postgresql.md. It checks that a power cut or a reboot loses no
// acknowledged row, and that the machine with the older data never serves.
func TestTwoMachines(t *testing.T) {
	t.Parallel()
	s := newTestLab(t, nodeNames[:2])
	if s == nil {
		return
	}
	p, node1, node2 := &databaseCluster{lab: s}, s.nodes["node1"], s.nodes["node2"]
	defer p.logOnFailure()
	began := time.Now()
	s.runSteps(readSteps(t, postgreSQLPage, "Build the cluster")...)
	t.Logf("%d commands, %d lines, %v", s.commands, s.lines, time.Since(began).Round(time.Second))
	p.awaitHealthy("node1")
	node1.awaitOutput("NoNewPrivs:\t1\nSeccomp:\t2", "cat /proc/$(systemctl show -P MainPID picket)/status")
	node1.mustRun("su", "postgres", "-c", `psql -c "alter user postgres password 'p'; create table t (n int)"`)

	p.writeRowsDuring(node2, "the owner loses its power", func() { _ = node1.PowerOff() })
	node2.awaitOutput("power-off", "picket fence history --json")

	_ = node2.PowerOff()
	s.powerOn("node1")
	node1.awaitOutput("OTHER_WENT_ON", "picket status")
	// This is longer than initial_dead.
	for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		role, _ := node1.tryRun("su", "postgres", "-c", "psql -Atc 'select pg_is_in_recovery()'")
		if role == "f\n" || strings.Contains(node1.mustRun("ip", "address"), "192.168.60.201") {
			t.Fatal("node1 is a primary or holds the VIP, although its data is stale")
		}
	}
	node1.awaitOutput("OTHER_WENT_ON", "picket status")
	output, _ := node1.tryRun("picket", "status")
	t.Logf("status of the former active node without its peer:\n%s", output)
	s.powerOn("node2")
	p.awaitHealthy("node2")
	p.assertNoRowsLost(node1)

	fences := node2.mustRun("picket", "fence", "history", "--json")
	p.writeRowsDuring(node2, "the standby reboots", func() { p.reboot("node1"); p.awaitHealthy("node2") })
	p.writeRowsDuring(node1, "the owner reboots", func() { p.reboot("node2"); p.awaitHealthy("node1") })
	if now := node2.mustRun("picket", "fence", "history", "--json"); now != fences {
		t.Errorf("the reboot caused fencing; fence history:\n%s\nbefore:\n%s", now, fences)
	}
}

// awaitHealthy waits until the database runs on owner and the cluster would survive the loss of either node.
func (p *databaseCluster) awaitHealthy(owner string) {
	p.tb.Helper()
	p.runSteps(step{nodes: []string{owner}, command: "picket status", body: []string{
		"state OK", "survives the loss of any one node", "the witness vote is stored at the BMC of " + owner, "db started running " + owner,
	}})
}

// reboot shuts a machine down gracefully and boots it again. Its BMC reports throughout that the power is on.
func (p *databaseCluster) reboot(name string) {
	n := p.nodes[name]
	_, _ = n.tryRun("systemctl", "reboot") // The shutdown may kill the command.
	wait.Until(p.tb, 3*time.Minute, name+" is down", func() bool { _, err := n.tryRun("true"); return err != nil })
	n.kill()
	p.powerOn(name)
}

// query runs an SQL statement on node n against the database at the virtual IP. The timeout has the syntax of
// timeout(1).
func (n *node) query(timeout, sql string) (string, error) {
	return n.tryRun("env", "PGPASSWORD=p", "timeout", timeout, "psql", "-h", "192.168.60.201", "-U", "postgres", "-Atc", sql)
}

// writeRowsDuring writes numbered rows from the node client before, during and after the call of event. It
// checks that writes resume and that no acknowledged row is lost.
func (p *databaseCluster) writeRowsDuring(client *node, what string, event func()) {
	p.tb.Helper()
	var (
		rows         atomic.Int64
		stop         atomic.Bool
		longestPause time.Duration
	)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for last := time.Now(); !stop.Load(); time.Sleep(50 * time.Millisecond) {
			p.lastRow++
			if _, err := client.query("2s", fmt.Sprintf("insert into t values (%d)", p.lastRow)); err == nil {
				p.acknowledged = append(p.acknowledged, p.lastRow)
				longestPause, last = max(longestPause, time.Since(last)), time.Now()
				rows.Add(1)
			}
		}
	}()
	end := func() { stop.Store(true); <-done }
	defer end()
	awaitWrites := func() {
		want := rows.Load() + 20
		wait.Until(p.tb, 2*time.Minute, what+": writes go on", func() bool { return rows.Load() >= want })
	}
	awaitWrites()
	event()
	awaitWrites()
	end()
	p.assertNoRowsLost(client)
	p.tb.Logf("%s: writes paused for %v; all %d acknowledged rows are there", what, longestPause.Round(100*time.Millisecond), len(p.acknowledged))
}

func (p *databaseCluster) assertNoRowsLost(client *node) {
	p.tb.Helper()
	out, err := client.query("1m", "select n from t")
	if err != nil {
		p.tb.Fatalf("%v: %s", err, out)
	}
	have := strings.Fields(out)
	for _, n := range p.acknowledged {
		if !slices.Contains(have, fmt.Sprint(n)) {
			p.tb.Fatalf("row %d was acknowledged, and is missing", n)
		}
	}
}

func (p *databaseCluster) logOnFailure() {
	for name, n := range p.nodes {
		if p.tb.Failed() && n.IsOn() {
			out, _ := n.tryRun("sh", "-c", "picket status; journalctl --no-pager -o short-precise -n 120 -u picket")
			p.tb.Logf("%s:\n%s", name, out)
		}
	}
}
