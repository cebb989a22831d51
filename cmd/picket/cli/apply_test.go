package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestApplyOutdatedFile checks that applying a file from before a group was added prints a warning first. A
// user at a terminal must confirm, whereas a script continues.
func TestApplyOutdatedFile(t *testing.T) {
	b, sock := serveFakeDaemon(t, control.StateOK)
	file := filepath.Join(t.TempDir(), "mine.yaml")
	if err := os.WriteFile(file, []byte(cannedConfigs()[0].Source), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, typed string
		person      bool
		code        int
		applied     bool
	}{
		{"", "", false, 0, true},
		{"", "yes\n", true, 0, true},
		{"", "\n", true, 4, false},
		{"--force", "", true, 0, true},
	} {
		b.lastOp.Store(&control.Operation{})
		var out, stderr bytes.Buffer
		r := newRunner(strings.NewReader(c.typed), &out, &stderr, testHooks())
		r.stdinIsTerminal = func() bool { return c.person }
		code := r.run(t.Context(), strings.Fields("--socket "+sock+" apply "+file+" "+c.args))
		if applied := b.lastOp.Load().Kind == "apply"; code != c.code || applied != c.applied {
			t.Errorf("%+v: exit %d, applied %v: %s", c, code, applied, stderr.String())
		}
		for _, w := range []string{"does not contain group web", "by root(uid 0) (revision 6)", "picket config rollback 7"} {
			if !strings.Contains(stderr.String(), w) {
				t.Errorf("%+v: %q is missing from %q", c, w, stderr.String())
			}
		}
	}
}
