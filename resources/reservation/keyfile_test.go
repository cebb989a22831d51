package reservation

import (
	"os"
	"path/filepath"
	"testing"
)

// FuzzKeyFile checks that keys can be added to a key file with any contents, and that the file stays bounded.
func FuzzKeyFile(f *testing.F) {
	f.Add([]byte(`[1,2,3]`))
	f.Add([]byte(`[1,2,`))
	f.Add([]byte(`{"a":1}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, text []byte) {
		n := KeyFile(filepath.Join(t.TempDir(), "keys.json"))
		if err := os.WriteFile(string(n), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := n.add(7); err != nil || !n.has(7) {
			t.Errorf("the key was not recorded: %v", err)
		}
		if err := n.add(8); err != nil || !n.has(8) {
			t.Errorf("the second key was not recorded: %v", err)
		}
		if keys, err := n.read(); err != nil || len(keys) > maxSavedKeys {
			t.Errorf("the key file holds %d keys (error: %v), want at most maxSavedKeys", len(keys), err)
		}
	})
}
