package events

import (
	"math/rand/v2"
	"regexp"
	"testing"
)

// TestNumbersAreRemovedAsByOlderVersions checks that nodes of different versions give an event the same cause.
func TestNumbersAreRemovedAsByOlderVersions(t *testing.T) {
	pattern, alphabet, rng := regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`), []rune("09azAZ_µé.: /-"), rand.New(rand.NewPCG(1, 1))
	for range 20000 {
		var text string
		for range rng.IntN(10) {
			text += string(alphabet[rng.IntN(len(alphabet))])
		}
		if got, want := string(appendWithoutNumbers(nil, text)), pattern.ReplaceAllString(text, ""); got != want {
			t.Fatalf("%q became %q, want %q", text, got, want)
		}
	}
}
