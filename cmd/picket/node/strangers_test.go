//go:build integration

package node

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
)

// TestTwoClusters: a machine of one cluster is wiped and begins another one, at the address where the first
// still expects it. Both sides name the other once, with its address, and neither is disturbed.
func TestTwoClusters(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	b := y.follower()
	var rest []*box
	for _, x := range y.boxes {
		if x != b {
			rest = append(rest, x)
		}
	}
	l := y.leading()
	_, term := l.running().raft.Leader()
	b.crash()
	for _, p := range []string{b.paths.ConfigPath, b.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	o := b.initOptions("other")
	o.Links = []config.Link{{Interface: "lo", Addr: b.addr}}
	if _, err := members.Init(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	b.start()

	named := func(at, by *box) {
		t.Helper()
		eventually(t, patience, by.name+" names the machine of another cluster", func() bool {
			st, err := by.cli.Status(within(t, 3*time.Second))
			return err == nil && slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
				return c.Code == "FOREIGN_CLUSTER" && strings.Contains(c.Text, "the machine at "+at.addr.String()+" belongs to another cluster but is contacting "+by.name)
			})
		})
		events := 0
		if err := by.running().events.Events(t.Context(), 0, false, func(e control.Event) error {
			if e.Code == "FOREIGN_CLUSTER" && strings.Contains(e.Text, at.addr.String()) {
				events++
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if logged := strings.Count(by.logged(), "the machine at "+at.addr.String()+" belongs to another cluster"); events != 1 || logged != 1 {
			t.Errorf("%s said it in %d events and %d lines, not once", by.name, events, logged)
		}
	}
	named(b, l) // it dials where its node was, and another cluster answers
	for _, x := range rest {
		named(x, b) // their heartbeats arrive at the machine of the other one
	}
	if now, at := l.running().raft.Leader(); now != l.running().self || at != term {
		t.Errorf("leader %s of term %d became %s of term %d", l.name, term, now, at)
	}
	eventually(t, patience, "the new cluster is one of its own", func() bool {
		s := b.running().replica.State()
		return len(s.Nodes) == 1 && s.Nodes[0].Up.Boot == b.boot && b.running().raft.IsLeader()
	})
}
