package process

import (
	"os"
	"path/filepath"
	"testing"
)

// TestReadScript checks that a file that is too large to be a script is rejected, however large it is.
func TestReadScript(t *testing.T) {
	path := filepath.Join(t.TempDir(), "script")
	for _, c := range []struct {
		size int64
		ok   bool
	}{{10, true}, {maxScriptSize, true}, {maxScriptSize + 1, false}, {1 << 40, false}} {
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, c.size); err != nil { // The file is sparse and uses no disk space.
			t.Fatal(err)
		}
		if b, err := ReadScript(path); (err == nil) != c.ok || c.ok && int64(len(b)) != c.size {
			t.Errorf("ReadScript of a file of %d bytes returned %d bytes and error %v", c.size, len(b), err)
		}
	}
}
