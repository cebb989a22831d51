package names

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// FuzzOpen checks that Open returns a usable cache whatever the file contains.
func FuzzOpen(f *testing.F) {
	f.Add([]byte(`{"bmc1.example.net":"10.0.0.1"}`))
	f.Add([]byte(`{"bmc1.example.net":"10.0.0`))
	f.Add([]byte(`null`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, text []byte) {
		file := filepath.Join(t.TempDir(), "devices.json")
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if b := Open(file, slog.New(slog.DiscardHandler)); b.addrs == nil {
			t.Error("Open returned a cache with a nil address map")
		}
	})
}
