//go:build integration

package node

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestTwoClusters wipes a machine and creates a new cluster on it, at the address where the old cluster still
// expects it. It checks that each side reports the other once, with its address, and that neither is disturbed.
func TestTwoClusters(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	m := tc.follower()
	var rest []*testMachine
	for _, x := range tc.machines {
		if x != m {
			rest = append(rest, x)
		}
	}
	l := tc.waitForLeader()
	_, term := l.runningNode().raft.Leader()
	m.crash()
	for _, p := range []string{m.paths.ConfigPath, m.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	o := m.initOptions("other")
	o.Links = []config.Link{{Interface: "lo", Addr: m.addr}}
	if _, err := members.Init(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	m.start()

	checkReportedOnce := func(at, by *testMachine) {
		t.Helper()
		eventually(t, waitTimeout, by.name+" names the machine of another cluster", func() bool {
			st, err := by.client.Status(timeoutContext(t, 3*time.Second))
			return err == nil && slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
				return c.Code == "FOREIGN_CLUSTER" && strings.Contains(c.Text, "the machine at "+at.addr.String()+" belongs to another cluster but is contacting "+by.name)
			})
		})
		// The condition appears first, then the event, and then the log line.
		line := "the machine at " + at.addr.String() + " belongs to another cluster"
		eventually(t, waitTimeout, by.name+" logs it", func() bool { return strings.Contains(by.logText(), line) })
		events := 0
		if err := by.runningNode().events.Events(t.Context(), 0, false, func(e control.Event) error {
			if e.Code == "FOREIGN_CLUSTER" && strings.Contains(e.Text, at.addr.String()) {
				events++
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if logged := strings.Count(by.logText(), line); events != 1 || logged != 1 {
			t.Errorf("%s reported the foreign cluster in %d events and %d log lines, want 1 of each", by.name, events, logged)
		}
	}
	checkReportedOnce(m, l) // The leader dials its former peer, and another cluster answers.
	for _, x := range rest {
		checkReportedOnce(x, m) // The old cluster's heartbeats arrive at the new cluster's machine.
	}
	if now, at := l.runningNode().raft.Leader(); now != l.runningNode().self || at != term {
		t.Errorf("leader %s of term %d became %s of term %d", l.name, term, now, at)
	}
	eventually(t, waitTimeout, "the new cluster is one of its own", func() bool {
		s := m.runningNode().replica.State()
		return len(s.Nodes) == 1 && s.Nodes[0].Up.Boot == m.boot && m.runningNode().raft.IsLeader()
	})
}
