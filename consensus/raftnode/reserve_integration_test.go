//go:build integration

package raftnode

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

// TestReserve checks that, on a full disk, the log continues in its reserved space for many more entries than a
// node needs to release all of its resource groups.
func TestReserve(t *testing.T) {
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	sizes := map[string]int64{"tmpfs": 24 << 20, "ext4": 64 << 20}
	if tier.Slow {
		sizes["btrfs"] = 128 << 20 // Syncing a full btrfs is slow.
	}
	for kind, size := range sizes {
		t.Run(kind, func(t *testing.T) {
			base := filepath.Join(t.TempDir(), "lib")
			mountDisk(t, base, kind, size)
			inBubble(t, func(t *testing.T) { testReserve(t, base) })
		})
	}
}

// mountDisk creates a file system of the given kind and size, and mounts it on dir.
func mountDisk(t *testing.T, dir, kind string, size int64) {
	t.Helper()
	if kind == "tmpfs" {
		mountTmpfs(t, dir, fmt.Sprint(size))
		return
	}
	if _, err := exec.LookPath("mkfs." + kind); err != nil {
		t.Skipf("needs mkfs.%s: %v", kind, err)
	}
	// The test syncs thousands of times, so the image must not be on a disk that other tests keep busy.
	backing := t.TempDir()
	mountTmpfs(t, backing, fmt.Sprint(2*size))
	img := filepath.Join(backing, "img")
	if err := errors.Join(os.WriteFile(img, nil, 0o600), os.Truncate(img, size), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "mkfs."+kind, "-q", img)
	if out, err := exec.Command("mount", "-o", "loop", img, dir).CombinedOutput(); err != nil {
		t.Skipf("needs a loop device: %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", dir).Run() })
}

func testReserve(t *testing.T, base string) {
	c := newCluster(t, 1, 1)
	m := c.members[0]
	m.dir = filepath.Join(base, "raft")
	c.bootstrap()
	c.propose("before")
	fileSize := func() int64 {
		st, err := os.Stat(filepath.Join(m.dir, dbName))
		if err != nil {
			t.Fatal(err)
		}
		return st.Size()
	}
	for range 2 {
		if err := m.node.ReserveDiskSpace(); err != nil {
			t.Fatal(err)
		}
	}
	if got := fileSize(); got < reservedBytes || got > 2*reservedBytes {
		t.Errorf("the log file has %d bytes, want one to two times reservedBytes", got)
	}
	fillFileSystem(t, base)
	for i := range 2300 {
		c.propose(fmt.Sprintf("entry-%d %s", i, strings.Repeat("x", 1500)))
	}
	if err := m.node.Snapshot(wait.Context(t, 10*time.Second)); err == nil {
		t.Error("Snapshot succeeded, so the disk is not full")
	}
	if got := m.fatals(); len(got) != 0 {
		t.Fatalf("fatal: %v", got)
	}
	if err := os.Remove(filepath.Join(base, "filler")); err != nil {
		t.Fatal(err)
	}
	before := fileSize()
	if err := m.node.ReserveDiskSpace(); err != nil || fileSize() <= before {
		t.Errorf("disk space was not reserved again: %v, %d bytes before, %d now", err, before, fileSize())
	}
	c.stop(m)
	if err := c.open(m); err != nil {
		t.Fatalf("the restart failed: %v", err)
	}
	wait.Until(t, 10*time.Second, "everything is there", func() bool { return len(m.fsm.list()) > 1500 })
}
