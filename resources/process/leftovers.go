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
	// leftAloneFor is how long processes that outlive a stop are left alone: most services end, or write out, without
	// being asked again.
	leftAloneFor = 3 * time.Second
	// idleLooks is in how many looks in a row nothing may write before a service counts as idle: 3 s with full pauses.
	// On a disk that is full of others' data a service stands still for seconds, and then goes on.
	idleLooks = 6
)

// leftovers are the processes that are left when a service's own stop is over: a database that writes out, or a log
// process, a hung daemon, or the workers of a killed main process, which nobody ends.
type leftovers struct {
	// failed says that the service had failed before it was stopped: there is nothing to wait for.
	failed bool
	// next is when its program is asked whether it has stopped.
	next time.Time
	// over says that its program says that it has stopped.
	over bool
	// told are the processes that were asked to end.
	told []Proc
	// idle is in how many looks in a row nothing of it wrote, or waited for a disk.
	idle int
}

// terminateLeft sends SIGTERM to what is left of a stopped service, once to each process. One that is writing out has
// had it before, and goes on. Children are left to their parents, as long as those live.
func (h *Supervisor) terminateLeft(ctx context.Context, v *stopState, list []Proc, writes bool) {
	l := &v.left
	if l.idle++; writes || slices.ContainsFunc(list, waitsForDisk) {
		l.idle = 0
	}
	if !l.over {
		if time.Now().Before(l.next) {
			return
		}
		l.over = l.failed
		if !l.over && v.stop == nil {
			says, _ := h.ask(ctx, v.Stopping)
			l.over = says == Gone || says == Dead
		}
		if l.next = time.Now().Add(leftAloneFor); !l.over {
			return
		}
	}
	var tell []Proc
	for _, x := range list {
		p, ok := readProc(x.PID)
		child := slices.ContainsFunc(list, func(o Proc) bool { return o.PID == p.parent })
		if !ok || child || slices.Contains(l.told, x) || l.idle < idleLooks && !handlesTerm(x.PID) {
			continue
		}
		tell = append(tell, x)
	}
	if len(tell) == 0 {
		return
	}
	l.told = append(l.told, tell...)
	h.log.Info("a service has stopped but left processes behind; sending them SIGTERM", "resource", v.Resource,
		"processes", Name(tell))
	signalAll(tell, unix.SIGTERM)
	signalAll(tell, unix.SIGCONT) // one that was suspended would not notice
}

// waitsForDisk reports whether a process is in an uninterruptible wait (state D, proc_pid_stat(5)): on a slow or busy
// disk a service writes for seconds without making progress.
func waitsForDisk(x Proc) bool {
	p, ok := readProc(x.PID)
	return ok && p.state == 'D'
}

// handlesTerm reports whether a process handles SIGTERM itself: any other one would be cut off in the middle of what it
// writes. One that blocks it may only be about to start a program (bash, jobs.c, make_child).
func handlesTerm(pid int) bool {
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
