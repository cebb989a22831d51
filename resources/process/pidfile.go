package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// CheckStalePIDFile returns an error if a status of "running" rests only on a pid file that is older than the
// process it names. After a machine crash, the PID in such a file can belong to an unrelated process, which the
// service's stop action would then kill. The error names that process. Call CheckStalePIDFile when the program
// reports a running service whose processes are unknown.
func (sv *Supervisor) CheckStalePIDFile(ctx context.Context, r ids.Resource, statusJob Job) error {
	probeCtx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(r, minStatusTime))
	defer cancel()
	return sv.stalePIDFileError(r, statusJob, sv.runProbe(probeCtx, statusJob))
}

// stalePIDFileError is CheckStalePIDFile for a status action that has already been run.
func (sv *Supervisor) stalePIDFileError(r ids.Resource, statusJob Job, status probeResult) error {
	queried, files := status.queriedPIDs()
	_, stale := classifyPIDFiles(files, clockStepSinceBoot())
	serviceProcs, err := sv.Processes(r)
	var others []Proc
	for pid := range queried {
		p, ok := readProc(pid)
		if !ok || !p.isRunning() {
			continue
		}
		if err != nil || !stale[pid] || slices.Contains(serviceProcs, p.Proc) {
			return nil
		}
		others = append(others, p.Proc)
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("%s mistakes %s for the service because a stale pid file contains its process ID: remove the pid file",
		statusJob.Path, DescribeProcs(others))
}

// clockStepSinceBoot estimates how far the wall clock has been stepped since boot. A pid file that was written
// before the step looks older or newer than it is.
//
// The estimate uses the modification time of /dev/zero, which the kernel creates during boot
// (drivers/base/devtmpfs.c) and which nothing changes afterward. If something else created the file, as in a
// container, the estimate is too large, which only means that fewer pid files are recognized as stale.
func clockStepSinceBoot() time.Duration {
	st, err := os.Stat("/dev/zero")
	var up unix.Timespec
	if err == nil {
		err = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up)
	}
	if err != nil {
		return 1 << 62 // The step is unknown, so no pid file counts as stale.
	}
	return time.Until(st.ModTime().Add(time.Duration(up.Nano()))).Abs()
}
