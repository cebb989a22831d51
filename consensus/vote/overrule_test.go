package vote

import "testing"

func TestOverruleTerm(t *testing.T) {
	for term := uint64(0); term < 6*termsPerRange; term += termsPerRange/4 - 1 {
		first, second := OverruleTerm(term, true), OverruleTerm(term, false)
		if min(first, second) < term+termsPerRange {
			t.Errorf("from term %d, the nodes go to %d and %d, which the other one may have used", term, first, second)
		}
		if first/termsPerRange%2 != 1 || second/termsPerRange%2 != 0 {
			t.Errorf("from term %d, the nodes go to %d and %d, which are not in their own ranges", term, first, second)
		}
	}
}
