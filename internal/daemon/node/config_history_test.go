//go:build integration

package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// testConfigHistory checks that every node keeps the applied configurations, that a rollback works like any
// other apply and is refused on a revision conflict, and that the history survives a restart and a change of
// leader.
func testConfigHistory(t *testing.T, tc *testCluster) {
	f := tc.follower()
	first := tc.waitForSameState()
	rev, text := first.Revision, first.Config.Source
	tc.apply(tc.clusterFile("prod", "web") + "# without db\n")
	// The nodes of this test share one interface, so an address that is still being released seems to be on all of them.
	eventually(t, waitTimeout, "db is released", func() bool {
		s := f.runningNode().replica.State()
		return s.Config.Group("db") == nil && (s.Group("db") == nil || s.Group("db").Epoch == 0)
	})
	second := tc.waitForSameState()
	back, err := f.operate(control.Operation{Kind: "config-rollback", Target: rev, Revision: second.Revision, DryRun: true})
	if err != nil || back.Index != 0 || len(back.Changes) == 0 || !strings.Contains(back.Changes[0], "group db is new") || tc.waitForSameState().Revision != second.Revision {
		t.Fatalf("dry run: %+v, %v", back, err)
	}
	_, err = f.operate(control.Operation{Kind: "config-rollback", Target: rev, Revision: rev})
	requireExitCode(t, err, control.ExitRefused, fmt.Sprintf("the configuration is at revision %d", second.Revision))
	_, err = f.operate(control.Operation{Kind: "config-rollback", Target: 1})
	requireExitCode(t, err, control.ExitRefused, "revision 1 is not known")

	back = f.mustOperate(control.Operation{Kind: "config-rollback", Target: rev, Revision: second.Revision})
	third := tc.waitForSameState()
	if third.Revision != back.Revision || third.Revision <= second.Revision || third.Config.Source != text {
		t.Fatalf("rolled back to revision %d (answer %+v): %q", third.Revision, back, third.Config.Source)
	}
	tc.waitForGroup("db")
	for _, m := range []*testMachine{tc.waitForLeader(), f} {
		list, err := m.runningNode().status.ConfigHistory(context.Background())
		if err != nil || len(list) < 3 {
			t.Fatalf("%s remembers %v, %v", m.name, list, err)
		}
		last := list[len(list)-1]
		if !last.InForce || last.Revision != third.Revision || last.Applied.IsZero() || last.Bytes != len(text) ||
			!strings.Contains(last.By, fmt.Sprintf("back to revision %d", rev)) || len(last.Summary) != 1 || last.Summary[0] != "group db is new" {
			t.Errorf("%s: wrong latest history entry: %+v", m.name, last)
		}
		if got, err := m.runningNode().status.Config(context.Background(), second.Revision); err != nil || !strings.HasSuffix(got.Source, "# without db\n") {
			t.Errorf("%s: revision %d: %+v, %v", m.name, second.Revision, got, err)
		}
	}
	// The history survives a restart and a change of leader.
	f.crash()
	f.start()
	tc.waitForVoters(3)
	if err := tc.waitForLeader().runningNode().raftLog().StepDown(timeoutContext(t, waitTimeout), ""); err != nil {
		t.Log("the leader did not step down: ", err)
	}
	tc.waitForVoters(3)
	eventually(t, waitTimeout, "whoever leads now remembers", func() bool { // The leader may be the restarted node.
		list, err := tc.waitForLeader().runningNode().status.ConfigHistory(context.Background())
		return err == nil && len(list) >= 3 && list[len(list)-1].Revision == third.Revision
	})
	eventually(t, waitTimeout, "the restarted node remembers", func() bool {
		got, err := f.runningNode().status.Config(context.Background(), second.Revision)
		return err == nil && strings.HasSuffix(got.Source, "# without db\n")
	})
}
