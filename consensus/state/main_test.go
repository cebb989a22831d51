package state_test

import (
	"flag"
	"runtime/debug"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/tier"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // The tests keep little memory and allocate much.
	// The property tests use a fixed seed unless one is given. The flag -rapid.seed=0 selects a random seed.
	if seed := flag.Lookup("rapid.seed").Value; seed.String() == "0" {
		_ = seed.Set("1")
	}
	if checks := flag.Lookup("rapid.checks").Value; !tier.Slow && checks.String() == "100" {
		_ = checks.Set("20") // The command line is parsed later and overrides this.
	}
	m.Run()
}

// checkRound is rapid.Check for a test that checks one property repeatedly. With a fixed seed every call of rapid.Check
// draws the same cases, so each round gets a seed of its own. It must not be used in a parallel test.
func checkRound(t *testing.T, round int, property func(*rapid.T)) {
	t.Helper()
	seed := flag.Lookup("rapid.seed").Value
	if base := seed.(flag.Getter).Get().(uint64); base != 0 {
		_ = seed.Set(strconv.FormatUint(base+uint64(round)<<32, 10))
		defer func() { _ = seed.Set(strconv.FormatUint(base, 10)) }()
	}
	rapid.Check(t, property)
}
