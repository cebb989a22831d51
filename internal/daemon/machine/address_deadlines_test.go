package machine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// TestAwaitAdoption checks that only a filter from this boot holds up a start, and that the error names the cause.
func TestAwaitAdoption(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "address-filter"), []byte("boot-1"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		if err := NewAddressDeadlines(dir, "boot-2", nil, nil).awaitAdoption(t.Context()); err != nil {
			t.Errorf("after a reboot: %v", err)
		}
		d := NewAddressDeadlines(dir, "boot-1", nil, nil)
		d.openErr = os.ErrPermission
		if err := d.awaitAdoption(t.Context()); !errors.Is(err, os.ErrPermission) {
			t.Errorf("got %v, want the reason why the filter cannot be opened", err)
		}
	})
}
