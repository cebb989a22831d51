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

// system is the interface to the kernel, which tests replace. Any method may hang on a dead disk, so starts,
// stops and health checks call them through a blockdev.Runner.
type system interface {
	// Mounts returns the mount table of this process.
	Mounts() ([]mount, error)
	// Device resolves path to a block device, and returns its number and its path without symbolic links. The
	// error wraps os.ErrNotExist if path does not exist.
	Device(path string) (devno, string, error)
	// DevicesMatchingLink returns the devices other than dev to which the udev link path also applies, because of their
	// contents or their hardware.
	DevicesMatchingLink(path string, dev devno) []device
	// DeviceClaimsAndUUID returns the hardware and volume claims for a device, and the UUID of its file system as recorded by
	// udev.
	DeviceClaimsAndUUID(dev devno) ([]state.Claim, string)
	// Overlap reports whether two devices share blocks, because one is stored on the other or both lead to the same disk.
	Overlap(a, b devno) bool
	// Layout describes a device of the device mapper. It returns the zero value for any other device.
	Layout(dev devno) volumeLayout
	// RefreshVolume reloads the layout of the logical volume that a device is, or on which it is built.
	RefreshVolume(ctx context.Context, dev devno) error
	// ReadHead reads the first bytes of a device, even if it is in use.
	ReadHead(node string) (deviceHead, error)
	// PrepareMountPoint creates the mount point directory if it does not exist, and describes it.
	PrepareMountPoint(path string) (mountPointInfo, error)
	// Claim briefly opens the device exclusively, drops its page cache and reads its first bytes. It fails with
	// EBUSY if anything on this machine uses the device (see O_EXCL in open(2)). It is unrelated to claims in
	// the Raft log.
	Claim(node string) (deviceHead, error)
	// InUse reports whether anything on this machine uses the device.
	InUse(node string) bool
	// DescribeStackedUse describes what uses the device other than as a file system: the device mapper, RAID, swap or one
	// of its partitions. It returns "" if nothing does.
	DescribeStackedUse(dev devno) string
	// DescribeForeignUse describes, for an error message, what uses the device. The result shown reports whether it was
	// found mounted in another mount namespace. Otherwise the description only lists likely causes.
	DescribeForeignUse(dev devno) (who string, shown bool)
	// DescribeNamespaceMount describes a process in another mount namespace in which the file system dev is mounted. It returns
	// "" if there is none.
	DescribeNamespaceMount(dev devno) string
	// ResolveServer returns an IP address of the server.
	ResolveServer(ctx context.Context, server string) (netip.Addr, error)
	// Mount calls mount(2).
	Mount(node, point, kind string, flags uintptr, data string) error
	// Unmount calls umount2(2), never with MNT_FORCE.
	Unmount(point string) error
	// UnmountLazily unmounts lazily (MNT_DETACH). The path is released immediately, but the disk only when its last
	// user is gone.
	UnmountLazily(point string) error
	// Sync flushes the file system at point with syncfs(2).
	Sync(point string) error
	// BytesWritten returns the number of bytes written to a device, or 0 if that is unknown. If dev is zero, it uses
	// the device at path.
	BytesWritten(dev devno, path string) uint64
	// BytesSentToServer returns the number of bytes written to the server of the NFS mount at point, or 0 if that is
	// unknown.
	BytesSentToServer(point string) uint64
	// CheckResponds calls statfs(2) on the file system and opens its root directory.
	CheckResponds(point string) error
	// Holders returns the processes that use the mounts at points or the file systems with the numbers devs. If
	// ctx ends, it returns those found so far.
	Holders(ctx context.Context, points []string, devs []devno) ([]holder, error)
	// SignalHolder sends sig to a process if it is still a holder. Otherwise it returns ESRCH.
	SignalHolder(pid int, sig unix.Signal, points []string, devs []devno) error
	// KillHolderCgroup kills the whole cgroup of a process that is still a holder, and returns the cgroup's path. It
	// refuses the root cgroup, a slice, and a cgroup that contains process 1 or picket.
	KillHolderCgroup(pid int, points []string, devs []devno) (string, error)
	// KernelUses returns the swap files, loop devices and NFS exports that keep the mounts at points busy.
	KernelUses(points []string) []kernelUse
	// ReleaseKernelUse disables a swap file or detaches an unused loop device. It returns an error for an NFS export.
	ReleaseKernelUse(p kernelUse) error
	// Fsck runs fsck.TYPE -p on a device until it exits or ctx ends, and returns its exit code and the end of
	// its output.
	Fsck(ctx context.Context, kind, node string) (code int, said string, err error)
	// ReadTest reads a block from a device, bypassing the page cache.
	ReadTest(node string) error
	// WriteTest writes a block to a temporary file in the file system at point, syncs it and removes the file.
	WriteTest(point string) error
	// CheckNotAborted returns an error if the ext4 driver has stopped writing to dev, which is mounted at point.
	CheckNotAborted(dev devno, point string) error
	// Disks returns the physical disks under a device, with the paths through which to reserve them.
	Disks(dev devno) ([]reservation.Disk, error)
	// CheckReservable returns an error if the disks under a device cannot be reserved. The result lasts reports
	// whether their reservations survive a power failure.
	CheckReservable(dev devno) (lasts bool, err error)
	// Twin returns the warning that applies if another machine presents the same identity to the disks under a
	// device.
	Twin(dev devno) string
	// ChdirToRoot changes the working directory of this process to the root directory.
	ChdirToRoot() error
}

