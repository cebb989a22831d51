package filesystem

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/reservation"
)

// system is the interface to the kernel. All of it may hang on a dead disk, so it is called from a lane only.
type system interface {
	// Mounts is the mount table of this process.
	Mounts() ([]mount, error)
	// Device resolves a path to a block device: its number, and the path without symbolic links. A path
	// that does not exist is os.ErrNotExist.
	Device(path string) (devno, string, error)
	// Alike lists the other devices that have the same name by what is on them, or by their hardware.
	Alike(path string, dev devno) []device
	// Names are the claims of a device by its hardware, and the UUID of what is on it as udev knows it.
	Names(dev devno) ([]state.Claim, string)
	// Head reads the begin of a device, whoever has it.
	Head(node string) (deviceHead, error)
	// Place sees that a directory exists, and makes it where it does not.
	Place(path string) (mountPointInfo, error)
	// Claim opens the device exclusively for a moment (open(2), O_EXCL on a block device; EBUSY if anything on this
	// machine has it), drops its page cache, and reads its begin.
	Claim(node string) (deviceHead, error)
	// InUse reports whether anything on this machine has the device.
	InUse(node string) bool
	// Stacked names what uses the device as something else than a file system (device mapper, RAID, swap, partitions);
	// empty where nothing does.
	Stacked(dev devno) string
	// Elsewhere says for people what has the device, and whether a process of another mount namespace shows it.
	Elsewhere(dev devno) (who string, shown bool)
	// Shown names a process of another mount namespace that shows a file system of that number; empty where none does.
	Shown(dev devno) string
	// Resolve gives an address of a server.
	Resolve(ctx context.Context, server string) (netip.Addr, error)
	Mount(node, point, kind string, flags uintptr, data string) error
	// Unmount is umount2(2), never forced.
	Unmount(point string) error
	// Detach is the lazy one (MNT_DETACH): the path is free at once, the disk when its last user has ended.
	Detach(point string) error
	// Sync writes the file system at a path (syncfs(2)).
	Sync(point string) error
	// Written counts the bytes that a device was given; without a number it is the one at the path. Sent counts those
	// that went to the server of a mount. 0 where that is not known.
	Written(dev devno, path string) uint64
	Sent(point string) uint64
	// Probe asks the file system for its size and opens its root directory.
	Probe(point string) error
	// Holders lists the processes that use the mounts at those paths or the file systems of those numbers.
	Holders(ctx context.Context, points []string, devs []devno) ([]holder, error)
	// Signal signals a process that is still a holder; others are left alone (ESRCH).
	Signal(pid int, sig unix.Signal, points []string, devs []devno) error
	// KillGroup ends the whole cgroup of a process that is still a holder and names it; an error where that would reach
	// others (process 1, picket, the root, a slice).
	KillGroup(pid int, points []string, devs []devno) (string, error)
	// Pins lists what keeps the mounts at those paths without being a process.
	Pins(points []string) []kernelUse
	// Unpin ends a swap space, or detaches a loop device that nobody uses.
	Unpin(p kernelUse) error
	// Fsck runs fsck.KIND -p on a device until it ends or ctx does, and returns its exit code and the end of what it
	// said.
	Fsck(ctx context.Context, kind, node string) (code int, said string, err error)
	// ReadTest reads a block of a device past the page cache.
	ReadTest(node string) error
	// WriteTest writes a block into the file system at a path, syncs it, and leaves nothing behind.
	WriteTest(point string) error
	// Disks are the disks below a device, with the ways to reserve them; Reserves asks them whether that can be done,
	// and lasts when their power fails. Twin is reservation.SharedIdentityProblem.
	Disks(dev devno) ([]reservation.Disk, error)
	Reserves(dev devno) (lasts bool, err error)
	Twin(dev devno) string
	// Leave takes the process's own working directory away to the root directory.
	Leave() error
}

// mountPointInfo is a mount point as it was found.
type mountPointInfo struct {
	path    string // without symbolic links
	created bool
	empty   bool
}

