package secretfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLongSecret checks that a secret is either read whole or refused.
func TestLongSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for size, isValid := range map[int]bool{2000: true, 64 << 10: true, 64<<10 + 1: false} {
		want := strings.Repeat("x", size)
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadLine(path)
		if (err == nil) != isValid || isValid && got != want {
			t.Errorf("a file of %d bytes gives %d bytes and the error %v", size, len(got), err)
		}
	}
}
