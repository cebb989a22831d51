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

// pair is a site of two machines with a database, and what its client was told to be safe.
type pair struct {
	*site
	tried        int
	acknowledged []int
}

// TestTwoMachines follows docs/tutorials/postgresql.md. No acknowledged row is lost by a power cut or
// a reboot, and the machine with the older data never serves.
func TestTwoMachines(t *testing.T) {
	s := cleanSite(t, nodeNames[:2])
	if s == nil {
		return
	}
	p, one, two := &pair{site: s}, s.nodes["node1"], s.nodes["node2"]
	defer p.explain()
	began := time.Now()
	s.follow(steps(t, postgreSQLPage, "Build the cluster")...)
	t.Logf("%d commands, %d lines, %v", s.commands, s.lines, time.Since(began).Round(time.Second))
	p.well("node1")
	one.says("NoNewPrivs:\t1\nSeccomp:\t2", "cat /proc/$(systemctl show -P MainPID picket)/status")
	one.run("su", "postgres", "-c", `psql -c "alter user postgres password 'p'; create table t (n int)"`)

	p.writes(two, "the owner loses its power", func() { _ = one.PowerOff() })
	two.says("power-off", "picket fence history --json")

	_ = two.PowerOff()
	s.switchOn("node1")
	one.says("OTHER_WENT_ON", "picket status")
	for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(time.Second) { // longer than initial_dead
		role, _ := one.try("su", "postgres", "-c", "psql -Atc 'select pg_is_in_recovery()'")
		if role == "f\n" || strings.Contains(one.run("ip", "address"), "192.168.60.201") {
			t.Fatal("node1 serves from its old data")
		}
	}
	one.says("OTHER_WENT_ON", "picket status")
	said, _ := one.try("picket", "status")
	t.Logf("the old owner, alone:\n%s", said)
	s.switchOn("node2")
	p.well("node2")
	p.nothingMissing(one)

	fences := two.run("picket", "fence", "history", "--json")
	p.writes(two, "the standby reboots", func() { p.reboot("node1"); p.well("node2") })
	p.writes(one, "the owner reboots", func() { p.reboot("node2"); p.well("node1") })
	if now := two.run("picket", "fence", "history", "--json"); now != fences {
		t.Errorf("a reboot has cost a fence:\n%s\nbefore:\n%s", now, fences)
	}
}

// well waits until either machine may be lost, and the database runs on that one.
func (p *pair) well(owner string) {
	p.tb.Helper()
	p.follow(step{on: []string{owner}, command: "picket status", below: []string{
		"state OK", "survives the loss of any one node", "the witness vote is stored at the BMC of " + owner, "db started running " + owner,
	}})
}

// reboot shuts a machine down in order, and boots it. Its BMC says all the while that it is on.
func (p *pair) reboot(name string) {
	n := p.nodes[name]
	_, _ = n.try("systemctl", "reboot") // which may end before it answers
	wait.Until(p.tb, 3*time.Minute, name+" is down", func() bool { _, err := n.try("true"); return err != nil })
	n.end()
	p.switchOn(name)
}

// query asks the database at the service address.
func (n *node) query(patience, sql string) (string, error) {
	return n.try("env", "PGPASSWORD=p", "timeout", patience, "psql", "-h", "192.168.60.201", "-U", "postgres", "-Atc", sql)
}

// writes has a client on a machine write numbered rows before, while and after something happens.
func (p *pair) writes(client *node, what string, happen func()) {
	p.tb.Helper()
	var (
		rows  atomic.Int64
		stop  atomic.Bool
		pause time.Duration
	)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for last := time.Now(); !stop.Load(); time.Sleep(50 * time.Millisecond) {
			p.tried++
			if _, err := client.query("2s", fmt.Sprintf("insert into t values (%d)", p.tried)); err == nil {
				p.acknowledged = append(p.acknowledged, p.tried)
				pause, last = max(pause, time.Since(last)), time.Now()
				rows.Add(1)
			}
		}
	}()
	end := func() { stop.Store(true); <-done }
	defer end()
	goOn := func() {
		want := rows.Load() + 20
		wait.Until(p.tb, 2*time.Minute, what+": writes go on", func() bool { return rows.Load() >= want })
	}
	goOn()
	happen()
	goOn()
	end()
	p.nothingMissing(client)
	p.tb.Logf("%s: writes paused for %v; all %d acknowledged rows are there", what, pause.Round(100*time.Millisecond), len(p.acknowledged))
}

func (p *pair) nothingMissing(client *node) {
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

func (p *pair) explain() {
	for name, n := range p.nodes {
		if p.tb.Failed() && n.On() {
			out, _ := n.try("sh", "-c", "picket status; journalctl --no-pager -o short-precise -n 120 -u picket")
			p.tb.Logf("%s:\n%s", name, out)
		}
	}
}
