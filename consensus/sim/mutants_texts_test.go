package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestMutantTexts demands that every mutant's text stands in the source once: without it a mutant would be found out
// of step only where mutants are run.
func TestMutantTexts(t *testing.T) {
	for _, m := range allMutants {
		for _, c := range m.edits {
			b, err := os.ReadFile(filepath.Join("..", c.file))
			if err != nil {
				t.Fatal(err)
			}
			if n := strings.Count(string(b), c.old); n != 1 {
				t.Errorf("mutant %q: %s holds %q %d times, not once", m.name, c.file, c.old, n)
			}
		}
	}
}
