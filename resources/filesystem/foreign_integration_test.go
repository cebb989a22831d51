//go:build integration

package filesystem

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestRealStopAfterExternalLazyUnmount checks that a stop terminates a process that still has a file open after
// something else has unmounted the file system lazily. Otherwise the next active node would become a second
// writer.
func TestRealStopAfterExternalLazyUnmount(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	user := startProcess(t, point, "sh", "-c", "exec 3>log; echo; exec sleep 60")
	if err := unix.Unmount(point, unix.MNT_DETACH); err != nil {
		t.Fatal(err)
	}
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	if (&kernel{}).InUse(node) {
		t.Error("the disk is still in use after the stop")
	}
	wait.Until(t, testTimeout, "its user has ended", func() bool { return !proctest.IsAlive(user.Process.Pid) })
}

// TestRealForeignMount checks, with real disks, that a disk that an administrator mounted in place of the
// group's stays mounted through stops and a rejected start, and that its user keeps running.
func TestRealForeignMount(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	_, theirs, _ := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	if err := unix.Unmount(point, 0); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(theirs, point, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	user := startProcess(t, point, "sh", "-c", "echo; exec sleep 60")
	checkError(t, r.Monitor(timeoutContext(t, testTimeout)), theirs+" is mounted instead of ")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 2, false), theirs+" is already mounted on "+point)
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	checkError(t, r.StopOwn(timeoutContext(t, testTimeout), true), "")
	if !proctest.IsAlive(user.Process.Pid) || !procMountsContains(t, theirs+" "+point+" ext4") {
		t.Error("the foreign file system was unmounted, or the process using it was killed")
	}
	if got, want := r.Others(t.Context(), true), theirs+" (ext4) is mounted on "+point; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestRealCoveredDirectory checks that a stop does not terminate a shell in the directory that the mount
// covers. The shell has the same path but does not use the file system.
func TestRealCoveredDirectory(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}
	shell := startProcess(t, point, "sh", "-c", "exec 3>notes; echo; exec sleep 60")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	startProcess(t, point, "sh", "-c", "echo; exec sleep 60")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	time.Sleep(50 * time.Millisecond) // Allow time for the shell to exit if it was killed.
	if !proctest.IsAlive(shell.Process.Pid) {
		t.Error("a process that did not use the file system was killed")
	}
}

// TestRealStopOwn checks StopOwn with a busy local disk that has the configured name and mount point. The disk
// stays mounted on a node outside the group, and on one of the group's nodes if the group's disk has a
// different UUID.
func TestRealStopOwn(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	var known []state.Claim
	r.opt.Known = func() []state.Claim { return known }
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(node, point, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	user := startProcess(t, point, "sh", "-c", "echo; exec sleep 60")
	own, err := DeviceClaims(timeoutContext(t, testTimeout), node)
	if err != nil || len(own) == 0 {
		t.Fatalf("DeviceClaims = %v, %v; want at least one claim", own, err)
	}
	for _, x := range []struct {
		known  []state.Claim
		listed bool
		stays  bool
	}{{nil, false, true}, {own, false, true}, {[]state.Claim{state.FilesystemUUIDClaim("7")}, true, true}, {own, true, false}} {
		known = x.known
		checkError(t, r.StopOwn(timeoutContext(t, testTimeout), x.listed), "")
		if is := procMountsContains(t, node+" "+point+" ext4"); is != x.stays || x.stays && !proctest.IsAlive(user.Process.Pid) {
			t.Errorf("%+v: mounted %t", x, is)
		}
	}
}
