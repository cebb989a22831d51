package operate

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestEvictedTokenWarnings checks that there is a warning if a new token evicts a valid one, but not if it
// evicts an expired or used one.
func TestEvictedTokenWarnings(t *testing.T) {
	now := time.Now()
	s := state.State{Format: state.Format}
	for i := range state.MaxTokens - 1 {
		s.Tokens = append(s.Tokens,
			state.Token{Hash: fmt.Sprint(i), Expires: now.Add(time.Hour).UnixMilli(), By: "root(uid 0)"})
	}
	if w := evictedTokenWarnings(s, now); w != nil {
		t.Errorf("got eviction warnings %q below the token limit, want none", w)
	}
	s.Tokens = append(s.Tokens, state.Token{Hash: "last"})
	if w := evictedTokenWarnings(s, now); len(w) != 1 ||
		!strings.Contains(w[0], "created by root(uid 0)") {
		t.Errorf("%q", w)
	}
	if w := evictedTokenWarnings(s, now.Add(2*time.Hour)); w != nil {
		t.Errorf("expired: %q", w)
	}
	s.Tokens[0].Used = 7
	if w := evictedTokenWarnings(s, now); w != nil {
		t.Errorf("used: %q", w)
	}
}
