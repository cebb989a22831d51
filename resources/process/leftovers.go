package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// leftoverGrace is how long processes that outlive a stop are left alone: most services end, or write out, without
	// being asked again.
	leftoverGrace = 3 * time.Second
	// idlePollThreshold is in how many looks in a row nothing may write before a service counts as idle: 3 s with full pauses.
	// On a disk that is full of others' data a service stands still for seconds, and then goes on.
	idlePollThreshold = 6
)

// leftoverState are the processes that are left when a service's own stop is over: a database that writes out, or a log
// process, a hung daemon, or the workers of a killed main process, which nobody ends.
type leftoverState struct {
	// serviceFailed says that the service had failed before it was stopped: there is nothing to wait for.
	serviceFailed bool
	// nextStatusAt is when its program is asked whether it has stopped.
	nextStatusAt time.Time
	// serviceStopped says that its program says that it has stopped.
	serviceStopped bool
	// signaled are the processes that were asked to end.
	signaled []Proc
	// idlePolls is in how many looks in a row nothing of it wrote, or waited for a disk.
	idlePolls int
}

// terminateLeftovers sends SIGTERM to what is left of a stopped service, once to each process. One that is writing out has
// had it before, and goes on. Children are left to their parents, as long as those live.
func (sv *Supervisor) terminateLeftovers(ctx context.Context, st *stopState, list []Proc, isWriting bool) {
	l := &st.leftovers
	if l.idlePolls++; isWriting || slices.ContainsFunc(list, isWaitingForDisk) {
		l.idlePolls = 0
	}
	if !l.serviceStopped {
		if time.Now().Before(l.nextStatusAt) {
			return
		}
		l.serviceStopped = l.serviceFailed
		if !l.serviceStopped && st.stopErr == nil {
			answer, _ := sv.queryStatus(ctx, st.Stopping)
			l.serviceStopped = answer == AnswerStopped || answer == AnswerDead
		}
		if l.nextStatusAt = time.Now().Add(leftoverGrace); !l.serviceStopped {
			return
		}
	}
	var targets []Proc
	for _, x := range list {
		p, ok := readProc(x.PID)
		child := slices.ContainsFunc(list, func(o Proc) bool { return o.PID == p.parent })
		if !ok || child || slices.Contains(l.signaled, x) || l.idlePolls < idlePollThreshold && !handlesSIGTERM(x.PID) {
			continue
		}
		targets = append(targets, x)
	}
	if len(targets) == 0 {
		return
	}
	l.signaled = append(l.signaled, targets...)
	sv.log.Info("a service has stopped but left processes behind; sending them SIGTERM", "resource", st.Resource,
		"processes", DescribeProcs(targets))
	signalAll(targets, unix.SIGTERM)
	signalAll(targets, unix.SIGCONT) // one that was suspended would not notice
}

// isWaitingForDisk reports whether a process is in an uninterruptible wait (state D, proc_pid_stat(5)): on a slow or busy
// disk a service writes for seconds without making progress.
func isWaitingForDisk(x Proc) bool {
	p, ok := readProc(x.PID)
	return ok && p.state == 'D'
}

// handlesSIGTERM reports whether a process handles SIGTERM itself: any other one would be cut off in the middle of what it
// writes. One that blocks it may only be about to start a program (bash, jobs.c, make_child).
func handlesSIGTERM(pid int) bool {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for l := range strings.Lines(string(b)) {
		switch name, mask, _ := strings.Cut(l, ":"); name {
		case "SigIgn", "SigCgt": // proc_pid_status(5)
			if set, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64); err == nil && set&(1<<(unix.SIGTERM-1)) != 0 {
				return true
			}
		}
	}
	return false
}
