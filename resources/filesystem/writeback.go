package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/mounttable"
	"github.com/picket-ha/picket/resources/meter"
)

// A stop may have to wait for writeback much longer than any timeout foresees, because the page cache can hold
// more data than a slow disk accepts in a minute. The stop has not failed as long as the disk keeps accepting
// data.

// writebackError wraps the error of a stop that no process or mount is known to block, so that the kernel's
// writeback may be the only cause of the delay.
type writebackError struct{ error }

func (p writebackError) Unwrap() error { return p.error }

// wrapIfStillFlushing wraps err in resources.ErrAdvancing if the stop timed out waiting only for the kernel, and m
// shows that data is still being written. Otherwise it returns err unchanged.
func (f *Filesystem) wrapIfStillFlushing(ctx context.Context, err error, m *meter.Meter) error {
	var p writebackError
	if err == nil || !errors.As(err, &p) && (ctx.Err() == nil || !f.ops.IsBlockedIn(stepUnmount, stepSync)) || !m.IsProgressing() {
		return err
	}
	return fmt.Errorf("%w: the data written to %s is still being flushed to the disk: %w", resources.ErrAdvancing, f.opt.Mount, err)
}

// bytesWritten returns the number of bytes written so far to the file system's disk or NFS server.
func (f *Filesystem) bytesWritten() uint64 {
	if f.isRemote() {
		return f.sys.BytesSentToServer(f.opt.Mount)
	}
	return f.sys.BytesWritten(f.getMountedDevice().dev, devicePath(f.opt.Device))
}

// isWaitingOnlyForKernel reports whether all processes that use the file system have been signaled and no new
// ones have replaced them. Such processes exit as soon as the kernel allows it, and until then the kernel may
// be writing data for them or for the stop itself. The result is false if a holder is process 1 or picket,
// which are never signaled, or if a kernel use remains after repeated attempts to release it.
func (s *stopState) isWaitingOnlyForKernel() bool {
	return s.respawns == 0 && (s.killRounds <= 1 || len(s.kernelUses) == 0) &&
		!slices.ContainsFunc(s.holders, func(h holder) bool { return h.pid == 1 || h.pid == os.Getpid() })
}

// BytesWritten implements system. It reads the count of written sectors of the device or partition from sysfs. These
// sectors are always 512 bytes, regardless of the disk's sector size (Documentation/block/stat.rst).
func (k *kernel) BytesWritten(d devno, path string) uint64 {
	if d == (devno{}) {
		d, _, _ = k.Device(path) // On error d stays zero, and the read below fails.
	}
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", d.major, d.minor))
	if w := strings.Fields(string(b)); err == nil && len(w) > 6 {
		n, _ := strconv.ParseUint(w[6], 10, 64) // On error n is 0, which shows no progress.
		return n * 512
	}
	return 0
}

// BytesSentToServer implements system. It reads the NFS client's statistics for the mount (nfs_show_stats in
// fs/nfs/super.c).
func (*kernel) BytesSentToServer(point string) uint64 {
	b, err := os.ReadFile("/proc/self/mountstats")
	if err != nil {
		return 0
	}
	return parseNFSBytesSent(string(b), point)
}

// parseNFSBytesSent returns the number of bytes written to the server for the mount at point, given the
// contents of /proc/self/mountstats. That is the sixth number after "bytes:". It returns 0 if the mount has no
// such line.
func parseNFSBytesSent(stats, point string) uint64 {
	inMount := false
	for line := range strings.Lines(stats) {
		w := strings.Fields(line)
		switch {
		case len(w) > 4 && w[0] == "device":
			i := slices.Index(w, "on")
			inMount = i > 0 && i+1 < len(w) && mounttable.Unescape(w[i+1]) == point
		case inMount && len(w) > 6 && w[0] == "bytes:":
			n, _ := strconv.ParseUint(w[6], 10, 64)
			return n
		}
	}
	return 0
}
