package process

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/launcher"
)

// backlogThreshold is the number of bytes that must be waiting in a service's output pipe before the pipe is
// assumed to have no reader. It is half the capacity of a pipe.
const backlogThreshold = 32 << 10

// drainOrphanedOutput reads and discards the output of a process whose keeper was killed. Without a reader, the process
// would block forever once the pipe is full.
func (sv *Supervisor) drainOrphanedOutput(pid int) {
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
				launcher.CopyOutput(io.Discard, f) // This returns when the last writer has exited.
				_ = f.Close()
				sv.mu.Lock()
				defer sv.mu.Unlock()
				delete(sv.drainedPipes, pipe)
			}()
		}
	}
}

// openIfBacklogged opens the pipe on descriptor fd of a process for reading if at least backlogThreshold bytes
// are waiting in it. Otherwise it returns nil.
func openIfBacklogged(pid int, fd string) *os.File {
	n, err := unix.Open(fmt.Sprintf("/proc/%d/fd/%s", pid, fd), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	if buffered, err := unix.IoctlGetUint32(n, unix.TIOCINQ); err != nil || buffered < backlogThreshold {
		_ = unix.Close(n)
		return nil
	}
	return os.NewFile(uintptr(n), "output")
}

// outputPipeID returns the identifier ("pipe:[N]") of the pipe on descriptor fd of a process if that pipe is
// open for both reading and writing, as that of an outputStream is. Otherwise it returns "". A pipe between two
// programs of the service is never opened that way.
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
