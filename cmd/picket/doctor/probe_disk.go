package doctor

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// fileSystemNames maps statfs(2) magic numbers to names, for common file systems and for those that checkDisk
// warns about.
var fileSystemNames = map[int64]string{
	unix.EXT4_SUPER_MAGIC:      "ext4",
	unix.XFS_SUPER_MAGIC:       "xfs",
	unix.BTRFS_SUPER_MAGIC:     "btrfs",
	unix.F2FS_SUPER_MAGIC:      "f2fs",
	0x2fc12fc1:                 "zfs",
	0xca451a4e:                 "bcachefs",
	unix.TMPFS_MAGIC:           "tmpfs",
	unix.RAMFS_MAGIC:           "ramfs",
	unix.HUGETLBFS_MAGIC:       "hugetlbfs",
	unix.OVERLAYFS_SUPER_MAGIC: "overlay",
	unix.NFS_SUPER_MAGIC:       "nfs",
	unix.CIFS_SUPER_MAGIC:      "cifs",
	unix.SMB2_SUPER_MAGIC:      "smb2",
	unix.V9FS_MAGIC:            "9p",
	unix.CEPH_SUPER_MAGIC:      "ceph",
	unix.FUSE_SUPER_MAGIC:      "fuse",
	unix.AFS_SUPER_MAGIC:       "afs",
}

// probeDisk examines the file system of dir and measures its fsync latency. If dir is inaccessible, it returns
// nil and the reason.
func probeDisk(dir string) (*DiskFacts, string) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return nil, fmt.Sprintf("cannot access the state directory %s: %v", dir, err)
	}
	d := &DiskFacts{Path: dir, Kind: fileSystemNames[int64(uint32(s.Type))], Free: s.Bfree * uint64(s.Bsize)}
	if d.Kind == "" {
		d.Kind = fmt.Sprintf("file system %#x", uint32(s.Type))
	}
	if err := d.measureFsync(); err != nil {
		d.FsyncError, d.RefusesWrites = fmt.Sprintf("cannot measure fsync latency: %v", err), !os.IsPermission(err)
	}
	return d, ""
}

// measureFsync times small writes to a temporary file, each followed by fsync as for a Raft log entry.
func (d *DiskFacts) measureFsync() (err error) {
	f, err := os.CreateTemp(d.Path, ".doctor-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	page := make([]byte, 4096)
	for i := range fsyncSamples {
		began := time.Now()
		if _, err := f.WriteAt(page, int64(i)*int64(len(page))); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		d.Fsync = append(d.Fsync, time.Since(began))
	}
	return nil
}
