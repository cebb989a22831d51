package cli

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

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
