package daemon

import (
	"fmt"
	"os"
	"sort"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// handoverEnv is the environment variable that lists the file descriptors that a re-executed daemon inherits,
// as name=descriptor pairs separated by commas.
const handoverEnv = "PICKET_HANDOVER"

// handover maps names to file descriptors that must stay open across a re-execution. They must not be closed
// and reopened, because closing a watchdog counts as feeding it. They are plain numbers because an *os.File
// closes its descriptor when it is garbage collected.
type handover map[string]int

// adoptInheritedFDs adopts the descriptors that the previous program left open, marks them close-on-exec and unsets
// handoverEnv. It returns an error if the variable is malformed or a descriptor is not open, because a
// descriptor that was meant to be kept must not be lost silently.
func adoptInheritedFDs() (handover, error) {
	v := os.Getenv(handoverEnv)
	h := handover{}
	if v == "" {
		return h, nil
	}
	if err := os.Unsetenv(handoverEnv); err != nil {
		return nil, err
	}
	for _, kv := range strings.Split(v, ",") {
		name, num, ok := strings.Cut(kv, "=")
		fd, err := strconv.Atoi(num)
		if _, twice := h[name]; !ok || err != nil || fd < 3 || name == "" || twice {
			return nil, fmt.Errorf("invalid value %s=%q", handoverEnv, v)
		}
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, unix.FD_CLOEXEC); err != nil {
			return nil, fmt.Errorf("the inherited file %s (descriptor %d) is not open: %w", name, fd, err)
		}
		h[name] = fd
	}
	return h, nil
}

// addStoredFDs adds the descriptors that the service manager passed to this process from its descriptor store;
// see sd_listen_fds(3). If several have the same name, the first one wins. The others stay open, because
// closing one could be the last close of a device.
func (h handover) addStoredFDs() {
	pid, count, names := os.Getenv("LISTEN_PID"), os.Getenv("LISTEN_FDS"), strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	for _, k := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		_ = os.Unsetenv(k) // fails only for an invalid name
	}
	n, err := strconv.Atoi(count)
	if err != nil || pid != strconv.Itoa(os.Getpid()) {
		return
	}
	for i := range min(n, maxStoredFDs) {
		fd := firstStoredFD + i
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, unix.FD_CLOEXEC); err != nil || i >= len(names) {
			continue
		}
		if _, has := h[names[i]]; !has {
			h[names[i]] = fd
		}
	}
}

const (
	firstStoredFD = 3  // SD_LISTEN_FDS_START
	maxStoredFDs  = 64 // more than any of picket's units stores
)

// prepareExec clears close-on-exec on the descriptors so that they survive the next execve(2), and returns the
// environment that announces them to the new program. If execve(2) fails, call undo to set close-on-exec again.
func (h handover) prepareExec() (env []string, undo func(), err error) {
	var list []string
	undo = func() {
		for _, fd := range h {
			_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFD, unix.FD_CLOEXEC)
		}
	}
	for name, fd := range h {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			undo()
			return nil, nil, fmt.Errorf("keep %s open: %w", name, err)
		}
		list = append(list, fmt.Sprintf("%s=%d", name, fd))
	}
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, handoverEnv+"=") {
			env = append(env, kv)
		}
	}
	if len(list) > 0 {
		sort.Strings(list)
		env = append(env, handoverEnv+"="+strings.Join(list, ","))
	}
	return env, undo, nil
}
