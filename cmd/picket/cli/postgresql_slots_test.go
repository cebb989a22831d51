package cli

import (
	"bytes"
	"strings"
	"testing"
)

// TestSlotWarnings checks that a forecast names the slots of a database that it moves.
func TestSlotWarnings(t *testing.T) {
	_, sock := serveFakeDaemon(t, "slot at risk")
	for command, want := range map[string]bool{
		"simulate --lose node1": true, "group restart web": false,
	} {
		var out, errs bytes.Buffer
		exit := newRunner(strings.NewReader(""), &out, &errs, Hooks{}).run(t.Context(), append([]string{"--socket", sock}, strings.Fields(command)...))
		if exit != 0 || strings.Contains(errs.String(), "warning: a switchover loses feed") != want {
			t.Errorf("%s: exit %d, want a warning: %v\n%s", command, exit, want, &errs)
		}
	}
}
