//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// policyGroups adds three groups to web. front is colocated with db and starts after it, and batch must not
// share a node with db.
const policyGroups = `  db:
    nodes: [node1, node2, node3]
    resources:
      - {ip: 192.168.60.201/24, interface: eth0}
  front:
    nodes: [node1, node2, node3]
    with: db
    after: db
    resources:
      - {ip: 192.168.60.202/24, interface: eth0}
  batch:
    nodes: [node3, node2, node1]
    apart: db
    resources:
      - {ip: 192.168.60.203/24, interface: eth0}
`

// TestPolicies checks on real nodes how the configuration and operator commands affect placement. It covers
// colocation, ordering and anti-colocation, a timed ban, maintenance mode, manual fencing and quarantine.
func TestPolicies(t *testing.T) {
	tc := newCluster(t)
	file := clusterFile(tc.Nodes, "", "") + policyGroups
	if err := tc.Apply(t.Context(), file); err != nil {
		t.Fatal(err)
	}
	tc.runSlowScenario("with, after and apart", func(s *scenario) { s.testConstraints() })
	tc.runSlowScenario("ban", func(s *scenario) { s.testBan() })
	tc.runScenario("maintenance", func(s *scenario) { s.testMaintenance() })
	tc.runScenario("an operator fences the leader", func(s *scenario) {
		n := s.before.Leader
		other := s.Nodes[(slices.Index(s.Nodes, n)+1)%len(s.Nodes)]
		if output := s.runPicket(other, "node", "fence", n, "--reason", "a test"); !strings.Contains(output, n+" is marked for fencing") {
			s.Errorf("the operator is not told what happens: %s", output)
		}
		s.awaitStatus(n+" was off, and is back", func(st cluster.Status) bool {
			return st.NodeNamed(n).BootID != s.before.NodeNamed(n).BootID && st.NodeNamed(n).State == "online"
		})
		if list := s.newFences(); len(list) != 1 {
			s.Errorf("%d fences, want one: %s", len(list), fmt.Sprint(list))
		}
	})
	tc.runSlowScenario("quarantine", func(s *scenario) {
		s.must(s.Apply(s.ctx, strings.Replace(file, "quarantine: off", "quarantine: 1 in 10m", 1)))
		s.testQuarantine()
	})
}

// eventIndex returns the Raft index of the first event since the scenario started that begins with text.
func (s *scenario) eventIndex(text string) uint64 {
	s.Helper()
	events, err := s.Events(s.ctx)
	s.must(err)
	for _, e := range events {
		if e.Index > s.before.Index && strings.HasPrefix(e.Text, text) {
			return e.Index
		}
	}
	s.Fatalf("the log does not say %q", text)
	return 0
}

// assertEventOrder checks that the events that begin with texts appear in the Raft log in that order.
func (s *scenario) assertEventOrder(texts ...string) {
	s.Helper()
	for i := 1; i < len(texts); i++ {
		if a, b := s.eventIndex(texts[i-1]), s.eventIndex(texts[i]); a >= b {
			s.Errorf("%q is entry %d, %q is entry %d", texts[i-1], a, texts[i], b)
		}
	}
}

// testConstraints moves db to the node that runs batch. It checks that front follows in dependency order and
// that batch leaves that node.
func (s *scenario) testConstraints() {
	from, to := s.before.Group("db").Owner, s.before.Group("batch").Owner
	if from == to || s.before.Group("front").Owner != from {
		s.Fatalf("before anything moved: %s", s.before.Summary())
	}
	s.runPicket(from, "group", "move", "db", "--to", to)
	st := s.awaitStatus("db has taken the node of batch, and front went along", func(st cluster.Status) bool {
		db, front, batch := st.Group("db"), st.Group("front"), st.Group("batch")
		return db.Owner == to && db.State == "running" && front.Owner == to && front.State == "running" && batch.State == "running" && batch.Owner != to
	})
	s.assertEventOrder("group front released by "+from, "group db released by "+from, "group db granted to "+to, "group db runs on "+to, "group front granted to "+to)
	s.assertEventOrder("group batch released by "+to, "group db granted to "+to)
	for _, g := range []string{"front", "batch"} {
		if why := s.runPicket(to, "why", g); !strings.Contains(why, "db") {
			s.Errorf("picket why %s does not name db: %s", g, why)
		}
	}
	s.assertNotMoved(st)
	s.assertNoFencing()
	s.assertNoOutage()
}

