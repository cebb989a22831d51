package deadline

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// cancelSignal cancels a write. Neither the Go runtime nor the C library uses this realtime signal.
const cancelSignal = 62

// Write writes b to the descriptor fd with one system call that begins before at, a CLOCK_BOOTTIME reading. If the
// call cannot begin in time, Write writes nothing and returns ErrLate. The write must not block.
//
// Unlike a [Timer], Write lets a process survive that stalls between the check of the clock and the system call. That needs
// a signal handler in assembly language, so on architectures other than amd64 and arm64, the process is killed
// (see [TrackKills]).
func Write(at time.Duration, fd int, b []byte) error {
	if Now()+Margin >= at {
		return ErrLate
	}
	n, err := writeOrCancel(at, fd, b, func() {})
	if err == nil && n < len(b) {
		return io.ErrShortWrite
	}
	return err
}

// WriteConn is [Write] for a socket whose send buffer has room for b.
func WriteConn(at time.Duration, c net.Conn, b []byte) error {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return errors.New("the connection is not a socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var writeErr error
	err = raw.Control(func(fd uintptr) { writeErr = Write(at, int(fd), b) })
	return errors.Join(err, writeErr)
}
