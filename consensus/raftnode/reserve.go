package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// reservedBytes is the space that is preallocated in the database file for future entries. It is enough for
// several thousand entries; handing over a resource group takes four.
const reservedBytes = 8 << 20

// ReserveDiskSpace preallocates space for future entries inside the database file, where no other process can
// take it. On a full disk, the node can then keep following the leader and release its resource groups
// gracefully.
//
// bbolt grows its file with holes, which need free space when they are written (DB.grow in its db.go). It
// accepts a file that is longer than it left it.
func (n *Node) ReserveDiskSpace() error {
	f, err := os.OpenFile(n.store.path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	defer f.Close()
	d := &boltChecker{f: f, order: binary.NativeEndian}
	if d.readMetaPages() != nil {
		return nil // A transaction is writing one of the meta pages.
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	used := int64(d.pageCount * d.pageSize)
	fullyAllocated := st.Blocks*512 >= st.Size // st_blocks is in units of 512 bytes (stat(2)).
	if fullyAllocated && st.Size >= used+reservedBytes/2 {
		return nil
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, max(st.Size, used+reservedBytes))
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	return nil
}

// disableCopyOnWrite makes btrfs overwrite files in place if they are created in dir from now on (attribute "C"
// in chattr(1)). Copy-on-write needs new blocks for every write, which a full disk does not have. btrfs keeps
// no checksums for such files, but the store has its own. On other file systems, the function does nothing.
func disableCopyOnWrite(dir string) {
	const noCow = 0x00800000 // FS_NOCOW_FL in linux/fs.h
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Type != unix.BTRFS_SUPER_MAGIC {
		return
	}
	d, err := os.Open(dir)
	if err != nil {
		return
	}
	defer d.Close()
	if flags, err := unix.IoctlGetUint32(int(d.Fd()), unix.FS_IOC_GETFLAGS); err == nil {
		// A failure only makes the reserve ineffective.
		_ = unix.IoctlSetPointerInt(int(d.Fd()), unix.FS_IOC_SETFLAGS, int(flags|noCow))
	}
}
