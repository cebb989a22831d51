package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDamagedStateFiles checks that a truncated or corrupt state file produces an error with its path and the
// remedy.
func TestDamagedStateFiles(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"peers.json", "timing.json", peerProgressFile} {
		for _, text := range []string{"", "{\"a\":", "\x00\x00\x00\x00"} {
			path := filepath.Join(dir, file)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			var v any
			err := readStateFile(dir, file, &v)
			if err == nil || !strings.Contains(err.Error(), path) ||
				!strings.Contains(err.Error(), "remove the file and start picket again") {
				t.Errorf("%s with %q: %v", file, text, err)
			}
		}
	}
}
