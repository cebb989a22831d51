package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/vote"
)

// TestHoldCoversOnlyItsOwnVotes checks that holding one witness vote does not imply holding the vote that replaces
// it, which the other node may claim.
func TestHoldCoversOnlyItsOwnVotes(t *testing.T) {
	h := Hold{Votes: []vote.Vote{{Epoch: 5}}}
	for epoch, want := range map[vote.Epoch]bool{0: false, 4: false, 5: true, 6: false} {
		if got := h.Has(vote.Vote{Epoch: epoch}); got != want {
			t.Errorf("Has(vote of epoch %d) = %t, want %t", epoch, got, want)
		}
	}
}
