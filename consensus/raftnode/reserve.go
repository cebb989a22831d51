package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// reservedBytes is the room that the file of the log has for entries to come: some thousands, where the groups of a node are
// handed over with four each.
const reservedBytes = 8 << 20

// ReserveDiskSpace keeps room for the next entries inside the file of the log, where nobody else can take it: on a full disk a
// node follows on, and gives up what it owns in order. bbolt's own way to grow leaves holes, which need room when they
// are written (DB.grow in its db.go); it takes a file that is longer than it left it as it is.
func (n *Node) ReserveDiskSpace() error {
	f, err := os.OpenFile(n.store.path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	defer f.Close()
	d := &boltChecker{f: f, order: binary.NativeEndian}
	if d.readMetaPages() != nil {
		return nil // a transaction has written one of the two just now
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	used := int64(d.pageCount * d.pageSize)
	fullyAllocated := st.Blocks*512 >= st.Size // st_blocks counts 512 bytes each (stat(2))
	if fullyAllocated && st.Size >= used+reservedBytes/2 {
		return nil
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, max(st.Size, used+reservedBytes))
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("reserve disk space for the Raft log: %w", err)
	}
	return nil
}

// disableCopyOnWrite has btrfs write the files that are made in a directory from now on where they are, and not to a new
// place each time, which a full disk does not have (chattr(1), "C"). It keeps no checksums of them then: the store has
// its own.
func disableCopyOnWrite(dir string) {
	const noCow = 0x00800000 // FS_NOCOW_FL, linux/fs.h
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Type != unix.BTRFS_SUPER_MAGIC {
		return
	}
	d, err := os.Open(dir)
	if err != nil {
		return
	}
	defer d.Close()
	if flags, err := unix.IoctlGetInt(int(d.Fd()), unix.FS_IOC_GETFLAGS); err == nil {
		_ = unix.IoctlSetPointerInt(int(d.Fd()), unix.FS_IOC_SETFLAGS, flags|noCow) // else there is no reserve
	}
}
