package release_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestVersionIsLinked checks that the variable that the Makefile sets with -X exists. The linker silently
// ignores a missing variable, which would leave the binary without a version.
func TestVersionIsLinked(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`-X github\.com/picket-ha/picket/(\S+)\.(\w+)=`).FindStringSubmatch(string(makefile))
	if m == nil {
		t.Fatal("the Makefile does not set the version with -X")
	}
	files, _ := filepath.Glob("../../" + m[1] + "/*.go")
	for _, f := range files {
		src, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if regexp.MustCompile(`(?m)^(var |\t)` + m[2] + `( string)? += `).Match(src) {
			return
		}
	}
	t.Errorf("the Makefile links %s into %s, which has no such variable: name the package that has it in LDFLAGS", m[2], m[1])
}
