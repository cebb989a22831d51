package sim

import (
	"flag"
	"runtime/debug"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1600) // A world allocates much but retains little.
	m.Run()
}

// byTier returns the number of cases for the selected tier of tests.
func byTier(normal, slow int) int {
	if tier.Slow {
		return slow
	}
	return normal
}

// isFlagSet reports whether the flag was given on the command line.
func isFlagSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}
