package harness

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// daemonPIDs lists the picket daemons of the lab, which are descendants of this process.
func daemonPIDs() []int { return findDescendants("picket daemon") }

// findDescendants lists the descendants of this process whose command line has some words.
func findDescendants(cmdline string) []int {
	list, _ := os.ReadDir("/proc")
	parent, argv := map[int]int{}, map[int]string{}
	for _, e := range list {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		_, rest, _ := strings.Cut(string(stat), ") ")
		if f := strings.Fields(rest); len(f) > 1 {
			parent[pid], _ = strconv.Atoi(f[1])
		}
		cmd, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		argv[pid] = strings.ReplaceAll(string(cmd), "\x00", " ")
	}
	var out []int
	for pid := range parent {
		if !strings.Contains(argv[pid], cmdline) {
			continue
		}
		for p := pid; p > 1; p = parent[p] {
			if p == os.Getpid() {
				out = append(out, pid)
				break
			}
		}
	}
	slices.Sort(out)
	return out
}

// MakeDaemonsRealtime does to the daemons from outside what they do to themselves where they are allowed to; in
// the lab's user namespaces they are not. Threads that come later inherit it. Memory cannot be locked
// from outside.
func MakeDaemonsRealtime() error { return setRealtimePriority("picket daemon", 1) }

// PrioritizeOverDaemons lets a program go before the daemons, by words of its command line: a client that has its own machine
// elsewhere would see nothing here while they use all processors.
func PrioritizeOverDaemons(program string) error { return setRealtimePriority(program, 2) }

func setRealtimePriority(program string, priority uint32) error {
	for range 3 { // a thread that was made meanwhile, by one that had no turn yet
		for _, pid := range findDescendants(program) {
			for _, tid := range goroutineThreads(pid) {
				attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: priority}
				if err := unix.SchedSetAttr(tid, &attr, 0); err != nil && err != unix.ESRCH {
					return fmt.Errorf("make %s realtime (needs root): %w", program, err)
				}
			}
		}
	}
	return nil
}

// CountRealtimeThreads counts the threads of the daemons, and those that are realtime.
func CountRealtimeThreads() (all, realtime int) {
	for _, pid := range daemonPIDs() {
		for _, tid := range goroutineThreads(pid) {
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

// goroutineThreads lists the threads that run goroutines: all but the second that a Go program made, which looks after the
// others.
func goroutineThreads(pid int) []int {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil
	}
	defer dir.Close()
	list, _ := dir.Readdirnames(-1)
	var out []int
	for i, e := range list {
		if tid, err := strconv.Atoi(e); err == nil && i != 1 {
			out = append(out, tid)
		}
	}
	return out
}
