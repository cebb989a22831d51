//go:build integration

package meter

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestIsSyncing checks that isSyncing detects a process that is syncing a file, and not one that is merely
// running.
func TestIsSyncing(t *testing.T) {
	if _, err := os.ReadFile("/proc/self/syscall"); err != nil {
		t.Skipf("this kernel does not report the current system call of a process: %v", err)
	}
	if isSyncing("/proc/self") {
		t.Error("isSyncing = true before the test synced anything, want false")
	}
	dir := t.TempDir()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	if fs.Type == unix.TMPFS_MAGIC {
		t.Skip(dir + " is in memory: a sync waits for nothing there")
	}
	f, err := os.Create(filepath.Join(dir, "rows"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for b := make([]byte, 1<<20); ; {
			select {
			case <-stop:
				return
			default:
				_, _ = f.WriteAt(b, 0)
				_ = f.Sync()
			}
		}
	}()
	seen := false
	for end := time.Now().Add(time.Minute); !seen && time.Now().Before(end); {
		seen = isSyncing("/proc/self")
	}
	close(stop)
	if <-ended; !seen {
		t.Error("isSyncing never detected the repeated syncs of a file")
	}
}
