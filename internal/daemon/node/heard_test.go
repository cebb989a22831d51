//go:build integration

package node

import (
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestHeardEverRPC checks that a node can ask a peer whether the peer has received heartbeats from a third node
// since it started.
func TestHeardEverRPC(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.waitForVoters(3)
	n, other := tc.machines[0].runningNode(), tc.machines[1]
	for name, want := range map[string]string{tc.machines[2].name: "yes", "nobody": "no"} {
		eventually(t, waitTimeout, name+": "+want, func() bool {
			got, err := n.caller.CallIdempotent(timeoutContext(t, waitTimeout), ids.Node(other.name), "heard-ever", []byte(name))
			return err == nil && string(got) == want
		})
	}
}
