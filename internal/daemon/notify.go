package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// notifySystemd sends state changes to the service manager in one datagram to NOTIFY_SOCKET; see sd_notify(3). It does
// nothing if the variable is not set.
func notifySystemd(lines ...string) error { return notifySystemdWithFD(-1, lines...) }

// notifySystemdWithFD is like notify, but also sends a duplicate of fd unless fd is -1; see sd_pid_notify_with_fds(3).
func notifySystemdWithFD(fd int, lines ...string) error { return sendNotification(true, fd, lines...) }

// sendNotification implements notifySystemdWithFD. If the service manager's socket is full, it waits for up to
// notifyTimeout if wait is true, and fails immediately otherwise.
func sendNotification(wait bool, fd int, lines ...string) error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"}) // a leading @ denotes an abstract socket
	if err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	defer c.Close()
	if err := c.SetWriteDeadline(time.Now().Add(notifyTimeout)); err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	var oob []byte
	if fd >= 0 {
		oob = unix.UnixRights(fd)
	}
	raw, err := c.SyscallConn() // WriteMsgUnix rejects connected datagram sockets
	if err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	var sendErr error
	err = raw.Write(func(s uintptr) bool {
		sendErr = unix.Sendmsg(int(s), []byte(strings.Join(lines, "\n")), oob, nil, unix.MSG_NOSIGNAL)
		return !wait || !errors.Is(sendErr, unix.EAGAIN)
	})
	if err := errors.Join(err, sendErr); err != nil {
		return fmt.Errorf("notify the service manager: %w", err)
	}
	return nil
}

// notifyTimeout bounds the wait for a service manager whose socket is full.
const notifyTimeout = time.Second
