package raftnode

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// DiskErrorAdvice tells an administrator how to resolve an error from the disk that holds path. It recognizes
// errors of write(2), fsync(2) and open(2), and returns "" if err is nil or is not a disk error.
func DiskErrorAdvice(err error, path string) string {
	switch {
	case err == nil:
		return ""
	case isBackingDeviceFull(err, path):
		return "there was no space for " + path + ", although df shows free space: check dmesg to see whether the underlying storage (a thin pool or a sparse image) is full, and extend it"
	case IsNoSpace(err):
		return "the file system of " + path + " is full: free up space there (df -h and df -i show the usage); no committed data has been lost"
	case errors.Is(err, unix.EROFS):
		return "the file system of " + path + " is read-only, usually because of a disk error: check dmesg, repair the file system, and reboot"
	case errors.Is(err, unix.EIO):
		return "the disk that holds " + path + " is failing: check dmesg, repair or replace the disk, and reboot"
	}
	return ""
}

// IsNoSpace reports whether err is due to a full disk or an exceeded quota.
func IsNoSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// isBackingDeviceFull reports whether err is ENOSPC although the file system has free space. An overcommitted
// device fails writes with ENOSPC (BLK_STS_NOSPC in block/blk-core.c), and fsync(2) passes that error on. btrfs
// can be full while df shows free space; the test for free inodes excludes it, because it does not count
// inodes.
func isBackingDeviceFull(err error, path string) bool {
	const ample = 2 * reservedBytes // more than the store ever allocates at once
	var st unix.Statfs_t
	return errors.Is(err, unix.ENOSPC) && unix.Statfs(path, &st) == nil && st.Bavail*uint64(st.Bsize) > ample &&
		st.Ffree > 0
}

// withDiskAdvice adds DiskErrorAdvice to err, unless err already contains it.
func withDiskAdvice(err error, path, rejoinAdvice string) error {
	advice := DiskErrorAdvice(err, path)
	if advice == "" || strings.Contains(err.Error(), advice) {
		return err
	}
	if IsNoSpace(err) { // The advice comes first, because the error is reported to others as a single line.
		return fmt.Errorf("%s (%w)", advice, err)
	}
	return fmt.Errorf("%w: %s; if data was lost, %s", err, advice, rejoinAdvice)
}

// dropPageCache makes the kernel read a file from disk again, by dropping its clean pages (posix_fadvise(2)).
// After a failed fsync, Linux marks the pages that it could not write as clean (see EIO in fsync(2)). A daemon
// that restarts within the same boot would otherwise read, and rely on, data that never reached the disk.
func dropPageCache(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return fmt.Errorf("drop the cached pages of %s: %w", path, err)
	}
	return nil
}
