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

// notify tells the service manager how far the daemon is: sd_notify(3), one datagram to NOTIFY_SOCKET.
// Where no manager asked it does nothing.
func notify(lines ...string) error { return notifyFD(-1, lines...) }

// notifyFD sends a duplicate of a descriptor along, -1 for none (sd_pid_notify_with_fds(3)).
func notifyFD(fd int, lines ...string) error { return sendNotification(true, fd, lines...) }

// sendNotification may wait for a manager whose socket is full.
func sendNotification(wait bool, fd int, lines ...string) error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"}) // a leading @ is an abstract name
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
	raw, err := c.SyscallConn() // WriteMsgUnix refuses sockets that are connected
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

// notifyTimeout bounds the wait for a manager whose socket is full.
const notifyTimeout = time.Second
