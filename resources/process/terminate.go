package process

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

// TerminateAll terminates every process of r. Processes of the service are sent SIGTERM and, shortly afterward,
// SIGKILL; those of probes are killed at once. It returns nil only if no process remains.
func (sv *Supervisor) TerminateAll(ctx context.Context, r ids.Resource) error {
	return errors.Join(sv.terminateClass(ctx, r, classService), sv.terminateClass(ctx, r, classProbe))
}

// terminateClass is TerminateAll for one class of processes. It also removes their cgroups.
func (sv *Supervisor) terminateClass(ctx context.Context, r ids.Resource, c jobClass) error {
	began := time.Now()
	killAt := began.Add(timeLeft(ctx, 4*sigtermGrace) / 4)
	sentTerm, emptyPolls := false, 0
	mustNotify := c == classService && sv.opt.Killed != nil
	for {
		found, err := sv.scanProcs(r, c)
		if err != nil {
			return err
		}
		list := found.procs
		if len(list) > 0 {
			emptyPolls = 0
		} else if emptyPolls++; !found.keeperAlive || emptyPolls > maxEmptyPolls {
			sv.reapInheritedKeepers()
			sv.removeCgroups(r, c)
			return nil
		}
		switch {
		case len(list) == 0:
		case !sentTerm && c == classService:
			sv.log.Warn("terminating the remaining processes of a resource",
				"code", reason.StopForced, "resource", r, "processes", DescribeProcs(list))
			signalAll(list, unix.SIGTERM)
		case c == classProbe || time.Now().After(killAt):
			if sv.killProcs(r, c, list); mustNotify {
				sv.opt.Killed(r, DescribeProcs(list))
			}
			mustNotify = false
		}
		sentTerm = sentTerm || len(list) > 0
		if !bounded.Sleep(ctx, pollInterval) {
			if len(list) == 0 {
				return fmt.Errorf("the last process of %s is still exiting", r)
			}
			return fmt.Errorf("processes of %s are still running: %s", r, DescribeProcs(list))
		}
	}
}

// reapInheritedKeepers reaps the inherited keepers that have exited, without blocking.
func (sv *Supervisor) reapInheritedKeepers() {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.inheritedKeepers = slices.DeleteFunc(sv.inheritedKeepers, func(pid int) bool {
		got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
		return got == pid || err != nil
	})
}

// killProcs sends SIGKILL to the processes in list, and to their whole cgroup at once if the kernel supports
// that.
func (sv *Supervisor) killProcs(r ids.Resource, c jobClass, list []Proc) {
	if sv.baseCgroup != "" {
		killCgroup(sv.cgroupDir(r, c))
	}
	signalAll(list, unix.SIGKILL)
}

// Once cgroup.kill has been written, some kernels kill every process that is created in that cgroup with CLONE_INTO_CGROUP
// (kill_seq in kernel/cgroup/cgroup.c). Such a cgroup is therefore marked, and until it can be removed, each program starts
// in a new one below it.
const (
	killedAttribute = "user.picket.killed"
	afterKillPrefix = "after-kill-"
)

// killCgroup kills all processes in a cgroup at once, if the kernel supports that.
func killCgroup(dir string) {
	if unix.Setxattr(dir, killedAttribute, []byte("1"), 0) == nil {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
	}
}

// startableCgroup returns dir, or a new path below it if dir has been killed.
func startableCgroup(dir string) string {
	if _, err := unix.Getxattr(dir, killedAttribute, nil); err != nil {
		return dir
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), afterKillPrefix) {
			_ = os.Remove(filepath.Join(dir, e.Name())) // This fails while the cgroup has processes.
		}
	}
	return filepath.Join(dir, afterKillPrefix+rand.Text())
}
