package cli

import (
	"strings"
	"testing"
)

// TestWrapLeavesCommandsWhole checks that a command that the user may need to copy stays on one line if it
// fits.
func TestWrapLeavesCommandsWhole(t *testing.T) {
	for text, want := range map[string]string{
		"if you are sure that it is off: picket fence confirm node1": "if you are sure that it is off:|picket fence confirm node1",
		"start it, then: picket group start web; or wait":            "start it, then:|picket group start web; or wait",
		"picket does not run there, though its machine does":         "picket does not run there,|though its machine does",
	} {
		if got := strings.Join(wrap(text, 32), "|"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestClipRows checks that a small screen keeps the first lines, and that the last line gives the number of
// omitted lines.
func TestClipRows(t *testing.T) {
	for rows, want := range map[int]string{0: "a\nb\nc\nd\n", 6: "a\nb\nc\nd\n", 5: "a\nb\n2 more lines (run picket status to see them)"} {
		if got := colorize(clipRows("a\nb\nc\nd\n", rows), nil); got != want {
			t.Errorf("%d rows: %q, want %q", rows, got, want)
		}
	}
}
