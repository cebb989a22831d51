package nonblock

import (
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Read behaves like c.Read, including its deadline and its errors. It waits for data in Go's network poller.
func Read(c *net.TCPConn, buf []byte) (int, error) {
	raw, err := c.SyscallConn()
	if err != nil || len(buf) == 0 || raceEnabled {
		return c.Read(buf)
	}
	var n int
	var callErr error
	pollErr := raw.Read(func(fd uintptr) bool {
		n, _, callErr = RecvFrom(fd, buf, 0)
		return !errors.Is(callErr, unix.EAGAIN)
	})
	if err = opError(c, "read", pollErr, callErr); err == nil && n == 0 {
		return 0, io.EOF
	}
	return n, err
}

// Write behaves like c.Write, including its deadline and its errors. It waits for buffer space in Go's network poller.
func Write(c *net.TCPConn, data []byte) (int, error) {
	raw, err := c.SyscallConn()
	if err != nil || raceEnabled {
		return c.Write(data)
	}
	var written int
	var callErr error
	pollErr := raw.Write(func(fd uintptr) bool {
		for callErr = nil; callErr == nil && written < len(data); {
			var n int
			n, callErr = send(fd, data[written:], nil, 0)
			written += n
		}
		return !errors.Is(callErr, unix.EAGAIN)
	})
	return written, opError(c, "write", pollErr, callErr)
}

// opError returns the error that package net would report for a failure of the poller or of the system call, or nil if
// neither failed.
func opError(c *net.TCPConn, op string, pollErr, callErr error) error {
	if e, ok := errors.AsType[*net.OpError](pollErr); ok {
		e.Op = op
	}
	if pollErr != nil || callErr == nil {
		return pollErr
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, callErr)}
}
