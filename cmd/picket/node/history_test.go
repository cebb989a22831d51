//go:build integration

package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// configHistory: files that were applied are remembered by every node, can be gone back to like any apply,
// and are refused by a conflict; a restart of all and another leader change nothing of it.
func configHistory(t *testing.T, y *yard) {
	f := y.follower()
	first := y.agree()
	rev, text := first.Revision, first.Config.Source
	y.apply(y.file("prod", "web") + "# without db\n")
	second := y.agree()
	back, err := f.operate(control.Operation{Kind: "config-rollback", Target: rev, Revision: second.Revision, DryRun: true})
	if err != nil || back.Index != 0 || len(back.Changes) == 0 || !strings.Contains(back.Changes[0], "group db is new") || y.agree().Revision != second.Revision {
		t.Fatalf("dry run: %+v, %v", back, err)
	}
	_, err = f.operate(control.Operation{Kind: "config-rollback", Target: rev, Revision: rev})
	exit(t, err, control.ExitRefused, fmt.Sprintf("the configuration is at revision %d", second.Revision))
	_, err = f.operate(control.Operation{Kind: "config-rollback", Target: 1})
	exit(t, err, control.ExitRefused, "revision 1 is not known")

	back = f.must(control.Operation{Kind: "config-rollback", Target: rev, Revision: second.Revision})
	third := y.agree()
	if third.Revision != back.Revision || third.Revision <= second.Revision || third.Config.Source != text {
		t.Fatalf("rolled back to revision %d (answer %+v): %q", third.Revision, back, third.Config.Source)
	}
	y.runs("db")
	for _, b := range []*box{y.leading(), f} {
		list, err := b.running().status.ConfigHistory(context.Background())
		if err != nil || len(list) < 3 {
			t.Fatalf("%s remembers %v, %v", b.name, list, err)
		}
		last := list[len(list)-1]
		if !last.InForce || last.Revision != third.Revision || last.Applied.IsZero() || last.Bytes != len(text) ||
			!strings.Contains(last.By, fmt.Sprintf("back to revision %d", rev)) || len(last.Summary) != 1 || last.Summary[0] != "group db is new" {
			t.Errorf("%s: the newest is %+v", b.name, last)
		}
		if got, err := b.running().status.Config(context.Background(), second.Revision); err != nil || !strings.HasSuffix(got.Source, "# without db\n") {
			t.Errorf("%s: revision %d: %+v, %v", b.name, second.Revision, got, err)
		}
	}
	// A restart and another leader change nothing of it.
	f.crash()
	f.start()
	y.settled(3)
	if err := y.leading().running().raftLog().StepDown(within(t, patience), ""); err != nil {
		t.Log("the leadership stays: ", err)
	}
	y.settled(3)
	eventually(t, patience, "whoever leads now remembers", func() bool { // it may be the restarted node
		list, err := y.leading().running().status.ConfigHistory(context.Background())
		return err == nil && len(list) >= 3 && list[len(list)-1].Revision == third.Revision
	})
	eventually(t, patience, "the restarted node remembers", func() bool {
		got, err := f.running().status.Config(context.Background(), second.Revision)
		return err == nil && strings.HasSuffix(got.Source, "# without db\n")
	})
}
