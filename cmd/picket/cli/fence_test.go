package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestFencePromptsOnlyAtTerminal checks that "picket node fence" warns a user at a terminal of the consequences and
// requires the node's name, but does not prompt a script.
func TestFencePromptsOnlyAtTerminal(t *testing.T) {
	b, sock := serveFakeDaemon(t, control.StateOK)
	const costs = "node1 will be powered off immediately."
	for _, c := range []struct {
		name, args, typed string
		person            bool
		exit              int
		says              string
	}{
		{"a script", "node1 --reason drill", "", false, 0, ""},
		{"a script that names it", "node1 --confirm node1", "", false, 0, ""},
		{"a script that names another one", "node1 --confirm node2", "", false, 4, "'node2' does not match the node name 'node1'"},
		{"a person who is sure", "node1 --reason hangs", "node1\n", true, 0, costs},
		{"a person who pasted a line", "node1 --reason drill", "\n", true, 4, costs},
		{"a person who means another node", "node1", "node2\n", true, 4, "'node2' does not match the node name 'node1'"},
		{"nobody answers", "node1", "", true, 4, "canceled:"},
		{"a person who has named it", "node1 --confirm node1", "", true, 0, ""},
		{"a node that nobody knows", "node9", "", true, 0, ""}, // A real cluster would refuse the operation.
	} {
		t.Run(c.name, func(t *testing.T) {
			var out, errs bytes.Buffer
			r := newRunner(strings.NewReader(c.typed), &out, &errs, Hooks{})
			r.stdinIsTerminal = func() bool { return c.person }
			b.lastOp.Store(nil)
			exit := r.run(context.Background(), append([]string{"--socket", sock, "node", "fence"}, strings.Fields(c.args)...))
			if exit != c.exit || !strings.Contains(errs.String(), c.says) || c.says == "" && errs.Len() > 0 {
				t.Errorf("got exit code %d, stderr %q", exit, &errs)
			}
			if op := b.lastOp.Load(); (op != nil) != (c.exit == 0) || op != nil && (op.Kind != "fence" || op.Typed) {
				t.Errorf("sent: %+v", op)
			}
		})
	}
}
