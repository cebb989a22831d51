package vote

import "testing"

// TestIsHeldBy checks that a claim counts only while its offer exists, for the node that wrote it, and only if that
// node's log still contains the entry in the claim.
func TestIsHeldBy(t *testing.T) {
	claim := Claim{By: "n1", Entry: 7}
	for name, c := range map[string]struct {
		stored    StoredState
		lastIndex uint64
		want      bool
	}{
		"offered and claimed":     {StoredState{Offered: true, Claim: claim}, 7, true},
		"the offer was lost":      {StoredState{Claim: claim}, 7, false},
		"the log was rolled back": {StoredState{Offered: true, Claim: claim}, 6, false},
		"claimed by the peer":     {StoredState{Offered: true, Claim: Claim{By: "n2", Entry: 7}}, 7, false},
		"unclaimed":               {StoredState{Offered: true}, 7, false},
	} {
		if got := c.stored.IsHeldBy("n1", c.lastIndex); got != c.want {
			t.Errorf("%s: IsHeldBy = %t, want %t", name, got, c.want)
		}
	}
}
