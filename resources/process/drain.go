package process

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// backlogThreshold is how many bytes have to wait in the pipe of a service's output before it counts as unread: half of what it
// holds.
const backlogThreshold = 32 << 10

// drainOutput reads the output of a process that nobody else reads, since its keeper was killed. Otherwise the process
// would wait for ever at its next line.
func (sv *Supervisor) drainOutput(pid int) {
	for _, fd := range []string{"1", "2"} {
		pipe := outputPipeID(pid, fd)
		sv.mu.Lock()
		busy := pipe == "" || sv.drainedPipes[pipe]
		sv.mu.Unlock()
		if busy {
			continue
		}
		if f := openIfBacklogged(pid, fd); f != nil {
			sv.mu.Lock()
			sv.drainedPipes[pipe] = true
			sv.mu.Unlock()
			go func() {
				_, _ = io.Copy(io.Discard, f) // until the last who writes there has ended
				_ = f.Close()
				sv.mu.Lock()
				defer sv.mu.Unlock()
				delete(sv.drainedPipes, pipe)
			}()
		}
	}
}

// openIfBacklogged opens a pipe that a process writes to, if nobody reads it; else nil.
func openIfBacklogged(pid int, fd string) *os.File {
	n, err := unix.Open(fmt.Sprintf("/proc/%d/fd/%s", pid, fd), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	if buffered, err := unix.IoctlGetInt(n, unix.TIOCINQ); err != nil || buffered < backlogThreshold {
		_ = unix.Close(n)
		return nil
	}
	return os.NewFile(uintptr(n), "output")
}

// outputPipeID names the pipe that a process has there and that is open for reading and writing; empty where there is none.
// One between two programs of the service never is.
func outputPipeID(pid int, fd string) string {
	to, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
	if err != nil || !strings.HasPrefix(to, "pipe:") {
		return ""
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, fd))
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(b), "flags:")
	line, _, _ := strings.Cut(rest, "\n")
	flags, err := strconv.ParseUint(strings.TrimSpace(line), 8, 32)
	if err != nil || flags&unix.O_ACCMODE != unix.O_RDWR {
		return ""
	}
	return to
}
