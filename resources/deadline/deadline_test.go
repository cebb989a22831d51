package deadline

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
)

// stalledChildEnv makes the test binary stop itself with SIGSTOP inside RunBefore. Its value is passed to TrackKills.
const stalledChildEnv = "PICKET_TEST_LATE"

func TestMain(m *testing.M) {
	if os.Getenv(stalledChildEnv) != "" {
		TrackKills(os.Getenv(stalledChildEnv))
		var d Timer
		err := ErrLate
		for errors.Is(err, ErrLate) { // A busy machine may use up the time before the call.
			err = d.RunBefore(Now()+300*time.Millisecond, func() error {
				_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
				time.Sleep(time.Hour) // This thread may keep running briefly after the others have stopped.
				return nil
			})
		}
		panic(fmt.Sprint("it went on: ", err))
	}
	os.Exit(m.Run())
}

// TestStalledProcessIsKilled checks that the kernel kills a process that is stopped inside RunBefore, so that
// it never continues.
func TestStalledProcessIsKilled(t *testing.T) {
	ctx := wait.Context(t, time.Minute)
	cmd := exec.CommandContext(ctx, os.Args[0])
	dir := t.TempDir()
	cmd.Env = append(os.Environ(), stalledChildEnv+"="+dir)
	out, err := cmd.CombinedOutput() // Nothing sends SIGCONT to the child.
	var exit *exec.ExitError
	if ctx.Err() != nil || !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != unix.SIGKILL {
		t.Errorf("the process exited with %v, want SIGKILL from the kernel timer:\n%s", err, out)
	}
	defer markerDir.Store(nil)
	if !TrackKills(dir) {
		t.Error("the next process does not learn of the kill")
	}
	var d Timer
	defer d.Close()
	if err := d.RunBefore(Now()+time.Hour, func() error { return nil }); err != nil || TrackKills(dir) {
		t.Errorf("a timely operation failed or counts as a kill: %v", err)
	}
}

// TestRunBefore checks that a timely operation runs and leaves the timer disarmed, and that a late one is
// refused.
func TestRunBefore(t *testing.T) {
	var d Timer
	defer d.Close()
	n := 0
	do := func() error { n++; return nil }
	for range 3 {
		if err := d.RunBefore(Now()+time.Minute, do); err != nil {
			t.Fatal(err)
		}
	}
	for _, at := range []time.Duration{0, Now(), Now() + Margin/2} {
		if err := d.RunBefore(at, do); !errors.Is(err, ErrLate) {
			t.Errorf("at %v: %v", at, err)
		}
	}
	var spec struct{ interval, value unix.Timespec }
	_, _, errno := unix.Syscall(unix.SYS_TIMER_GETTIME, uintptr(d.id), uintptr(unsafe.Pointer(&spec)), 0)
	if errno != 0 || spec.value.Nano() != 0 || n != 3 {
		t.Errorf("the function ran %d times and the timer has %v left (%v), want 3 runs and a disarmed timer", n, time.Duration(spec.value.Nano()), errno)
	}
}
