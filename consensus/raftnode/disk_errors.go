package raftnode

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// DiskErrorAdvice says what an administrator does about an error of the disk that holds path: "" where err is
// none. The errors are those of write(2), fsync(2) and open(2).
func DiskErrorAdvice(err error, path string) string {
	switch {
	case err == nil:
		return ""
	case isBackingDeviceFull(err, path):
		return "there was no space for " + path + ", although df shows free space: check dmesg to see whether the underlying storage (a thin pool or a sparse image) is full, and extend it"
	case isNoSpace(err):
		return "the file system of " + path + " is full: free up space there (df -h and df -i show the usage); no committed data has been lost"
	case errors.Is(err, unix.EROFS):
		return "the file system of " + path + " is read-only, usually because of a disk error: check dmesg, repair the file system, and reboot"
	case errors.Is(err, unix.EIO):
		return "the disk that holds " + path + " is failing: check dmesg, repair or replace the disk, and reboot"
	}
	return ""
}

func isNoSpace(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// isBackingDeviceFull reports whether there was no room although the file system has some. A device that has promised more than it
// has fails a write with ENOSPC (BLK_STS_NOSPC in block/blk-core.c), and fsync(2) hands that on. btrfs, which may be
// full with room in df, counts no inodes and so is left out.
func isBackingDeviceFull(err error, path string) bool {
	const ample = 2 * reservedBytes // more than the store asks for at once
	var st unix.Statfs_t
	return errors.Is(err, unix.ENOSPC) && unix.Statfs(path, &st) == nil && st.Bavail*uint64(st.Bsize) > ample &&
		st.Ffree > 0
}

// withDiskAdvice adds to an error what to do about it, once.
func withDiskAdvice(err error, path, rejoinAdvice string) error {
	advice := DiskErrorAdvice(err, path)
	if advice == "" || strings.Contains(err.Error(), advice) {
		return err
	}
	if isNoSpace(err) { // what there is to do comes first: others are told it in one line
		return fmt.Errorf("%s (%w)", advice, err)
	}
	return fmt.Errorf("%w: %s; if data was lost, %s", err, advice, rejoinAdvice)
}

// dropPageCache makes the kernel read a file from the disk again. After a failed fsync Linux marks the pages
// clean that it could not write (fsync(2), "EIO"): a daemon that comes back on the same boot would read
// what was never stored, and count on it. Pages that are clean are dropped (posix_fadvise(2)).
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
