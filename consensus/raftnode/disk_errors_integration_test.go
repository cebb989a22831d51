//go:build integration

package raftnode

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// These environment variables configure diskChild, the child process that stands in for a daemon with its own
// disk.
const (
	diskDirEnv   = "PICKET_TEST_DISK_DIR"
	entrySizeEnv = "PICKET_TEST_DISK_ENTRY" // entry size in bytes; 0 to only read
)

func init() {
	children["disk"] = func(t *testing.T) { inBubble(t, diskChild) }
}

// diskChild runs a node whose store is in a given directory. It commits entries until the store fails, and then
// exits as the daemon would. It prints the recovered and the committed entries for runDiskChild to parse.
func diskChild(t *testing.T) {
	dir := os.Getenv(diskDirEnv)
	size := 0
	_, _ = fmt.Sscan(os.Getenv(entrySizeEnv), &size)
	c := newCluster(t, 1, 1)
	m := c.members[0]
	m.dir = dir
	c.tuneOptions = func(o *Options) {
		o.Fatal = func(err error) {
			fmt.Printf("\nFATAL %v\n", err)
			os.Exit(71)
		}
	}
	if err := c.open(m); err != nil {
		fmt.Printf("\nREFUSED %v\n", err)
		os.Exit(70)
	}
	if !m.node.Bootstrapped() {
		if err := m.node.Bootstrap(); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, 10*time.Second, "it leads", m.node.IsLeader)
	if err := m.node.Barrier(wait.Context(t, 10*time.Second)); err != nil {
		t.Fatal(err)
	}
	for _, e := range m.fsm.list() {
		fmt.Printf("\nHAS %s\n", entryName(e))
	}
	for i := len(m.fsm.list()); size > 0 && i < 4000; i++ {
		e := fmt.Sprintf("entry-%d %s", i, strings.Repeat("x", size))
		if _, _, err := m.node.Propose(wait.Context(t, 20*time.Second), []byte(e)); err != nil {
			time.Sleep(time.Second) // Give the store time to end the process.
			t.Fatal(err)
		}
		fmt.Printf("\nCOMMITTED %s\n", entryName(e))
	}
	fmt.Print("\nWELL\n")
	c.stop(m)
}

// entryName returns the "entry-N" label of an entry, without its padding.
func entryName(e string) string {
	i := strings.Index(e, "entry-")
	return strings.Fields(e[max(i, 0):])[0]
}

// childRun is the parsed output of one run of diskChild.
type childRun struct {
	exitCode             int
	verdict              string // FATAL, REFUSED or WELL
	message              string
	recovered, committed []string
	output               string
}

// runDiskChild runs diskChild on dir with the given entry size, optionally under a wrapper command such as
// strace.
func runDiskChild(t *testing.T, dir string, size int, wrapper ...string) childRun {
	t.Helper()
	args := append(slices.Clone(wrapper), os.Args[0], "-test.v", "-test.timeout=100s")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), childEnv+"=disk", diskDirEnv+"="+dir, fmt.Sprintf("%s=%d", entrySizeEnv, size))
	out, _ := cmd.CombinedOutput()
	l := childRun{exitCode: cmd.ProcessState.ExitCode(), output: string(out)}
	for line := range strings.Lines(l.output) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "HAS":
			l.recovered = append(l.recovered, rest)
		case "COMMITTED":
			l.committed = append(l.committed, rest)
		case "FATAL", "REFUSED", "WELL":
			l.verdict, l.message = word, rest
		}
	}
	t.Logf("exit code %d, %d entries recovered, %d committed: %s %s", l.exitCode, len(l.recovered), len(l.committed), l.verdict, l.message)
	return l
}

// expectFatal checks that the store ended the process with a message that contains all of the given words.
func (l childRun) expectFatal(t *testing.T, words ...string) {
	t.Helper()
	if l.verdict != "FATAL" || l.exitCode != 71 {
		t.Fatalf("the process did not exit with a fatal store error: exit code %d, verdict %q\n%s", l.exitCode, l.verdict, l.output)
	}
	l.expectMessage(t, words...)
}

func (l childRun) expectMessage(t *testing.T, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(l.message, w) {
			t.Errorf("%s message %q does not contain %q", l.verdict, l.message, w)
		}
	}
}