// testBan bans web from its node for a short time. It checks that the group leaves, cannot be moved back during
// the ban, and can be moved back afterwards.
func (s *scenario) testBan() {
	s.runPicket(s.owner, "group", "ban", cluster.WebGroup, "--node", s.owner, "--for", "8s")
	s.awaitStatus("web runs elsewhere", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != s.owner })
	if output := s.runPicketRefused(s.owner, "group", "move", cluster.WebGroup, "--to", s.owner); !strings.Contains(output, "ban") {
		s.Errorf("the refusal does not name the ban: %s", output)
	}
	if why := s.runPicket(s.owner, "why", cluster.WebGroup); !strings.Contains(why, "GROUP_BANNED") {
		s.Errorf("picket why does not name the ban: %s", why)
	}
	s.awaitStatus("the ban is over", func(cluster.Status) bool {
		return !strings.Contains(s.runPicket(s.owner, "why", cluster.WebGroup), "GROUP_BANNED")
	})
	s.runPicket(s.owner, "group", "move", cluster.WebGroup, "--to", s.owner)
	s.awaitStatus("web is back", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == s.owner })
	s.assertNoFencing()
}

// testMaintenance breaks a group on a node in maintenance mode, and later kills the node's daemon. It checks
// that nothing is repaired, moved or fenced until maintenance ends.
func (s *scenario) testMaintenance() {
	db := s.before.Group("db")
	n := db.Owner
	hasVIP := func() bool {
		return strings.Contains(s.runOn(n, "ip", "-o", "addr", "show", "dev", "eth0"), "192.168.60.201/")
	}
	s.runPicket(n, "node", "maintenance", n, "--for", "10m")
	s.awaitStatus(n+" is in maintenance", func(st cluster.Status) bool { return st.NodeNamed(n).Mode == "maintenance" })
	s.awaitCaughtUp(n)
	s.runOn(n, "ip", "addr", "del", "192.168.60.201/24", "dev", "eth0")
	st := s.assertStatusHolds("nobody touches db", watchPeriod, func(st cluster.Status) bool { return st.Group("db").Epoch == db.Epoch && !hasVIP() })
	if st.Group("db").Owner != n {
		s.Errorf("db is on %s", st.Group("db").Owner)
	}
	s.runPicket(n, "node", "online", n)
	s.awaitStatus("db is mended where it is", func(st cluster.Status) bool {
		return st.Group("db").Owner == n && st.Group("db").Epoch == db.Epoch && hasVIP()
	})
	s.runPicket(n, "group", "cleanup", "db") // Otherwise the status would show the failure for ten minutes.
	s.assertNoFencing()

	s.runPicket(n, "node", "maintenance", n, "--for", "10m")
	s.must(s.Lab.Kill(s.ctx, n))
	s.awaitStatus(n+" is lost, and waited for", func(st cluster.Status) bool {
		_, waits := st.FindCondition("WAITS_FOR_HANDS_OFF", "db")
		return st.NodeNamed(n).State == "lost" && (waits || st.Group("db").Reason.Code == "WAITS_FOR_HANDS_OFF")
	})
	s.assertStatusHolds("nobody takes db over", watchPeriod, func(st cluster.Status) bool { return st.Group("db").Owner == n })
	s.assertNoFencing()
	s.must(s.Lab.StartDaemon(s.ctx, n))
	s.awaitStatus(n+" is back", func(st cluster.Status) bool { return st.NodeNamed(n).State == "online" })
	s.runPicket(n, "node", "online", n)
	s.awaitHealthy()
	s.assertNoFencing()
}

// testQuarantine gets the owner of web fenced once, which reaches the configured limit. It checks that the node
// votes after it returns, but owns no group until its quarantine is cleared.
func (s *scenario) testQuarantine() {
	n := s.owner
	s.isolate(n, netlab.Both)
	s.awaitStatus("web runs elsewhere", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != n })
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.awaitStatus(n+" is back, and in quarantine", func(st cluster.Status) bool {
		_, ok := st.FindCondition("NODE_QUARANTINED", n)
		return ok && st.NodeNamed(n).State == "online" && st.NodeNamed(n).Voter
	})
	other := s.otherMembers()[0]
	if output := s.runPicketRefused(other, "group", "move", cluster.WebGroup, "--to", n); !strings.Contains(output, "node clear "+n) {
		s.Errorf("the refusal does not say how to go on: %s", output)
	}
	s.assertStatusHolds(n+" owns nothing", 2*time.Second, func(st cluster.Status) bool {
		for _, g := range st.Groups {
			if g.Owner == n {
				return false
			}
		}
		return true
	})
	s.runPicket(other, "node", "clear", n)
	s.runPicket(other, "group", "move", cluster.WebGroup, "--to", n)
	s.awaitStatus("web is back", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == n })
	if list := s.newFences(); len(list) != 1 {
		s.Errorf("%d fences, want one: %s", len(list), fmt.Sprint(list))
	}
}
