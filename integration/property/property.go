// Package property runs property tests with pgregory.net/rapid and a fixed seed, so that every run draws the same cases.
// The flag -rapid.seed selects another seed, and -rapid.seed=0 selects a random one.
package property

import (
	"flag"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

var seed = seedFlag()

// seedFlag gives -rapid.seed a fixed default and returns it. The command line is parsed later and overrides the default.
func seedFlag() flag.Value {
	value := flag.Lookup("rapid.seed").Value
	if value.String() == "0" { // otherwise the environment has set it
		_ = value.Set("1")
	}
	return value
}

func setSeed(n uint64) {
	_ = seed.Set(strconv.FormatUint(n, 10)) // every uint64 is a valid seed
}

// Check is rapid.Check with the fixed seed.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	rapid.Check(t, property)
}

// CheckRound is Check for a test that checks one property repeatedly. With a fixed seed every call of Check draws the
// same cases, so each round gets a seed of its own. It must not be used in a parallel test.
func CheckRound(t *testing.T, round int, property func(*rapid.T)) {
	t.Helper()
	if base := seed.(flag.Getter).Get().(uint64); base != 0 {
		setSeed(base + uint64(round)<<32)
		defer setSeed(base)
	}
	rapid.Check(t, property)
}
