//go:build integration

package node

import (
	"regexp"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestTokenCreateDuringBootstrap checks that a token can be created at the very moment when a new cluster gets
// its leader. The token must not precede the first node's own entries, which are allowed only in an empty log,
// and both tokens must be valid.
func TestTokenCreateDuringBootstrap(t *testing.T) {
	t.Parallel()
	for range 5 {
		tc := newTestCluster(t, 2)
		m := tc.machines[0]
		res, err := members.Init(timeoutContext(t, waitTimeout), m.initOptions("prod"))
		if err != nil {
			t.Fatal(err)
		}
		m.start()
		m.mustOperate(control.Operation{Kind: "token-create"})
		s := m.runningNode().replica.State()
		if x := s.Node(ids.Node(m.name)); x == nil || len(s.Tokens) != 2 {
			t.Fatalf("after the first operation: first node is in the Raft log: %t, tokens: %d; want true and 2", x != nil, len(s.Tokens))
		}
		if _, err := members.Join(timeoutContext(t, waitTimeout), tc.machines[1].joinOptions(m, regexp.MustCompile(`picket1\.\S+`).FindString(res.JoinCommand))); err != nil {
			t.Fatalf("join with the token that init printed: %v", err)
		}
	}
}
