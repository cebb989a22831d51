package filesystem

import (
	"context"
	"time"
)

const (
	// mountTimeout is the timeout that the OCF agent Filesystem recommends in its metadata, for both mounting
	// and unmounting.
	mountTimeout = time.Minute
	// fsckTimeout is the timeout for a start that may check the whole file system. For comparison, systemd-fsck
	// has no limit at all.
	fsckTimeout = 30 * time.Minute
)

// Least implements resources.TimeoutAdvisor. It returns the minimum timeouts for mounting and unmounting. A
// stop that needs longer to flush data is given more time (see resources.ErrAdvancing).
func (f *Filesystem) Least(context.Context) (start, stop time.Duration, err error) {
	start = max(mountTimeout, 2*f.opt.DeviceWait) // The wait for the device may use only half of the start timeout.
	if f.opt.Fsck == FsckPreen {
		start = max(start, fsckTimeout)
	}
	return start, mountTimeout, nil
}
