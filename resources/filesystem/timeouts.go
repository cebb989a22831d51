package filesystem

import (
	"context"
	"time"
)

const (
	// mountTimeout is what the OCF agent Filesystem asks for in its metadata, for a mount and for an unmount.
	mountTimeout = time.Minute
	// fsckTimeout is the time for a start that may check the whole file system; systemd-fsck has no limit at all.
	fsckTimeout = 30 * time.Minute
)

// Least is the time that a mount and an unmount need. Writing may take longer, and then gets more time (ErrAdvancing).
func (f *Filesystem) Least(context.Context) (start, stop time.Duration) {
	start = max(mountTimeout, 2*f.opt.DeviceWait) // which has at most half of it
	if f.opt.Fsck == FsckPreen {
		start = max(start, fsckTimeout)
	}
	return start, mountTimeout
}
