package control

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

// Listen makes the control socket: mode 0660, owned by root and by the unix group, so that members of
// it may read status without being root. A group that does not exist is said once and root's is used.
// A stale socket (nobody answers) is replaced. It refuses to remove anything that is not a socket, and
// a socket somebody still answers on: that is a second daemon.
func Listen(path, group string, log *slog.Logger) (net.Listener, error) {
	if len(path) > 107 { // sockaddr_un.sun_path, unix(7)
		return nil, fmt.Errorf("control socket path %s is %d bytes long, but the kernel allows at most 107", path, len(path))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}
	// The name appears only when mode and group are right: made under a private directory, then renamed.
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

// LetIn gives a second unix group, that of the operators, access to the control socket. It does nothing where there is
// no such group.
func LetIn(path, group string) error {
	gid, err := groupID(group)
	if err != nil {
		return nil
	}
	return unix.Setxattr(path, "system.posix_acl_access", twoGroupACL(uint32(gid)), 0)
}

// twoGroupACL is the access control list of a file of mode 0660 that a second group may use, too, in the format of
// linux/posix_acl_xattr.h and the order of acl(5).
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

// socketListener removes its name on Close, unless somebody has replaced it since.
type socketListener struct {
	*net.UnixListener
	path     string
	fileInfo os.FileInfo
}

// Close stops listening and removes the socket's name.
func (l *socketListener) Close() error {
	if fi, err := os.Lstat(l.path); err == nil && os.SameFile(fi, l.fileInfo) {
		os.Remove(l.path)
	}
	return l.UnixListener.Close()
}