// deviceHead is what was read from the begin of a device.
type deviceHead struct {
	readOnly bool
	data     []byte // its first bytes, headLen of them or fewer
}

const (
	headLen = btrfsSuper + 4096
	// The super block of ext2, ext3 and ext4 (Documentation/filesystems/ext4/super.rst).
	extSuper = 1024
	extMagic = extSuper + 0x38
	extState = extSuper + 0x3A
	extError = 2 // of s_state: the kernel has met errors
	// The super block of btrfs (btrfs(5); struct btrfs_super_block): its magic, and on how many devices it lies.
	btrfsSuper   = 64 << 10
	btrfsMagic   = btrfsSuper + 0x40
	btrfsDevices = btrfsSuper + 0x88
)

// fsType names the kind of file system found, "" where it is none that is known here.
func (c deviceHead) fsType() string {
	switch {
	case len(c.data) >= extState+2 && binary.LittleEndian.Uint16(c.data[extMagic:]) == 0xEF53:
		return "ext"
	case len(c.data) >= 4 && string(c.data[:4]) == "XFSB":
		return "xfs"
	case len(c.data) >= btrfsDevices+8 && string(c.data[btrfsMagic:btrfsMagic+8]) == "_BHRfS_M":
		return "btrfs"
	}
	return ""
}

// isMultiDevice reports whether the file system lies on other devices, too.
func (c deviceHead) isMultiDevice() bool {
	return c.fsType() == "btrfs" && binary.LittleEndian.Uint64(c.data[btrfsDevices:]) > 1
}

func (c deviceHead) hasRecordedErrors() bool {
	return c.fsType() == "ext" && binary.LittleEndian.Uint16(c.data[extState:])&extError != 0
}

// kernel implements system.
type kernel struct{}

func (*kernel) Mounts() ([]mount, error) {
	text, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	table, err := parseMounts(string(text))
	for i := range table {
		m := &table[i]
		if m.dev.major == 0 && strings.HasPrefix(m.source, "/dev/") {
			if n, err := blockDeviceNumber(m.source); err == nil {
				m.sourceDev = n
			}
		}
	}
	return table, err
}

func blockDeviceNumber(path string) (devno, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return devno{}, err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return devno{}, errors.New("not a block device")
	}
	return devno{unix.Major(st.Rdev), unix.Minor(st.Rdev)}, nil
}

func (*kernel) Device(path string) (devno, string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) {
		return devno{}, "", fmt.Errorf("%s does not exist on this node: %w", path, os.ErrNotExist)
	}
	if err != nil {
		return devno{}, "", err
	}
	n, err := blockDeviceNumber(resolved)
	return n, resolved, err
}

func (*kernel) Alike(path string, dev devno) []device { return sysfs{}.duplicates(path, dev) }

func (*kernel) Names(dev devno) ([]state.Claim, string) {
	return sysfs{}.claims(dev), sysfs{}.uuid(dev)
}

func (*kernel) Head(node string) (deviceHead, error) {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return deviceHead{}, err
	}
	defer unix.Close(fd)
	// Another node may write to it until it is ours: nothing of it may stay in the page cache for who mounts it next.
	dropCache := func() { _ = unix.Fadvise(fd, 0, headLen, unix.FADV_DONTNEED) }
	dropCache()
	defer dropCache()
	c := deviceHead{data: make([]byte, headLen)}
	n, err := unix.Pread(fd, c.data, 0)
	c.data = c.data[:max(n, 0)]
	return c, err
}

func (*kernel) Place(path string) (mountPointInfo, error) {
	p := mountPointInfo{path: path}
	st, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if err := os.MkdirAll(path, 0o755); err != nil {
			return p, err
		}
		p.created = true
	case err != nil:
		return p, err
	case !st.IsDir():
		return p, errors.New("not a directory")
	}
	if p.path, err = filepath.EvalSymlinks(path); err != nil {
		return p, err
	}
	d, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer d.Close()
	names, _ := d.Readdirnames(2)
	p.empty = len(names) == 0 || len(names) == 1 && names[0] == "lost+found"
	return p, nil
}

