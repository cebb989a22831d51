package systemd

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// A program that a service starts with su(1) or runuser(1) leaves the service's cgroup: pam_systemd opens a
// login session, and logind moves the program to session-N.scope. systemd then no longer associates the program
// with the service, so it could report a crashed database as active, or a running one as stopped. To prevent
// that, the code in this file follows the processes of a service and their children while the service starts.

// trackLoginSessions follows the processes of the family's required services in the background. The returned
// function ends the tracking and records the login sessions to which those processes have moved.
func (u *Unit) trackLoginSessions(ctx context.Context, f unitFamily) (stop func()) {
	// logind is not running, so pam_systemd does nothing (see logind_running in systemd's login-util.c).
	if !u.pathExists("/run/systemd/seats") {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	found := map[string][]string{}
	go func() {
		defer close(ended)
		l := &reconnectingManager{dial: u.opt.Dial}
		defer l.Close()
		seen, groups, mains := map[string]map[int]string{}, map[string]string{}, map[string]int{}
		var nextQuery time.Time
		for pause := pollInterval / 10; ctx.Err() == nil; {
			now := time.Now()
			for _, n := range f.requiredServices() {
				if seen[n.ID] == nil {
					seen[n.ID] = map[int]string{}
				}
				if now.After(nextQuery) {
					groups[n.ID], mains[n.ID], _ = l.Group(ctx, n.ID)
				}
				found[n.ID] = u.scanForSessions(groups[n.ID], mains[n.ID], seen[n.ID], found[n.ID])
			}
			if now.After(nextQuery) { // Query less and less often, because each query keeps PID 1 busy.
				nextQuery, pause = now.Add(pause), min(pause*3/2, pollInterval)
			}
			bounded.Sleep(ctx, pollInterval/10)
		}
	}()
	return func() {
		cancel()
		<-ended
		for name, sessions := range found {
			if len(sessions) == 0 {
				continue
			}
			u.log.Info("the unit's processes moved to a login session, where picket tracks them unless you restart the unit with systemctl; "+
				"set User= in the unit to keep them in its cgroup",
				"unit", name, "sessions", fmt.Sprint(sessions))
			if _, err := writeIfChanged(u.sessionsFile(name), strings.Join(sessions, "\n")+"\n"); err != nil {
				u.log.Error("failed to record the login sessions of the unit",
					"code", reason.ProcessTrackingFailed, "unit", name, "err", err)
			}
		}
	}
}

// scanForSessions adds the processes in a cgroup, the main process and all their descendants to seen. It
// returns sessions extended by the login sessions that any of them is in. The map seen holds the start time of
// each PID, because PIDs are reused.
func (u *Unit) scanForSessions(group string, main int, seen map[int]string, sessions []string) []string {
	var pids []int
	if filepath.Clean("/"+group) != "/" {
		pids, _ = u.cgroupProcesses(group)
	}
	if main > 0 {
		pids = append(pids, main)
	}
	for _, pid := range pids {
		if _, known := seen[pid]; !known {
			seen[pid] = u.processStartTime(pid)
		}
	}
	next := make([]int, 0, len(seen))
	for pid := range seen {
		next = append(next, pid)
	}
	for ; len(next) > 0; next = next[1:] {
		pid := next[0]
		if seen[pid] == "" || u.processStartTime(pid) != seen[pid] {
			continue
		}
		if s := u.suSessionCgroup(pid); s != "" && !slices.Contains(sessions, s) {
			sessions = append(sessions, s)
		}
		lists, _ := filepath.Glob(fmt.Sprintf("%s/proc/%d/task/*/children", u.opt.Root, pid))
		for _, l := range lists {
			b, _ := os.ReadFile(l)
			for c := range strings.FieldsSeq(string(b)) {
				child, err := strconv.Atoi(c)
				if _, known := seen[child]; err == nil && !known {
					seen[child] = u.processStartTime(child)
					next = append(next, child)
				}
			}
		}
	}
	return sessions
}

// processStartTime returns the start time of a process (field 22 of the stat file in proc(5)), or "" if the
// process is gone.
func (u *Unit) processStartTime(pid int) string {
	b, err := os.ReadFile(fmt.Sprintf("%s/proc/%d/stat", u.opt.Root, pid))
	if err != nil {
		return ""
	}
	f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(f) < 20 {
		return ""
	}
	return f[19]
}

// suSessionCgroup returns the cgroup of a process if the process is su or runuser and is in a login session,
// and "" otherwise. Other sessions, such as those of sshd or cron, belong to users, who may log in while the
// service starts.
func (u *Unit) suSessionCgroup(pid int) string {
	name, _ := os.ReadFile(fmt.Sprintf("%s/proc/%d/comm", u.opt.Root, pid))
	if !slices.Contains([]string{"su", "runuser"}, strings.TrimSpace(string(name))) {
		return ""
	}
	b, _ := os.ReadFile(fmt.Sprintf("%s/proc/%d/cgroup", u.opt.Root, pid))
	for l := range strings.Lines(string(b)) {
		f := strings.SplitN(strings.TrimSpace(l), ":", 3)
		if len(f) < 3 || f[0] != "0" && f[1] != "name=systemd" {
			continue
		}
		if ok, _ := filepath.Match("session-*.scope", filepath.Base(f[2])); ok {
			return f[2]
		}
	}
	return ""
}

// sessionsFile returns the path of the file that records a service's login sessions across restarts of the
// daemon. The file is in the drop-in directory, where systemd reads only *.conf files.
func (u *Unit) sessionsFile(name string) string { return u.runtimePath(name + ".d/picket-sessions") }

// recordedSessions returns the cgroups of the login sessions that were recorded when a service was started.
func (u *Unit) recordedSessions(name string) []string {
	b, _ := os.ReadFile(u.sessionsFile(name))
	return strings.Fields(string(b))
}

// waitCgroupsEmpty waits until the cgroups contain no processes, ctx ends, or the time end passes, unless that
// is zero. At termAt, it sends SIGTERM to the remaining processes, as systemd does within a unit. Processes
// that are still left at the end are not an error, but if they are writing to disk, the result may wrap
// [resources.ErrAdvancing].
func (u *Unit) waitCgroupsEmpty(ctx context.Context, groups []string, termAt, end time.Time) error {
	for signaled := false; ; {
		var left []int
		for _, g := range groups {
			if path.Clean("/"+g) == "/" { // The service has no cgroup.
				continue
			}
			pids, err := u.cgroupProcesses(g)
			if err != nil {
				return fmt.Errorf("cannot list the remaining processes of %s: %w", u.opt.Unit, err)
			}
			left = append(left, pids...)
		}
		now := time.Now()
		if len(left) == 0 || ctx.Err() != nil || !end.IsZero() && now.After(end) {
			if len(left) > 0 && ctx.Err() == nil && u.grace.ShouldExtend(u.writeMeter) {
				return fmt.Errorf("%w: the unit's processes are writing to disk", resources.ErrAdvancing)
			}
			return nil // The caller kills whatever is left.
		}
		if !signaled && now.After(termAt) {
			signaled = true
			for _, pid := range left {
				if pid > 1 && pid != os.Getpid() {
					_ = unix.Kill(pid, unix.SIGTERM)
					_ = unix.Kill(pid, unix.SIGCONT) // A suspended process would not notice SIGTERM.
				}
			}
		}
		bounded.Sleep(ctx, pollInterval/10)
	}
}
