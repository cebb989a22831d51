package trap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// IsPending reports whether a signal has been sent to a process and not handled, as is the case until a suspended process resumes.
func IsPending(pid int, sig unix.Signal) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nShdPnd:")
	var pending uint64
	_, _ = fmt.Sscanf(rest, "%x", &pending)
	return pending&(1<<(sig-1)) != 0
}

// ErrCannotDisconnect means that this process lacks the system call that Disconnect needs. picket.service denies it by default.
var ErrCannotDisconnect = errors.New("the daemon cannot call pidfd_getfd")

// CanDisconnect reports whether this process has the system call that Disconnect needs.
func CanDisconnect() bool {
	_, err := unix.PidfdGetfd(-1, 0, 0)
	return errors.Is(err, unix.EBADF)
}

// Disconnect shuts down the sockets of a suspended process of the server, so that nothing it writes later is delivered. It spares those
// that the main process has too, such as a connection to the journal.
func (s Server) Disconnect(pid int) error {
	handle, openErr := unix.PidfdOpen(pid, 0)
	if openErr == nil {
		defer unix.Close(handle)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil || !strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", s.PID)) {
		return fmt.Errorf("process %d does not belong to the server", pid)
	}
	if !CanDisconnect() {
		return ErrCannotDisconnect
	}
	own, ownErr := sockets(pid)
	shared, sharedErr := sockets(s.PID)
	if err := errors.Join(openErr, ownErr, sharedErr); err != nil {
		return err
	}
	for name, fd := range own {
		if _, isShared := shared[name]; isShared {
			continue
		}
		socket, err := unix.PidfdGetfd(handle, fd, 0)
		if err != nil {
			return err
		}
		err = unix.Shutdown(socket, unix.SHUT_RDWR)
		_ = unix.Close(socket)
		if err != nil && !errors.Is(err, unix.ENOTCONN) {
			return err
		}
	}
	return nil
}

// sockets returns a descriptor for each socket of a process.
func sockets(pid int) (map[string]int, error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(dir)
	found := map[string]int{}
	for _, e := range entries {
		name, linkErr := os.Readlink(filepath.Join(dir, e.Name()))
		if strings.HasPrefix(name, "socket:") {
			found[name], _ = strconv.Atoi(e.Name())
		} else if !errors.Is(linkErr, os.ErrNotExist) {
			err = errors.Join(err, linkErr)
		}
	}
	return found, err
}
