//go:build integration

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestStartFailureIsReported checks that when two daemons cannot start, the reason is shown both by the third
// node, which has no leader as a result, and on their own machines.
func TestStartFailureIsReported(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	m, others := tc.machines[0], tc.machines[1:]
	for _, o := range others {
		o.crash()
		if err := os.Truncate(filepath.Join(o.paths.StateDir, members.RaftDir, "raft.db"), 100); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, waitTimeout, "status says why there is no leader", func() bool {
		for _, o := range others {
			if o.tryStart() == nil {
				t.Fatal("the node started with a damaged Raft store")
			}
		}
		s, err := m.client.Status(t.Context())
		return err == nil && len(s.Conditions) > 0 && strings.Contains(s.Conditions[0].Text, "picket fails to start on node") &&
			strings.Contains(s.Conditions[0].Text, "the Raft store is damaged") && !strings.Contains(s.Conditions[0].Action, "systemctl start picket")
	})
	if _, err := others[0].client.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "the daemon cannot start on this node") ||
		!strings.Contains(err.Error(), "the Raft store is damaged") {
		t.Errorf("Status on the failed node: got error %v, want one that reports the damaged Raft store", err)
	}
}
