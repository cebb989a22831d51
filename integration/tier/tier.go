// Package tier lets a test do more work in the slow tier, which is selected with the build tag "slow".
//
// A test that belongs to the slow tier as a whole goes into a file with that build tag. This package is for a test that
// runs in every tier but has additional cases, seeds or iterations in the slow one. CONTRIBUTING.md describes the tiers.
//
// The tag "soak", which only make soak sets, adds repetition and limits on the real clock. They need an idle machine.
package tier

import "testing"

// SkipUnlessSlow skips the calling test or subtest unless the slow tier is selected. The reason says what makes it slow.
func SkipUnlessSlow(t testing.TB, reason string) {
	t.Helper()
	if !Slow {
		t.Skipf("runs only with -tags slow: %s", reason)
	}
}

// Rounds returns how often a test repeats its faults: usual times, or soak times in make soak.
func Rounds(usual, soak int) int {
	if Soak {
		return soak
	}
	return usual
}
