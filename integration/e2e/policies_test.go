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

// The groups of the policies' cluster, beside web: front follows db and comes after it, batch gives way to db.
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

// What the cluster file and an operator say about where a group runs, on real nodes: groups that follow, wait for and avoid each other; a ban and
// a maintenance that end by themselves; a node that was fenced too often.
func TestPolicies(t *testing.T) {
	w := form(t)
	file := clusterFile(w.Nodes, "", "") + policyGroups
	if err := w.Apply(t.Context(), file); err != nil {
		t.Fatal(err)
	}
	w.story("with, after and apart", func(s *story) { s.dependsOnEachOther() })
	w.story("ban", func(s *story) { s.banned() })
	w.story("maintenance", func(s *story) { s.handsOff() })
	w.story("an operator fences the leader", func(s *story) {
		n := s.before.Leader
		other := s.Nodes[(slices.Index(s.Nodes, n)+1)%len(s.Nodes)]
		if said := s.picket(other, "fence", n, "--reason", "a test"); !strings.Contains(said, n+" is marked for fencing") {
			s.Errorf("the operator is not told what happens: %s", said)
		}
		s.await(n+" was off, and is back", func(st cluster.Status) bool {
			return st.NodeNamed(n).BootID != s.before.NodeNamed(n).BootID && st.NodeNamed(n).State == "online"
		})
		if list := s.newFences(); len(list) != 1 {
			s.Errorf("%d fences, want one: %s", len(list), fmt.Sprint(list))
		}
	})
	w.story("quarantine", func(s *story) {
		s.must(s.Apply(s.ctx, strings.Replace(file, "quarantine: off", "quarantine: 1 in 10m", 1)))
		s.quarantined()
	})
}

// entry returns the index of the first log entry since the story began whose text is as given.
func (s *story) entry(text string) uint64 {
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

// inTurn demands that log entries came one after the other.
func (s *story) inTurn(texts ...string) {
	s.Helper()
	for i := 1; i < len(texts); i++ {
		if a, b := s.entry(texts[i-1]), s.entry(texts[i]); a >= b {
			s.Errorf("%q is entry %d, %q is entry %d", texts[i-1], a, texts[i], b)
		}
	}
}

// dependsOnEachOther moves db to where batch runs: front goes along, in order, and batch gives way.
func (s *story) dependsOnEachOther() {
	from, to := s.before.Group("db").Owner, s.before.Group("batch").Owner
	if from == to || s.before.Group("front").Owner != from {
		s.Fatalf("before anything moved: %s", s.before.Line())
	}
	s.picket(from, "group", "move", "db", "--to", to)
	st := s.await("db has taken the node of batch, and front went along", func(st cluster.Status) bool {
		db, front, batch := st.Group("db"), st.Group("front"), st.Group("batch")
		return db.Owner == to && db.State == "running" && front.Owner == to && front.State == "running" && batch.State == "running" && batch.Owner != to
	})
	s.inTurn("group front released by "+from, "group db released by "+from, "group db granted to "+to, "group db runs on "+to, "group front granted to "+to)
	s.inTurn("group batch released by "+to, "group db granted to "+to)
	for _, g := range []string{"front", "batch"} {
		if why := s.picket(to, "why", g); !strings.Contains(why, "db") {
			s.Errorf("picket why %s does not name db: %s", g, why)
		}
	}
	s.unmoved(st)
	s.noFence()
	s.noOutage()
}

// banned keeps web from its node for a while: it goes, may not be moved back, and nothing is left of the ban afterwards.
func (s *story) banned() {
	s.picket(s.owner, "group", "ban", cluster.Web, "--node", s.owner, "--for", "8s")
	s.await("web runs elsewhere", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != s.owner })
	if said := s.refused(s.owner, "group", "move", cluster.Web, "--to", s.owner); !strings.Contains(said, "ban") {
		s.Errorf("the refusal does not name the ban: %s", said)
	}
	if why := s.picket(s.owner, "why", cluster.Web); !strings.Contains(why, "GROUP_BANNED") {
		s.Errorf("picket why does not name the ban: %s", why)
	}
	s.await("the ban is over", func(cluster.Status) bool {
		return !strings.Contains(s.picket(s.owner, "why", cluster.Web), "GROUP_BANNED")
	})
	s.picket(s.owner, "group", "move", cluster.Web, "--to", s.owner)
	s.await("web is back", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == s.owner })
	s.noFence()
}

// handsOff breaks a group on a node in maintenance, and then the daemon: nothing is mended, moved or fenced before it is over.
func (s *story) handsOff() {
	db := s.before.Group("db")
	n := db.Owner
	has := func() bool {
		return strings.Contains(s.on(n, "ip", "-o", "addr", "show", "dev", "eth0"), "192.168.60.201/")
	}
	s.picket(n, "node", "maintenance", n, "--for", "10m")
	s.await(n+" is in maintenance", func(st cluster.Status) bool { return st.NodeNamed(n).Mode == "maintenance" })
	s.on(n, "ip", "addr", "del", "192.168.60.201/24", "dev", "eth0")
	st := s.stays("nobody touches db", quietly, func(st cluster.Status) bool { return st.Group("db").Epoch == db.Epoch && !has() })
	if st.Group("db").Owner != n {
		s.Errorf("db is on %s", st.Group("db").Owner)
	}
	s.picket(n, "node", "online", n)
	s.await("db is mended where it is", func(st cluster.Status) bool {
		return st.Group("db").Owner == n && st.Group("db").Epoch == db.Epoch && has()
	})
	s.picket(n, "group", "cleanup", "db") // else its failure is shown for ten minutes
	s.noFence()

	s.picket(n, "node", "maintenance", n, "--for", "10m")
	s.must(s.Lab.Kill(s.ctx, n))
	s.await(n+" is lost, and waited for", func(st cluster.Status) bool {
		_, waits := st.Has("WAITS_FOR_HANDS_OFF", "db")
		return st.NodeNamed(n).State == "lost" && (waits || st.Group("db").Reason.Code == "WAITS_FOR_HANDS_OFF")
	})
	s.stays("nobody takes db over", quietly, func(st cluster.Status) bool { return st.Group("db").Owner == n })
	s.noFence()
	s.must(s.Lab.StartDaemon(s.ctx, n))
	s.await(n+" is back", func(st cluster.Status) bool { return st.NodeNamed(n).State == "online" })
	s.picket(n, "node", "online", n)
	s.well()
	s.noFence()
}

// quarantined has the owner of web fenced once, which is as often as the file allows: back again it votes, and owns nothing until it is cleared.
func (s *story) quarantined() {
	n := s.owner
	s.split(n, netlab.Both)
	s.await("web runs elsewhere", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != n })
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.await(n+" is back, and in quarantine", func(st cluster.Status) bool {
		_, ok := st.Has("NODE_QUARANTINED", n)
		return ok && st.NodeNamed(n).State == "online" && st.NodeNamed(n).Voter
	})
	other := s.others()[0]
	if said := s.refused(other, "group", "move", cluster.Web, "--to", n); !strings.Contains(said, "node clear "+n) {
		s.Errorf("the refusal does not say how to go on: %s", said)
	}
	s.stays(n+" owns nothing", 2*time.Second, func(st cluster.Status) bool {
		for _, g := range st.Groups {
			if g.Owner == n {
				return false
			}
		}
		return true
	})
	s.picket(other, "node", "clear", n)
	s.picket(other, "group", "move", cluster.Web, "--to", n)
	s.await("web is back", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == n })
	if list := s.newFences(); len(list) != 1 {
		s.Errorf("%d fences, want one: %s", len(list), fmt.Sprint(list))
	}
}
