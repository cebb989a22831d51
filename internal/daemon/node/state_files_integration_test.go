//go:build integration

package node

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// mountSmallDisk returns a directory on a 256 KiB file system. Only the calling goroutine sees it, because its
// thread gets its own mount namespace. toggleFull alternately fills and frees the file system.
func mountSmallDisk(t *testing.T) (dir string, toggleFull func()) {
	t.Helper()
	runtime.LockOSThread() // The thread is never unlocked, so that it exits with the test.
	err := unix.Unshare(unix.CLONE_NEWNS)
	if err == nil {
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	if err != nil {
		t.Skipf("needs a mount namespace: %v", err)
	}
	dir = t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Fatalf("mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	filler := filepath.Join(dir, "filler")
	return dir, func() {
		if _, err := os.Stat(filler); err == nil {
			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			return
		}
		if err := os.WriteFile(filler, make([]byte, 1<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("filling the disk: got error %v, want ENOSPC", err)
		}
	}
}

// TestStateFilesOnFullDisk checks that a full disk leaves the old state files intact, that the failure is
// logged once per file, and that unsaved data is written as soon as there is space.
func TestStateFilesOnFullDisk(t *testing.T) {
	dir, toggleFull := mountSmallDisk(t)
	var out bytes.Buffer
	k := newStateFiles(dir, slog.New(slog.NewTextHandler(&out, nil)))
	old := strings.Repeat("old ", 300)
	for _, file := range []string{"peers.json", "timing.json", peerProgressFile} {
		if !k.Write(file, "a thing", old) {
			t.Fatalf("%s: %s", file, out.String())
		}
	}
	m := &peerStoreTracker{files: k, log: k.log, peers: map[ids.Node]peerProgress{}, suspicions: map[ids.Node]suspicion{},
		rolledBack: map[ids.Node]heartbeat.Beat{}, newest: map[ids.Node]heartbeat.Beat{}}
	if err := checkWritable(dir); err != nil {
		t.Error(err)
	}
	toggleFull() // fill the disk
	if err := checkWritable(dir); err == nil || !strings.Contains(err.Error(), "is full: free up space") {
		t.Errorf("checkWritable on a full disk = %v, want \"is full: free up space\"", err)
	}
	for range 3 {
		for _, file := range []string{"peers.json", "timing.json"} {
			if k.Write(file, "a thing", strings.Repeat("new ", 3000)) {
				t.Errorf("%s was written on a full disk", file)
			}
		}
		m.ObserveHeartbeat(1, "", heartbeat.Beat{From: "node2", Start: 1, LastIndex: 5, Applied: 5})
		m.Save()
	}
	for _, file := range []string{"peers.json", "timing.json", peerProgressFile} {
		var got string
		if err := readStateFile(dir, file, &got); err != nil || got != old {
			t.Errorf("%s lost its previous contents: %v", file, err)
		}
		if n := strings.Count(out.String(), filepath.Join(dir, file)+" err="); n != 1 {
			t.Errorf("the write failure of %s was logged %d times, want 1:\n%s", file, n, out.String())
		}
	}
	if !strings.Contains(out.String(), "is full: free up space") {
		t.Errorf("the log does not advise freeing up space:\n%s", out.String())
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) != 0 {
		t.Errorf("temporary files were left: %v", left)
	}
	toggleFull() // free the disk
	m.Save()
	var peers map[ids.Node]peerProgress
	if err := readStateFile(dir, peerProgressFile, &peers); err != nil || peers["node2"].Applied != 5 {
		t.Errorf("the peer progress received while the disk was full was not saved later: got %v, error %v", peers, err)
	}
}

// TestRunRecordOnFullDisk checks that the run record can grow and shrink on a full disk. A record that exceeds the
// reserved space must leave the old one intact, and the error must include the remedy. The driver then ends the
// process before it starts anything, which TestRecordFails in consensus/driver checks.
func TestRunRecordOnFullDisk(t *testing.T) {
	dir, toggleFull := mountSmallDisk(t)
	path := filepath.Join(dir, "run.json")
	old := []core.RunEntry{{Group: "web", Epoch: 7, Start: time.Second}}
	if err := new(runRecordWriter).write(path, "boot", old); err != nil {
		t.Fatal(err)
	}
	toggleFull()
	for _, size := range []int{100, 3, 0, 120, 1} {
		if err := new(runRecordWriter).write(path, "boot", slices.Repeat(old, size)); err != nil {
			t.Fatalf("writing %d entries on a full disk: %v", size, err)
		}
		if got, ok := readRunRecord(path, "boot"); !ok || len(got) != size {
			t.Fatalf("read %d entries (%t), want %d", len(got), ok, size)
		}
		// Another program takes any space that the write has freed.
		if err := os.WriteFile(filepath.Join(dir, "more"+strconv.Itoa(size)), make([]byte, 1<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("filling the disk: got error %v, want ENOSPC", err)
		}
	}
	many := make([]core.RunEntry, 2000)
	err := new(runRecordWriter).write(path, "boot", many)
	if err == nil || !strings.Contains(err.Error(), path[:len(path)-len("run.json")]) ||
		!strings.Contains(err.Error(), "is full: free up space") {
		t.Errorf("got %v", err)
	}
	if got, ok := readRunRecord(path, "boot"); !ok || len(got) != 1 || got[0].Epoch != 7 {
		t.Errorf("the run record lost its previous contents: got %v, %t", got, ok)
	}
	if err := new(runRecordWriter).write(path, "boot", nil); err != nil {
		t.Errorf("writing after a failed write: %v", err)
	}
	if got, ok := readRunRecord(path, "boot"); !ok || len(got) != 0 {
		t.Errorf("after a failed write and a successful one, got %v, %t; want an empty record", got, ok)
	}
}
