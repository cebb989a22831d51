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

// CheckStalePIDFile is to be called if a service's own program says that it runs, and its processes are not known. The error
// names the process that the program takes for the service, if only a pid file that is older than that process says so:
// after a crash of the machine the number in it is another's. A stop of the service would end that process.
func (sv *Supervisor) CheckStalePIDFile(ctx context.Context, r ids.Resource, statusJob Job) error {
	probeCtx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(r, minStatusTime))
	defer cancel()
	return sv.stalePIDFileError(r, statusJob, sv.runProbe(probeCtx, statusJob))
}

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

// clockStepSinceBoot is by how much the clock was set since the boot, at least: a pid file that was written before that looks older,
// or newer, than it is. The kernel makes /dev/zero as it boots (drivers/base/devtmpfs.c), and nothing changes its time.
// If somebody else has made it, as in a container, the skew comes out too long, which only makes the result less
// certain.
func clockStepSinceBoot() time.Duration {
	st, err := os.Stat("/dev/zero")
	var up unix.Timespec
	if err == nil {
		err = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up)
	}
	if err != nil {
		return 1 << 62 // nothing is sure
	}
	return time.Until(st.ModTime().Add(time.Duration(up.Nano()))).Abs()
}
