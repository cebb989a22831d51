package headline

import "testing"

func TestClauseIncludesParentheses(t *testing.T) {
	const want = "group web was stopped (on_fail: stop)"
	if first, rest := CutFirstClause(want + ": exit 1"); first != want || rest != "exit 1" {
		t.Errorf("CutFirstClause returned %q and %q, want %q and the cause", first, rest, want)
	}
}
