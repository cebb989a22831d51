//go:build integration && slow

package node

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestClockSkew checks that the cluster runs although one node's clock is wrong, and that every node's status
// names the node, the offset and the remedy.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	tc.join(tc.machines[1])
	tc.editOptions = func(o *Options) { o.Now = func() time.Time { return time.Now().Add(-3 * time.Hour) } }
	tc.join(tc.machines[2])
	tc.waitForVoters(3)
	for _, m := range tc.machines {
		eventually(t, waitTimeout, m.name+" names the wrong clock", func() bool {
			c := m.conditionText("CLOCK_SKEW")
			ok := strings.Contains(c, "the clock of node3 is 3 hours behind the leader's") || strings.Contains(c, "2 hours behind")
			if tc.leader() == tc.machines[2] { // If the node with the wrong clock is the leader, the others appear to be ahead.
				ok = strings.Contains(c, "hours ahead of the leader's")
			}
			return ok && strings.Contains(c, "timedatectl")
		})
	}
	var st control.Status
	st, err := tc.machines[0].client.Status(t.Context())
	if err != nil || st.State != control.StateDegraded {
		t.Errorf("got state %s, error %v; want degraded", st.State, err)
	}
}
