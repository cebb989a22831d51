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
	// leftoverGrace is how long processes that outlive a stop action are left alone. Most services exit, or
	// flush their data, without a further signal.
	leftoverGrace = 3 * time.Second
	// idlePollThreshold is the number of consecutive polls without writes after which a service counts as idle,
	// which is 3 s at maxPollInterval. On a disk that is busy with other data, a service can stall for seconds
	// and then continue.
	idlePollThreshold = 6
)

// leftoverState tracks the processes that remain after a service's stop action has returned. They may be a
// database that is flushing its data, or processes that nothing else will end: a logger, a hung daemon, or the
// workers of a killed main process.
type leftoverState struct {
	// serviceFailed means that the service had already failed before the stop, so there is nothing to wait for.
	serviceFailed bool
	// nextStatusAt is when to check next whether the service has stopped.
	nextStatusAt time.Time
	// serviceStopped means that the service had failed, or that its program has reported it as stopped.
	serviceStopped bool
	// signaled lists the processes that have been sent SIGTERM.
	signaled []Proc
	// idlePolls counts the consecutive polls in which no process was writing or waiting for a disk.
	idlePolls int
}

// terminateLeftovers sends SIGTERM to the remaining processes of a stopped service, at most once to each. A
// process that is flushing its data has already received that signal and continues. A process that does not
// handle SIGTERM is spared until the service is idle, and a child is left to its parent while the parent is
// alive.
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
	signalAll(targets, unix.SIGCONT) // A suspended process would not notice SIGTERM.
}

// isWaitingForDisk reports whether a process is in uninterruptible sleep (state D, see proc_pid_stat(5)). On a
// slow or busy disk, a service can be writing for seconds without visible progress.
func isWaitingForDisk(x Proc) bool {
	p, ok := readProc(x.PID)
	return ok && p.state == 'D'
}

// handlesSIGTERM reports whether a process catches or ignores SIGTERM. The signal would end any other process
// in the middle of a write. Blocking the signal does not count, because the process may merely be about to
// start a program (see make_child in bash's jobs.c).
func handlesSIGTERM(pid int) bool {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for l := range strings.Lines(string(b)) {
		switch name, mask, _ := strings.Cut(l, ":"); name {
		case "SigIgn", "SigCgt": // See proc_pid_status(5).
			if set, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64); err == nil && set&(1<<(unix.SIGTERM-1)) != 0 {
				return true
			}
		}
	}
	return false
}