func (*kernel) Claim(node string) (deviceHead, error) {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
	if err != nil {
		return deviceHead{}, err
	}
	defer unix.Close(fd)
	ro, err := unix.IoctlGetInt(fd, unix.BLKROGET)
	if err != nil {
		return deviceHead{}, fmt.Errorf("cannot determine whether the device is write-protected: %w", err)
	}
	// Another node has written to the disk since: a page that somebody's open descriptor kept here is old.
	if err := unix.IoctlSetInt(fd, unix.BLKFLSBUF, 0); err != nil {
		return deviceHead{}, fmt.Errorf("cannot discard the cached blocks of the device: %w", err)
	}
	c := deviceHead{readOnly: ro != 0, data: make([]byte, headLen)}
	n, err := unix.Pread(fd, c.data, 0)
	if err != nil {
		return deviceHead{}, err
	}
	c.data = c.data[:n]
	return c, nil
}

func (*kernel) InUse(node string) bool {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
	if err == nil {
		unix.Close(fd)
	}
	// A lack of descriptors or memory ends the call before the claim, and so proves nothing. With an error of the disk,
	// which comes after the claim, nobody else had it.
	return err == unix.EBUSY || err == unix.EMFILE || err == unix.ENFILE || err == unix.ENOMEM
}

func (k *kernel) Elsewhere(dev devno) (string, bool) {
	if who := k.Shown(dev); who != "" {
		return who, true
	}
	return "possibly by a RAID, LVM or multipath device, by fsck, or by a temporary mount", false
}

func (*kernel) Resolve(ctx context.Context, server string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(server); err == nil {
		return a, nil
	}
	list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", server)
	if err != nil {
		return netip.Addr{}, err
	}
	return list[0].Unmap(), nil
}

func (*kernel) Shown(dev devno) string {
	own, _ := os.Readlink("/proc/self/ns/mnt")
	for _, pid := range listPIDs() {
		dir := "/proc/" + strconv.Itoa(pid)
		if ns, err := os.Readlink(dir + "/ns/mnt"); err != nil || ns == own {
			continue
		}
		text, err := os.ReadFile(dir + "/mountinfo")
		if err != nil {
			continue
		}
		table, _ := parseMounts(string(text))
		for _, m := range table {
			if m.isOfDevice(dev) {
				return fmt.Sprintf("mounted on %s in the mount namespace of %s, pid %d", m.point, processName(pid), pid)
			}
		}
	}
	return ""
}

func (*kernel) Mount(node, point, fsType string, flags uintptr, data string) error {
	return unix.Mount(node, point, fsType, flags, data)
}

func (*kernel) Unmount(point string) error { return unix.Unmount(point, unix.UMOUNT_NOFOLLOW) }

func (*kernel) Detach(point string) error {
	return unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
}

func (*kernel) Sync(point string) error {
	fd, err := unix.Open(point, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Syncfs(fd)
}

func (*kernel) Probe(point string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(point, &st); err != nil {
		return fmt.Errorf("statfs: %w", err)
	}
	fd, err := unix.Open(point, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open the root directory of the file system: %w", err)
	}
	return unix.Close(fd)
}

func (*kernel) Leave() error { return os.Chdir("/") }

func (*kernel) Signal(pid int, sig unix.Signal, points []string, devs []devno) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// The descriptor is of whoever has the number now: look again before it is signalled.
	if newHolderSearch(points, devs).usageBy(pid) == "" {
		return unix.ESRCH
	}
	return unix.PidfdSendSignal(fd, sig, nil, 0)
}

func (*kernel) Holders(ctx context.Context, points []string, devs []devno) ([]holder, error) {
	s := newHolderSearch(points, devs)
	var out []holder
	for _, pid := range listPIDs() {
		if ctx.Err() != nil {
			break
		}
		if how := s.usageBy(pid); how != "" {
			out = append(out, holder{pid: pid, name: processName(pid), usage: how})
		}
	}
	return out, nil
}
