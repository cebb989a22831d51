package vote

import "testing"

func TestOverruleTerm(t *testing.T) {
	for term := uint64(0); term < 6*termsPerRange; term += termsPerRange/4 - 1 {
		first, second := MinOverruleTerm(term, true), MinOverruleTerm(term, false)
		if min(first, second) < term+termsPerRange {
			t.Errorf("MinOverruleTerm(%d) = %d and %d for the two nodes, want terms that the other node cannot have used", term, first, second)
		}
		if first/termsPerRange%2 != 1 || second/termsPerRange%2 != 0 {
			t.Errorf("MinOverruleTerm(%d) = %d and %d for the two nodes, want each term in that node's own range", term, first, second)
		}
	}
}
