package control

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Peer is who is at the other end of the control socket.
type Peer struct {
	// UID is the peer's effective uid when it connected, as the daemon's user namespace sees it; a uid
	// outside the namespace's map reads as the overflow uid, 65534 (user_namespaces(7)), and is nobody.
	UID uint32
	// Known is false when the connection carries no credentials: it may read, as all who can open the
	// socket, and change nothing.
	Known bool
}

// MayChange reports whether the peer may change everything: uid 0 alone.
func (p Peer) MayChange() bool { return p.Known && p.UID == 0 }

// String is NAME(uid N), for the audit. uid 65534 is shown as unmapped: it is nobody's name.
func (p Peer) String() string {
	switch {
	case !p.Known:
		return "unknown"
	case p.UID == 0:
		return "root(uid 0)"
	case p.UID == overflowUID:
		return "unmapped(uid 65534)"
	}
	return fmt.Sprintf("%s(uid %d)", userName(p.UID), p.UID)
}

const overflowUID = 65534

// peerFromContext is who sent the request of a context; nobody known where it came another way than through the socket.
func peerFromContext(ctx context.Context) Peer {
	if c, ok := ctx.Value(connKey{}).(*limitedConn[Peer]); ok {
		return c.client
	}
	return Peer{}
}

// peerCredentials reads the credentials of a connection; one without any is nobody known.
func peerCredentials(c net.Conn) Peer {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return Peer{}
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return Peer{}
	}
	var cred *unix.Ucred
	if err := raw.Control(func(fd uintptr) { cred, _ = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); err != nil ||
		cred == nil {
		return Peer{}
	}
	return Peer{UID: cred.Uid, Known: true}
}

// maxGroups is how many groups a process may be in (NGROUPS_MAX, linux/limits.h).
const maxGroups = 65536

// peerGroups are the unix groups that the process had when it connected, its own group first (SO_PEERGROUPS, unix(7)).
// The groups of its user in /etc/group may differ. Nil where the kernel does not say.
func peerGroups(c net.Conn) []uint32 {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return nil
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return nil
	}
	var out []uint32
	_ = raw.Control(func(fd uintptr) {
		cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err != nil {
			return
		}
		list := make([]uint32, maxGroups)
		size := uint32(len(list)) * 4
		_, _, e := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&list[0])), uintptr(unsafe.Pointer(&size)), 0)
		if out = []uint32{cred.Gid}; e == 0 {
			out = append(out, list[:size/4]...)
		}
	})
	return out
}

// isPeerInGroup reports whether the process that connected is a member of a unix group.
func isPeerInGroup(c net.Conn, group string) bool {
	list := peerGroups(c)
	if len(list) == 0 {
		return false
	}
	gid, err := groupID(group)
	return err == nil && gid > 0 && slices.Contains(list, uint32(gid))
}

// Users and groups of a directory service are not in /etc/passwd and /etc/group, which is all that a program without C
// reads (os/user): getent(1) asks as the C library does, by nsswitch.conf.

// getentTimeout is for how long a directory service may be asked.
const getentTimeout = 2 * time.Second

// userName is the name of a uid, "user" where nobody knows it.
func userName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	if f := getent("passwd", id); len(f) > 2 && f[2] == id && !hasControlChars(f[0]) {
		return f[0]
	}
	return "user"
}

func groupID(name string) (int, error) {
	g, err := user.LookupGroup(name)
	if err == nil {
		return strconv.Atoi(g.Gid)
	}
	if f := getent("group", name); len(f) > 2 && f[0] == name {
		return strconv.Atoi(f[2])
	}
	return 0, fmt.Errorf("unix group %s: %w", name, err)
}

// getent returns the fields of the entry for a key, nil where there is none.
func getent(database, key string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "getent", database, "--", key)
	c.WaitDelay = time.Second
	out, err := c.Output()
	if err != nil {
		return nil
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.Split(line, ":")
}
