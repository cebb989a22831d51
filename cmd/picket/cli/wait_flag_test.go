package cli

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

func TestRequireRecordedRestarts(t *testing.T) {
	for format, want := range map[int]int{1: control.ExitRefused, 7: control.ExitRefused, 8: control.ExitOK} {
		s := control.Status{Upgrade: &control.Upgrade{BackTo: (&state.State{Format: format}).OldestCompatibleVersion()}}
		if got := control.ExitCode(requireRecordedRestarts(s, nil)); got != want {
			t.Errorf("format %d: got exit code %d, want %d", format, got, want)
		}
	}
}

func TestCommandEffects(t *testing.T) {
	page, err := os.ReadFile("../../../docs/how-to/scripting.md")
	if err != nil {
		t.Fatal(err)
	}
	root := newRunner(strings.NewReader(""), io.Discard, io.Discard, testHooks()).rootCommand()
	for path := range commandEffects {
		c, _, err := root.Find(strings.Fields(path)[1:])
		if err != nil || c.CommandPath() != path || c.Flags().Lookup("wait") == nil || !slices.Contains(changingCommands, path) {
			t.Errorf("%s is not a changing command with the flag --wait (%v)", path, err)
		}
		if !strings.Contains(string(page), "`"+strings.TrimPrefix(path, "picket ")+"`") {
			t.Errorf("docs/how-to/scripting.md does not list %s", path)
		}
	}
}