// expectEntriesKept checks that this run recovered every entry that the earlier runs had recovered or
// committed.
func (l childRun) expectEntriesKept(t *testing.T, earlier ...childRun) {
	t.Helper()
	if l.verdict != "WELL" {
		t.Fatalf("the node did not start: %s %s\n%s", l.verdict, l.message, l.output)
	}
	for _, e := range earlier {
		for _, x := range append(e.recovered, e.committed...) {
			if !slices.Contains(l.recovered, x) {
				t.Fatalf("committed entry %s was lost", x)
			}
		}
	}
}

func mountTmpfs(t *testing.T, dir, size string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("needs to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

// fillFileSystem uses up all free space in the file system of dir.
func fillFileSystem(t *testing.T, dir string) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		return // There is no space even for an empty file.
	}
	defer f.Close()
	for _, n := range []int{64 << 10, 4 << 10, 1} {
		for err = nil; err == nil; {
			_, err = f.Write(make([]byte, n))
		}
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatal(err)
		}
	}
}

// TestFullDisk checks that a full disk ends the process with a helpful message, that every start is refused
// until there is space again, and that no committed entry is lost.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	base := filepath.Join(t.TempDir(), "lib")
	mountTmpfs(t, base, "2m")
	dir := filepath.Join(base, "raft")
	first := runDiskChild(t, dir, 4<<10)
	first.expectFatal(t, "raft.db", "is full", dir)
	if len(first.committed) < 10 {
		t.Errorf("only %d entries were committed before the disk was full, too few for a meaningful test", len(first.committed))
	}
	fillFileSystem(t, base)
	for range 2 {
		again := runDiskChild(t, dir, 4<<10)
		if again.verdict != "REFUSED" {
			t.Fatalf("the node did not refuse to start on a full disk: %s", again.output)
		}
		again.expectMessage(t, "no space left on device", "is full", dir)
	}
	if err := os.Remove(filepath.Join(base, "filler")); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", base, "tmpfs", unix.MS_REMOUNT, "size=16m"); err != nil {
		t.Fatal(err)
	}
	runDiskChild(t, dir, 0).expectEntriesKept(t, first)
}

// TestDiskErrorAdviceForNoSpace checks that the advice to free up space is given only when df would show the
// file system as full. A thin pool can be full while the file system on it still has free space.
func TestDiskErrorAdviceForNoSpace(t *testing.T) {
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	dir := t.TempDir()
	mountTmpfs(t, dir, "32m")
	if advice := DiskErrorAdvice(unix.ENOSPC, dir); !strings.Contains(advice, "thin pool") {
		t.Errorf("with free space in the file system: got advice %s, want it to mention a thin pool", advice)
	}
	if advice := DiskErrorAdvice(unix.EDQUOT, dir); strings.Contains(advice, "thin pool") {
		t.Errorf("with an exceeded quota: got advice %s, want no mention of a thin pool", advice)
	}
	fillFileSystem(t, dir)
	if advice := DiskErrorAdvice(unix.ENOSPC, dir); !strings.Contains(advice, "is full: free up space") {
		t.Errorf("with a full file system: got advice %s, want it to suggest freeing space", advice)
	}
}

// TestFsyncError checks that the process ends when fsync reports a writeback failure, and that later runs see
// only what is really on disk. It uses ext4 on a loop device that is backed by a tmpfs that is too small.
func TestFsyncError(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"mkfs.ext4", "mount", "umount"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s: %v", tool, err)
		}
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root, to mount a file system on a loop device")
	}
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	base := t.TempDir()
	backing, mountPoint := filepath.Join(base, "under"), filepath.Join(base, "on")
	mountTmpfs(t, backing, "12m")
	img := filepath.Join(backing, "img")
	if err := os.WriteFile(img, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Truncate(img, 64<<20), os.Mkdir(mountPoint, 0o700)); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "mkfs.ext4", "-q", "-F", "-J", "size=4", img)
	if out, err := exec.Command("mount", "-o", "loop", img, mountPoint).CombinedOutput(); err != nil {
		t.Skipf("needs a loop device: %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", mountPoint).Run() }) // The loop device is released with its last mount.
	dir := filepath.Join(mountPoint, "raft")
	first := runDiskChild(t, dir, 32<<10)
	first.expectFatal(t, "raft.db", "dmesg")
	if len(first.committed) < 5 {
		t.Errorf("only %d entries were committed, too few for a meaningful test", len(first.committed))
	}
	// Restart immediately, with the page cache as the failed write left it. The node must neither run
	// successfully nor recover only part of its entries.
	if again := runDiskChild(t, dir, 32<<10); again.verdict == "WELL" || (again.verdict == "FATAL" && len(again.recovered) > 0 && len(again.recovered) < len(first.committed)) {
		t.Errorf("restart on a failing disk: got verdict %s with %d of %d entries, want neither a successful run nor a partial recovery", again.verdict, len(again.recovered), len(first.committed))
	}
	if err := unix.Mount("tmpfs", backing, "tmpfs", unix.MS_REMOUNT, "size=128m"); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "umount", mountPoint)
	mustRun(t, "mount", "-o", "loop", img, mountPoint)
	runDiskChild(t, dir, 0).expectEntriesKept(t, first)
}

