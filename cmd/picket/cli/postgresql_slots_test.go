package cli

import (
	"bytes"
	"strings"
	"testing"
)

// TestSlotWarnings checks that exactly the commands that move a database name its slots.
func TestSlotWarnings(t *testing.T) {
	_, sock := serveFakeDaemon(t, "slot at risk")
	for command, want := range map[string]bool{
		"group move web": true, "switchover web --to node2": true, "group ban web --node node1": true,
		"node standby node1": true, "node drain": true, "node drain node1": true, "simulate --lose node1": true,
		"group move web --to node1": false, "group ban web --node node2": false, "group restart web": false,
		"node standby node2": false, "node drain node2": false,
	} {
		var out, errs bytes.Buffer
		exit := newRunner(strings.NewReader(""), &out, &errs, Hooks{}).run(t.Context(), append([]string{"--socket", sock}, strings.Fields(command)...))
		if exit != 0 || strings.Contains(errs.String(), "warning: a switchover loses feed") != want {
			t.Errorf("%s: exit %d, want a warning: %v\n%s", command, exit, want, &errs)
		}
	}
}
