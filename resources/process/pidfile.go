package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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
	return sv.stalePIDFileError(r, statusJob, sv.runTracedProbe(probeCtx, statusJob))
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

const (
	// maxPIDFiles is the maximum number of pid files that are recorded for a service.
	maxPIDFiles = 8
	// pidFileAgeSlack is how much older than its process a pid file may appear, to allow for clock inaccuracy.
	pidFileAgeSlack = 2 * time.Second
)

// classifyPIDFiles returns the PIDs of the existing processes that files name. A PID is in reused if every file
// that names it was written before the process started, so that the files refer to a process that has exited.
// Otherwise it is in current. skew is how far the clock may have been stepped in the meantime.
func classifyPIDFiles(files []string, skew time.Duration) (current, reused map[int]bool) {
	current, reused = map[int]bool{}, map[int]bool{}
	for _, f := range files {
		pid := readPIDFile(f)
		x, ok := readProc(pid)
		st, err := os.Stat(f)
		if pid <= 1 || !ok || err != nil {
			continue
		}
		if x.startTime().Sub(st.ModTime()) > pidFileAgeSlack+skew {
			reused[pid] = true
		} else {
			current[pid] = true
		}
	}
	for pid := range current {
		delete(reused, pid)
	}
	return current, reused
}

// readPIDFile returns the number at the start of a file, or 0 if there is none.
func readPIDFile(file string) int {
	st, err := os.Stat(file)
	if err != nil || !st.Mode().IsRegular() || st.Size() == 0 || st.Size() > 4096 {
		return 0
	}
	b, _ := os.ReadFile(file)
	f := strings.Fields(string(b))
	if len(f) == 0 {
		return 0
	}
	pid, err := strconv.Atoi(f[0])
	if err != nil {
		return 0
	}
	return pid
}

// findPIDFiles returns the pid files that name one of procs. It checks the known files and the usual locations:
// /run, and the working directories of the main processes, where databases keep theirs.
func findPIDFiles(procs []knownProc, known []string) []string {
	var out []string
	patterns := append([]string{"/run/*.pid", "/run/*/*.pid"}, known...)
	for _, x := range procs {
		if dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", x.PID)); err == nil && dir != "/" && x.Program != "" {
			patterns = append(patterns, filepath.Join(dir, "*.pid"))
		}
	}
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, f := range files {
			pid := readPIDFile(f)
			if !slices.Contains(out, f) && slices.ContainsFunc(procs, func(x knownProc) bool { return x.PID == pid }) {
				out = append(out, f)
			}
		}
	}
	return out[:min(len(out), maxPIDFiles)]
}