// mountPointInfo describes a mount point directory.
type mountPointInfo struct {
	path    string // with symbolic links resolved
	created bool
	empty   bool
}

// deviceHead holds the first bytes of a device and its write protection state.
type deviceHead struct {
	readOnly bool
	data     []byte // at most headLen bytes
}

const (
	headLen = btrfsSuper + 4096
	// These are offsets for the superblock of ext2, ext3 and ext4 (Documentation/filesystems/ext4/super.rst).
	extSuper = 1024
	extMagic = extSuper + 0x38
	extState = extSuper + 0x3A
	extError = 2 // bit in s_state: the kernel has detected errors
	// These are the offsets of the btrfs superblock, its magic number and its device count (btrfs(5), struct
	// btrfs_super_block).
	btrfsSuper   = 64 << 10
	btrfsMagic   = btrfsSuper + 0x40
	btrfsDevices = btrfsSuper + 0x88
)

// fsType returns the family of the file system on the device: "ext", "xfs" or "btrfs". It returns "" for
// anything else.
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

// isMultiDevice reports whether the device is part of a btrfs file system that spans several devices.
func (c deviceHead) isMultiDevice() bool {
	return c.fsType() == "btrfs" && binary.LittleEndian.Uint64(c.data[btrfsDevices:]) > 1
}

// hasRecordedErrors reports whether the kernel has marked an ext file system as having errors.
func (c deviceHead) hasRecordedErrors() bool {
	return c.fsType() == "ext" && binary.LittleEndian.Uint16(c.data[extState:])&extError != 0
}

// absentMountReads is the number of consecutive mount tables that must lack a mount before it counts as absent.
const absentMountReads = 3

// readMountsFor returns the mount table for a decision about the mount on point. Before Linux 5.8, the table can lack a
// line if any other file system is unmounted while it is being read.
func readMountsFor(sys system, point string) (table []mount, err error) {
	for range absentMountReads {
		if table, err = sys.Mounts(); err != nil || topMount(table, point) != nil {
			break
		}
	}
	return table, err
}

// kernel implements system with real system calls.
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

func (*kernel) DevicesMatchingLink(path string, dev devno) []device {
	return sysfs{}.devicesSharingLink(path, dev)
}

func (*kernel) DeviceClaimsAndUUID(dev devno) ([]state.Claim, string) {
	return sysfs{}.claims(dev), sysfs{}.uuid(dev)
}

func (*kernel) ReadHead(node string) (deviceHead, error) {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return deviceHead{}, err
	}
	defer unix.Close(fd)
	// Another node may write to the disk until it is assigned to this one, so no page may stay cached for a
	// later mount.
	dropCache := func() { _ = unix.Fadvise(fd, 0, headLen, unix.FADV_DONTNEED) }
	dropCache()
	defer dropCache()
	c := deviceHead{data: make([]byte, headLen)}
	n, err := unix.Pread(fd, c.data, 0)
	c.data = c.data[:max(n, 0)]
	return c, err
}

func (*kernel) PrepareMountPoint(path string) (mountPointInfo, error) {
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
	ro, err := unix.IoctlGetUint32(fd, unix.BLKROGET)
	if err != nil {
		return deviceHead{}, fmt.Errorf("cannot determine whether the device is write-protected: %w", err)
	}
	// Another node may have written to the disk, so any pages that an open descriptor has kept in the cache are
	// stale.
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
	// A lack of descriptors or memory fails the call before the kernel tests for exclusive access, so it proves
	// nothing and counts as in use. A disk error occurs after that test, and so means that nothing else had the
	// device.
	return err == unix.EBUSY || err == unix.EMFILE || err == unix.ENFILE || err == unix.ENOMEM
}

func (k *kernel) DescribeForeignUse(dev devno) (string, bool) {
	if who := k.DescribeNamespaceMount(dev); who != "" {
		return who, true
	}
	return "possibly by a RAID, LVM or multipath device, by fsck, or by a temporary mount", false
}

func (*kernel) ResolveServer(ctx context.Context, server string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(server); err == nil {
		return a, nil
	}
	list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", server)
	if err != nil {
		return netip.Addr{}, err
	}
	return list[0].Unmap(), nil
}

func (*kernel) DescribeNamespaceMount(dev devno) string {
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

func (*kernel) UnmountLazily(point string) error {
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

func (*kernel) CheckResponds(point string) error {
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

func (*kernel) ChdirToRoot() error { return os.Chdir("/") }

func (*kernel) SignalHolder(pid int, sig unix.Signal, points []string, devs []devno) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// The descriptor refers to whichever process has the PID now, so check that it is still a holder.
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
