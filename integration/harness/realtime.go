package harness

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/bounded"
)

// DaemonPIDs returns the pids of the lab's picket daemons, which are descendants of this process.
func DaemonPIDs() []int { return findDescendants("picket daemon") }

// findDescendants returns the sorted pids of the descendants of this process whose command line contains
// cmdline.
func findDescendants(cmdline string) []int {
	list, _ := os.ReadDir("/proc")
	var out []int
	for _, e := range list {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		argv, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if strings.Contains(strings.ReplaceAll(string(argv), "\x00", " "), cmdline) && isDescendant(pid) {
			out = append(out, pid)
		}
	}
	slices.Sort(out)
	return out
}

// isDescendant reports whether pid is this process or one of its descendants.
func isDescendant(pid int) bool {
	for pid != os.Getpid() {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		_, rest, _ := strings.Cut(string(stat), ") ")
		var state string
		if _, err := fmt.Sscan(rest, &state, &pid); err != nil {
			return false
		}
	}
	return true
}

// MakeDaemonsRealtime gives the lab's daemons real-time scheduling. A daemon normally does this itself, but it
// lacks the privilege in the lab's user namespace. New threads inherit the policy. The daemons' memory stays
// unlocked, because another process cannot lock it.
func MakeDaemonsRealtime() error { return setRealtimePriority("picket daemon", 1) }

// KeepDaemonsRealtime calls MakeDaemonsRealtime until ctx is done, so that restarted daemons get their scheduling too.
// The daemons' timeouts assume that scheduling. Without root, they compete with everything else.
func KeepDaemonsRealtime(ctx context.Context) {
	for os.Geteuid() == 0 {
		if all, realtime := CountRealtimeThreads(); realtime < all {
			_ = MakeDaemonsRealtime() // A container may forbid it even to root.
		}
		if !bounded.Sleep(ctx, 500*time.Millisecond) {
			return
		}
	}
}

// MakePeerRealtime gives another product's daemon the scheduling that picket's daemons have.
// program is a part of its command line.
func MakePeerRealtime(program string) error { return setRealtimePriority(program, 1) }

// PrioritizeOverDaemons gives the processes whose command line contains program a higher real-time priority
// than the daemons. It is meant for a client that would have its own machine in production, and that could
// observe nothing here while the daemons use all CPUs.
func PrioritizeOverDaemons(program string) error { return setRealtimePriority(program, 2) }

func setRealtimePriority(program string, priority uint32) error {
	for range 3 { // repeat, in case a thread created another before its own policy was changed
		for _, pid := range findDescendants(program) {
			if err := setThreadPriorities(threads(pid), priority); err != nil {
				return fmt.Errorf("make %s realtime (needs root): %w", program, err)
			}
		}
	}
	return nil
}

func setThreadPriorities(tids []int, priority uint32) error {
	for _, tid := range tids {
		attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: priority}
		if err := unix.SchedSetAttr(tid, &attr, 0); err != nil && err != unix.ESRCH {
			return err
		}
	}
	return nil
}

// CountRealtimeThreads returns the number of the daemons' threads and how many of them have real-time
// scheduling.
func CountRealtimeThreads() (all, realtime int) {
	for _, pid := range DaemonPIDs() {
		for _, tid := range threads(pid) {
			if a, err := unix.SchedGetAttr(tid, 0); err == nil {
				all++
				if a.Policy == unix.SCHED_RR {
					realtime++
				}
			}
		}
	}
	return all, realtime
}

// threads returns the threads of a process.
func threads(pid int) []int {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil
	}
	defer dir.Close()
	list, _ := dir.Readdirnames(-1)
	var out []int
	for _, e := range list {
		if tid, err := strconv.Atoi(e); err == nil {
			out = append(out, tid)
		}
	}
	return out
}
