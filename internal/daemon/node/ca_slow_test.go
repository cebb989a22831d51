//go:build integration && slow

package node

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestCARotationWithUnusablePKIDir checks that a node that cannot store the new CA is reported and catches up
// once the problem is fixed, and that nothing changes if most nodes cannot store it.
func TestCARotationWithUnusablePKIDir(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	mode := func(perm fs.FileMode, boxes ...*testMachine) {
		for _, m := range boxes {
			if err := os.Chmod(m.runningNode().pkiDir(), perm); err != nil {
				t.Fatal(err)
			}
		}
	}
	stuck := tc.followerOtherThan(nil)
	second := tc.followerOtherThan(stuck)
	mode(0o750, stuck, second)
	_, err := tc.waitForLeader().operate(control.Operation{Kind: "ca-rotate"})
	if s := stuck.runningNode().replica.State(); err == nil || !strings.Contains(err.Error(), "only 1 of 3 nodes") ||
		!strings.Contains(err.Error(), "chmod 700") || s.CA.Generation != 0 {
		t.Fatalf("ca-rotate while two nodes cannot store the new CA: got error %v, want a refusal and no rotation", err)
	}
	mode(0o700, second)
	if a := tc.waitForLeader().mustOperate(control.Operation{Kind: "ca-rotate"}); !strings.Contains(a.Text, "not yet installed on "+stuck.name) {
		t.Errorf("the ca-rotate response does not name the node that lacks the new CA: %s", a.Text)
	}
	eventually(t, waitTimeout, "status names it", func() bool {
		c := second.conditionText("CA_NOT_TAKEN")
		return strings.Contains(c, stuck.name) && strings.Contains(c, "chmod 700")
	})
	mode(0o700, stuck)
	tc.waitForCAGeneration(1, tc.machines...)
	tc.waitForOnlyKey(2, tc.machines...)
	eventually(t, waitTimeout, "the trouble is over", func() bool { return second.conditionText("CA_NOT_TAKEN") == "" })
}
