package machine

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

// FuzzFailedActions checks that a damaged file of failed actions does not end the daemon.
func FuzzFailedActions(f *testing.F) {
	f.Add([]byte(`[{"resource":"script:/a","action":"start","output":["failed"]},null]`))
	f.Add([]byte(`[{"resource":`))
	inspector := &Inspector{}
	inspector.opts.Kept = f.TempDir()
	f.Fuzz(func(t *testing.T, saved []byte) {
		if err := os.WriteFile(filepath.Join(inspector.opts.Kept, failedActionsFile), saved, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := newFailedActions(inspector).Run(ctx); err != nil {
			t.Error(err)
		}
	})
}
