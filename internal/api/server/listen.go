package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// Listen creates the control socket at path. The socket has mode 0660 and belongs to root and to the given Unix
// group, so that the group's members can read the status without being root. If the group does not exist,
// Listen logs one warning and uses root's group.
//
// Listen replaces a stale socket on which nothing is listening. It returns an error if path is not a socket, or
// if a second daemon is still listening on it. Closing the listener removes the socket.
func Listen(path, group string, log *slog.Logger) (net.Listener, error) {
	if len(path) > 107 { // the size of sockaddr_un.sun_path; see unix(7)
		return nil, fmt.Errorf("control socket path %s is %d bytes long, but the kernel allows at most 107", path, len(path))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}
	// Create the socket in a private directory and then rename it, so that it appears only once its mode and
	// group are correct.
	dir, err := os.MkdirTemp(filepath.Dir(path), ".s")
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	defer os.RemoveAll(dir)
	tmp := filepath.Join(dir, "s")
	if len(tmp) > 107 {
		return nil, fmt.Errorf("control socket path %s is too long: the limit is about 90 bytes", path)
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: tmp, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	ln.SetUnlinkOnClose(false)
	if err := publishSocket(tmp, path, group, log); err != nil {
		ln.Close()
		return nil, fmt.Errorf("control socket: %w", err)
	}
	fi, err := os.Lstat(path)
	if err != nil {
		ln.Close()
		return nil, fmt.Errorf("control socket: %w", err)
	}
	return &socketListener{UnixListener: ln, path: path, fileInfo: fi}, nil
}

// publishSocket sets the owner and mode of the socket at tmp and renames it to path.
func publishSocket(tmp, path, group string, log *slog.Logger) error {
	gid, err := groupID(group)
	if err != nil {
		log.Warn("the Unix group of the control socket does not exist, so only root can read the status",
			"code", reason.SocketPermissions, "group", group, "err", err,
			"action", "groupadd --system "+group+", then run: picket reload")
		gid = 0
	}
	if os.Geteuid() == 0 {
		if err := os.Chown(tmp, 0, gid); err != nil {
			log.Warn("failed to set the group of the control socket", "code", reason.SocketPermissions, "group", group, "err", err)
		}
	}
	if err := os.Chmod(tmp, 0o660); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

// GrantGroupAccess gives a second Unix group, that of the operators, access to the control socket at path by setting an
// access control list. It does nothing if the group does not exist.
func GrantGroupAccess(path, group string) error {
	gid, err := groupID(group)
	if err != nil {
		return nil
	}
	return unix.Setxattr(path, "system.posix_acl_access", twoGroupACL(uint32(gid)), 0)
}

// twoGroupACL returns the access control list for a file of mode 0660 that the group gid may also read and
// write. The encoding is that of linux/posix_acl_xattr.h, and the entries are in the order of acl(5).
func twoGroupACL(gid uint32) []byte {
	const readWrite, undefinedID = 6, 0xffffffff
	out := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range []struct {
		tag, perm uint16
		id        uint32
	}{{0x01, readWrite, undefinedID}, {0x04, readWrite, undefinedID}, {0x08, readWrite, gid}, {0x10, readWrite, undefinedID}, {0x20, 0, undefinedID}} {
		out = binary.LittleEndian.AppendUint16(out, e.tag)
		out = binary.LittleEndian.AppendUint16(out, e.perm)
		out = binary.LittleEndian.AppendUint32(out, e.id)
	}
	return out
}

// removeStaleSocket removes the socket at path if nothing is listening on it. It returns an error if path is in
// use or is not a socket.
func removeStaleSocket(path string) error {
	fi, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("control socket: %w", err)
	case fi.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("control socket: %s exists and is not a socket: move it, or use a different --socket", path)
	}
	c, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		c.Close()
		return fmt.Errorf("control socket: another picket daemon is listening on %s: stop it first", path)
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("control socket: %s is in use or cannot be checked: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("control socket: %w", err)
	}
	return nil
}

// socketListener is a listener that removes its socket file on Close, unless another process has replaced the
// file.
type socketListener struct {
	*net.UnixListener
	path     string
	fileInfo os.FileInfo
}

// Close stops listening and removes the socket file if it is still the one that Listen created.
func (l *socketListener) Close() error {
	if fi, err := os.Lstat(l.path); err == nil && os.SameFile(fi, l.fileInfo) {
		os.Remove(l.path)
	}
	return l.UnixListener.Close()
}
