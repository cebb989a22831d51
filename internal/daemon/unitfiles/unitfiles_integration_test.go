//go:build integration

package unitfiles

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/picket-ha/picket/packaging"
)

// TestCopiesWithoutASeal checks that every version of picket.service in the Git history that init wrote without
// a seal is recognized as unedited, and that edits to it are detected.
func TestCopiesWithoutASeal(t *testing.T) {
	const last = "dacc36f0"
	commits, err := exec.Command("git", "log", "--format=%h", last, "--", ":/packaging/picket.service").Output()
	if err != nil {
		t.Skipf("needs git and the history up to %s: %v", last, err)
	}
	if n := len(strings.Fields(string(commits))); n != len(legacyDigests) {
		t.Errorf("the unit file has %d versions in git but %d legacy digests", n, len(legacyDigests))
	}
	for commit := range strings.FieldsSeq(string(commits)) {
		unit, err := exec.Command("git", "show", commit+":packaging/picket.service").Output()
		if err != nil {
			t.Fatal(err)
		}
		for _, program := range []string{"/usr/bin/picket", "/usr/local/bin/picket", "/picket", "/srv/usr/bin/picket"} {
			text := strings.ReplaceAll(string(unit), packaging.Program, program)
			if !isUnedited(text) {
				t.Errorf("%s, %s: the unedited unit file is detected as edited", commit, program)
			}
			edits := []string{text + "# mine\n", strings.Replace(text, " daemon\n", " daemon --socket /run/s\n", 1)}
			if strings.Contains(text, "\nExecReload="+program) {
				edits = append(edits, strings.Replace(text, "ExecStart="+program, "ExecStart=/opt/wrapper", 1))
			}
			for i, edited := range edits {
				if isUnedited(edited) {
					t.Errorf("%s, %s: edit %d is not detected and would be overwritten", commit, program, i)
				}
			}
		}
	}
}