// TestInjectedFsyncError checks that a single failed fdatasync, injected with strace(1), ends the process.
func TestInjectedFsyncError(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skipf("needs strace to inject an error: %v", err)
	}
	if out, err := exec.Command("strace", "-o", "/dev/null", "true").CombinedOutput(); err != nil {
		t.Skipf("needs to trace a process: %v: %s", err, out)
	}
	dir := filepath.Join(t.TempDir(), "raft")
	strace := []string{"strace", "-f", "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync:error=EIO:when=40"}
	first := runDiskChild(t, dir, 1<<10, strace...)
	first.expectFatal(t, "raft.db", "input/output error", "the disk that holds", dir)
	if len(first.committed) == 0 {
		t.Error("no entry was committed before the error, so the test is not meaningful")
	}
	runDiskChild(t, dir, 0).expectEntriesKept(t, first)
}

// TestFullDiskAtSnapshot checks that a snapshot for which there is no space is abandoned without leftovers, and
// that the log it would have replaced stays intact.
func TestFullDiskAtSnapshot(t *testing.T) {
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	inBubble(t, func(t *testing.T) {
		base := filepath.Join(t.TempDir(), "lib")
		mountTmpfs(t, base, "4m")
		c := newCluster(t, 1, 1)
		m := c.members[0]
		m.dir = filepath.Join(base, "raft")
		c.bootstrap()
		for i := range 20 {
			c.propose(fmt.Sprintf("entry-%d", i))
		}
		fillFileSystem(t, base)
		if err := m.node.Snapshot(wait.Context(t, 10*time.Second)); err == nil {
			t.Error("a snapshot was taken on a full disk")
		}
		if got := m.fatals(); len(got) != 0 {
			t.Errorf("fatal: %v", got)
		}
		if left, err := os.ReadDir(filepath.Join(m.dir, snapDir)); err != nil || len(left) != 0 {
			t.Errorf("the failed snapshot left files behind: %v, %v", left, err)
		}
		c.stop(m)
		if err := os.Remove(filepath.Join(base, "filler")); err != nil {
			t.Fatal(err)
		}
		if err := c.open(m); err != nil {
			t.Fatalf("open failed after disk space was freed: %v", err)
		}
		wait.Until(t, 10*time.Second, "everything is there", func() bool { return len(m.fsm.list()) >= 20 })
	})
}

// TestRecreateRefusesOtherFileSystem checks that no files are recreated after the store's file system has been
// unmounted, because it could return later with an outdated store.
func TestRecreateRefusesOtherFileSystem(t *testing.T) {
	t.Parallel()
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		m := c.members[0]
		if err := os.MkdirAll(m.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount("tmpfs", m.dir, "tmpfs", 0, "size=50m"); err != nil {
			t.Skip("needs to mount: ", err)
		}
		c.bootstrap()
		if err := unix.Unmount(m.dir, unix.MNT_DETACH); err != nil {
			t.Fatal(err)
		}
		if err := m.node.WriteAgain(); !errors.Is(err, ErrFilesReplaced) {
			t.Errorf("WriteAgain on another file system returned %v, want ErrFilesReplaced", err)
		}
		if list, err := os.ReadDir(m.dir); err != nil || len(list) > 0 {
			t.Errorf("WriteAgain left files on the other file system: %v, %v", list, err)
		}
	})
}
