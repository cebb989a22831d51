package cli

import (
	"strings"
	"testing"
)

// TestWrapLeavesCommandsWhole: what somebody has to copy stands on one line, where one can hold it.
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

// TestClipRows: on a small screen the first lines stay, and the last one says how many are missing.
func TestClipRows(t *testing.T) {
	for rows, want := range map[int]string{0: "a\nb\nc\nd\n", 6: "a\nb\nc\nd\n", 5: "a\nb\n2 more lines (run picket status to see them)"} {
		if got := colorize(clipRows("a\nb\nc\nd\n", rows), nil); got != want {
			t.Errorf("%d rows: %q, want %q", rows, got, want)
		}
	}
}
