package heartbeat

import (
	"go/build"
	"slices"
	"testing"
)

// TestImportsArePure checks that the package does not directly import anything that gives access to randomness
// or the operating system. Package reason is allowed because it contains only data.
func TestImportsArePure(t *testing.T) {
	pkg, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	allowed := []string{"cmp", "slices", "strconv", "time", "github.com/picket-ha/picket/consensus/ids", "github.com/picket-ha/picket/consensus/reason"}
	for _, i := range pkg.Imports {
		if !slices.Contains(allowed, i) {
			t.Errorf("the package imports %s, which is not allowed: time and randomness must be passed in", i)
		}
	}
}
