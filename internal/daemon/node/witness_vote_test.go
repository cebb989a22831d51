//go:build integration

package node

import (
	"os"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/vote"
)

// TestHeldVotesEndWithTheNode checks that a witness vote survives a restart of the daemon, but does not pass to
// a new node that is set up on the machine during the same boot.
func TestHeldVotesEndWithTheNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.bootstrap("prod")
	m, held := tc.machines[0], vote.Vote{Epoch: vote.NewEpoch(2, 1), Place: vote.PlaceInBMC("node1")}
	m.runningNode().Hold(core.Hold{Votes: []vote.Vote{held}})
	m.crash()
	m.start()
	if !m.runningNode().heldVotes.Has(held) {
		t.Fatal("the restarted daemon has lost its vote")
	}
	m.crash()
	for _, p := range []string{m.paths.ConfigPath, m.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	tc.bootstrap("prod")
	if m.runningNode().heldVotes.Has(held) {
		t.Error("the new node holds a vote that it has never claimed")
	}
}
