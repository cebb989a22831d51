//go:build slow

package state

import "math"

// BranchHook returns the outcome that format branch n is to have, given its actual outcome. Only the sources that
// TestReleasedLogsNoticeFormatBranches rewrites call it.
var BranchHook = func(n int, outcome bool) bool { return outcome }

// RuleHook is like BranchHook for a rule that is used as a number. A rule that is forced to true belongs to every
// format, and one that is forced to false belongs to none.
func RuleHook(n int, r Rule) Rule {
	switch {
	case BranchHook(n, false):
		return 0
	case !BranchHook(n, true):
		return math.MaxInt32
	}
	return r
}
