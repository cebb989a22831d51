package daemon

import (
	"fmt"
	"os"
	"sort"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// handoverEnv names the files that a re-executed daemon inherits: name=descriptor, separated by commas.
const handoverEnv = "PICKET_HANDOVER"

// handover is the open descriptors that outlive a re-execution: what must never be closed and opened again in
// between, as closing a watchdog counts as a feed. They are numbers: an *os.File closes what it holds when
// nobody refers to it any more.
type handover map[string]int

// readHandover takes over what the process before this one left open, once. What does not parse, or is
// not open, is an error: a file that somebody meant to keep must not be lost in silence.
func readHandover() (handover, error) {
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

// addStoredFDs adds what the service manager kept for this process in its descriptor store (sd_listen_fds(3)): of
// several of one name the first. The others stay open, for closing one might be the last close of a device.
func (h handover) addStoredFDs() {
	pid, count, names := os.Getenv("LISTEN_PID"), os.Getenv("LISTEN_FDS"), strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	for _, k := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		_ = os.Unsetenv(k) // it fails for names that are none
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
	maxStoredFDs  = 64 // more descriptors than any unit of picket stores
)

// prepareExec lets the files survive the next execve(2) and returns what tells the next process of them; undo
// takes that back.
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
