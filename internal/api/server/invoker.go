package server

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// invokersFromContext returns invokersOf for the connection of the request with the given context.
func invokersFromContext(ctx context.Context) []string {
	if c, ok := ctx.Value(connKey{}).(*limitedConn[Peer]); ok && c.client.MayRunAllOperations() {
		return invokersOf(c.Conn)
	}
	return nil
}

// invokersOf returns the users who became root in order to run the peer process, as with sudo. The names are
// meant only for the audit trail. The result is empty if the peer is not root, because any other process could
// choose both kinds of evidence freely.
func invokersOf(c net.Conn) []string {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return nil
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return nil
	}
	var loginUID, environ string
	_ = raw.Control(func(fd uintptr) { loginUID, environ = readRootPeer(int(fd)) })
	return parseInvokers(loginUID, environ, lookUpUserName)
}

// readRootPeer returns the files loginuid and environ (proc(5)) of the process that connected to a socket as root.
// They are empty if they cannot be read or may belong to another process.
func readRootPeer(socket int) (loginUID, environ string) {
	cred, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil || cred.Uid != 0 || cred.Pid <= 0 { // The PID is 0 if the peer is outside this PID namespace.
		return "", ""
	}
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return "", "" // This /proc numbers the processes of another PID namespace.
	}
	read := func(name string) string {
		f, err := os.Open("/proc/" + strconv.Itoa(int(cred.Pid)) + "/" + name)
		if err != nil {
			return ""
		}
		defer f.Close()
		b, _ := io.ReadAll(io.LimitReader(f, maxEnviron))
		return string(b)
	}
	loginUID, environ = read("loginuid"), read("environ")
	if !isPeerAlive(socket) { // Its PID may have been reused.
		return "", ""
	}
	return loginUID, environ
}

// maxEnviron is the number of bytes that are read from a process's environment.
const maxEnviron = 2 << 20

// isPeerAlive reports whether the process that connected to a socket is still running. Before Linux 6.5, which added
// SO_PEERPIDFD, it can tell only whether the connection is still open, which a child of that process could also cause.
func isPeerAlive(socket int) bool {
	ended := unix.PollFd{Fd: int32(socket), Events: unix.POLLHUP}
	switch pidfd, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_PEERPIDFD); err {
	case nil:
		defer unix.Close(pidfd)
		ended = unix.PollFd{Fd: int32(pidfd), Events: unix.POLLIN}
	case unix.ENOPROTOOPT:
	default:
		return false
	}
	for {
		if n, err := unix.Poll([]unix.PollFd{ended}, 0); err != unix.EINTR {
			return err == nil && n == 0
		}
	}
}

// plainUserName matches the names that can neither be mistaken for another part of an audit record nor make it too long.
var plainUserName = lazyregexp.New(`^[\pL\pN_][\pL\pN_.@$\\-]*$`)

const maxUserName = 48

func isPlainUserName(name string) bool {
	return len(name) <= maxUserName && plainUserName.MatchString(name)
}

// parseInvokers returns the users other than root that a process's login UID and environment name, beginning with the user
// who logged in. It lists all of them, so that false evidence of one kind cannot hide the user that sudo has
// authenticated. lookUp returns the name for a user ID, or "". A user without a usable name is listed as "#UID".
func parseInvokers(loginUID, environ string, lookUp func(uint32) string) (names []string) {
	env := map[string]string{}
	for entry := range strings.SplitSeq(environ, "\x00") {
		if key, value, _ := strings.Cut(entry, "="); env[key] == "" {
			env[key] = value
		}
	}
	add := func(name string) {
		if name != "root" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, id := range []string{loginUID, env["SUDO_UID"], env["PKEXEC_UID"]} { // run0 sets the variables of sudo.
		uid, err := strconv.ParseUint(id, 10, 32)
		if err != nil || uid == 0 || uid == overflowUID || uid == unsetLoginUID {
			continue
		}
		name := env["SUDO_USER"] // This saves a query to a directory service, which may be down during an outage.
		if id != env["SUDO_UID"] || !isPlainUserName(name) {
			name = lookUp(uint32(uid))
		}
		if !isPlainUserName(name) {
			name = "#" + strconv.FormatUint(uid, 10)
		}
		add(name)
	}
	if name := env["DOAS_USER"]; isPlainUserName(name) {
		add(name)
	}
	return names
}

// unsetLoginUID is the login UID of a process that belongs to no login session.
const unsetLoginUID = 1<<32 - 1

// auditName returns the value of Operation.Operator for a peer, such as "alice as root(uid 0)". The invokers come first,
// because all versions recognize root by the ending "(uid 0)".
func auditName(p Peer, invokers []string) string {
	return strings.Join(append(slices.Clip(invokers), p.String()), " as ")
}
