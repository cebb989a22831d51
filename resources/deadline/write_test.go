package deadline

import (
	"errors"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func requireCancellation(t *testing.T) {
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" {
		t.Skip("a late call kills the process on this architecture")
	}
}

// newPipe returns the writing end of a pipe, and a function that returns what the pipe holds.
func newPipe(t *testing.T) (fd int, read func() string) {
	requireCancellation(t)
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(p[0]); unix.Close(p[1]) })
	return p[1], func() string {
		b := make([]byte, 4096)
		n, _ := unix.Read(p[0], b)
		return string(b[:max(n, 0)])
	}
}

// TestStalledWriteIsCanceled checks that a thread that stalls after its last look at the clock writes nothing, and that the
// process survives.
func TestStalledWriteIsCanceled(t *testing.T) {
	const afterDeadline = 100 * time.Millisecond
	for name, stall := range map[string]func(until time.Duration){
		"asleep": func(until time.Duration) { time.Sleep(until - Now()) },
		"running": func(until time.Duration) {
			for Now() < until {
				runtime.GC()
			}
		},
	} {
		fd, read := newPipe(t)
		for stalled := false; !stalled; { // A busy machine may use up the time before the stall.
			signal.Ignore(syscall.Signal(cancelSignal))
			at := Now() + 100*time.Millisecond
			_, err := writeOrCancel(at, fd, []byte("late"), func() { stalled = true; stall(at + afterDeadline) })
			if got := read(); !errors.Is(err, ErrLate) || got != "" {
				t.Fatalf("%s: wrote %q with the result %v, want nothing and ErrLate", name, got, err)
			}
		}
		if err := Write(Now()+time.Minute, fd, []byte("timely")); err != nil || read() != "timely" {
			t.Errorf("%s: the next write failed: %v", name, err)
		}
	}
}

// TestWriteAtItsDeadline checks that the result of a write says whether it happened, whenever the signal arrives.
func TestWriteAtItsDeadline(t *testing.T) {
	fd, read := newPipe(t)
	for i := range 2000 {
		_, err := writeOrCancel(Now()+time.Duration(i)*50*time.Nanosecond, fd, []byte("x"), func() {})
		if got := read(); err != nil && !errors.Is(err, ErrLate) || (err == nil) != (got == "x") {
			t.Fatalf("wrote %q with the result %v", got, err)
		}
	}
}

// TestCancelSignalFromAProcessIsIgnored checks that only a timer can make the handler write to memory.
func TestCancelSignalFromAProcessIsIgnored(t *testing.T) {
	fd, read := newPipe(t)
	_, err := writeOrCancel(Now()+time.Minute, fd, []byte("x"), func() {
		if err := unix.Tgkill(unix.Getpid(), unix.Gettid(), cancelSignal); err != nil {
			t.Error(err)
		}
	})
	if err != nil || read() != "x" {
		t.Errorf("the write failed: %v", err)
	}
}
