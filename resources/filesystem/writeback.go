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
	"github.com/picket-ha/picket/resources/meter"
)

// What is written back is what a stop may have to wait for longer than anybody foresaw: the machine's memory holds more
// than a slow disk takes in a minute. As long as the disk takes it, the stop has not failed.

// writebackError is an error of a stop that only the kernel holds up, because it writes.
type writebackError struct{ error }

func (p writebackError) Unwrap() error { return p.error }

// markIfAdvancing marks the error of a stop that ran out of time while its disk was being written, and nobody but the kernel
// used it.
func (f *Filesystem) markIfAdvancing(ctx context.Context, err error, m *meter.Meter) error {
	var p writebackError
	if err == nil || !errors.As(err, &p) && (ctx.Err() == nil || !f.ops.isFlushing()) || !m.IsProgressing() {
		return err
	}
	return fmt.Errorf("%w: the data written to %s is still being flushed to the disk: %w", resources.ErrAdvancing, f.opt.Mount, err)
}

// bytesWritten counts the bytes that went to the disk, or the server, of the file system.
func (f *Filesystem) bytesWritten() uint64 {
	if f.isRemote() {
		return f.sys.Sent(f.opt.Mount)
	}
	return f.sys.Written(f.getMounted().dev, devicePath(f.opt.Device))
}

// isWaitingOnlyForKernel reports whether the processes that used the file system were told to end, and no others came. They go
// as soon as the kernel lets them, which may write for them, or for the stop itself, until then.
func (s *stopState) isWaitingOnlyForKernel() bool {
	return s.respawns == 0 && (s.killRounds <= 1 || len(s.kernelUses) == 0) &&
		!slices.ContainsFunc(s.holders, func(h holder) bool { return h.pid == 1 || h.pid == os.Getpid() })
}

// Written reads the sectors, of 512 bytes whatever the disk has, that a device or a partition was given
// (Documentation/block/stat.rst).
func (k *kernel) Written(d devno, path string) uint64 {
	if d == (devno{}) {
		d, _, _ = k.Device(path) // without one nothing is found below
	}
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", d.major, d.minor))
	if w := strings.Fields(string(b)); err == nil && len(w) > 6 {
		n, _ := strconv.ParseUint(w[6], 10, 64) // 0 moves nothing
		return n * 512
	}
	return 0
}

// Sent reads the bytes that the NFS client has written to the server of a mount (nfs_show_stats in fs/nfs/super.c).
func (*kernel) Sent(point string) uint64 {
	b, err := os.ReadFile("/proc/self/mountstats")
	if err != nil {
		return 0
	}
	return parseNFSBytesSent(string(b), point)
}

// parseNFSBytesSent finds the bytes in the text of mountstats: the sixth number after "bytes:" is what went to the server.
func parseNFSBytesSent(stats, point string) uint64 {
	inMount := false
	for line := range strings.Lines(stats) {
		w := strings.Fields(line)
		switch {
		case len(w) > 4 && w[0] == "device":
			i := slices.Index(w, "on")
			inMount = i > 0 && i+1 < len(w) && unescape(w[i+1]) == point
		case inMount && len(w) > 6 && w[0] == "bytes:":
			n, _ := strconv.ParseUint(w[6], 10, 64)
			return n
		}
	}
	return 0
}
