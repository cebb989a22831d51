package postgresql

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestFileProgress checks that a new file and a file that is overwritten in place each count as progress once.
func TestFileProgress(t *testing.T) {
	dir := t.TempDir()
	file, hasProgressed := filepath.Join(dir, "16384"), fileProgress("", dir)
	hasProgressed()
	for i, change := range []func() error{
		func() error { return os.WriteFile(file, []byte("page"), 0o600) },
		func() error { return os.Chtimes(file, time.Time{}, time.Unix(1, 0)) },
	} {
		if err := change(); err != nil || !hasProgressed() || hasProgressed() {
			t.Errorf("change %d was not seen exactly once: %v", i, err)
		}
	}
}
