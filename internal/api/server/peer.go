package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Peer identifies the user at the other end of a connection to the control socket.
type Peer struct {
	// UID is the peer's effective user ID when it connected, as seen in the daemon's user namespace. An ID that
	// is not mapped there appears as the overflow ID 65534 and does not identify any user; see
	// user_namespaces(7).
	UID uint32
	// Known is false if the connection carries no credentials. Such a peer may read, like anyone who can open
	// the socket, but may not change anything.
	Known bool
}

// MayRunAllOperations reports whether the peer may run every operation, which is true only for root.
func (p Peer) MayRunAllOperations() bool { return p.Known && p.UID == 0 }

// String returns "NAME(uid N)" for the audit trail, or "unknown" for a peer without credentials. User ID 65534
// is shown as "unmapped", because it does not identify a user.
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

// overflowUID is the ID that the kernel reports for a user who is not mapped in the reader's user namespace.
const overflowUID = 65534

// peerFromContext returns the sender of the request with the given context. It returns the zero Peer if the
// request did not arrive through the control socket.
func peerFromContext(ctx context.Context) Peer {
	if c, ok := ctx.Value(connKey{}).(*limitedConn[Peer]); ok {
		return c.client
	}
	return Peer{}
}

// peerCredentials reads the credentials of a connection. It returns the zero Peer if there are none.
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

// maxGroups is the number of groups to which a process can belong (NGROUPS_MAX in linux/limits.h).
const maxGroups = 65536

// peerGroups returns the Unix groups that the peer process had when it connected, starting with its primary
// group; see SO_PEERGROUPS in unix(7). They may differ from its user's groups in /etc/group. The result is nil
// if the kernel does not provide the credentials.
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

// isPeerInGroup reports whether the peer process belongs to the named Unix group.
func isPeerInGroup(c net.Conn, group string) bool {
	list := peerGroups(c)
	if len(list) == 0 {
		return false
	}
	gid, err := groupID(group)
	return err == nil && gid > 0 && slices.Contains(list, uint32(gid))
}
