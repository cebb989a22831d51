package machine

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// The section "Realtime scheduling" in docs/timing.md explains these values to users.
const (
	// rtPriority is the lowest SCHED_RR priority (1 to 99, see sched(7)). It ranks above every ordinary program
	// and below the kernel's own threads, which have priorities of 50 and higher.
	rtPriority = 1
	// highNice is the nice value that is used if SCHED_RR is refused (-20 to 19, see setpriority(2)).
	highNice = -10
	// maxProcs limits the number of cores that the daemon can occupy, because it has priority over the services
	// and must leave cores for them. minProcs lets one thread wait for the disk in a system call while another
	// sends heartbeats.
	maxProcs, minProcs = 4, 2
	// memoryLimit is the Go runtime's soft memory limit, in bytes. The systemd unit exempts the daemon from the
	// OOM killer, so the daemon limits itself. A cluster with 200 groups needs a tenth of this amount.
	memoryLimit = 256 << 20
)

// Scheduling describes how the kernel schedules a process. It is shown by picket doctor and in the metrics.
type Scheduling struct {
	// Threads is the number of threads, and Urgent is the number of those that run as SCHED_RR or SCHED_FIFO.
	Threads, Urgent int
	// Nice is the highest nice value among the threads, from -20 to 19. It affects only threads without
	// realtime scheduling.
	Nice int
	// Locked is true if the process's memory is locked (mlockall(2)), so that no page has to be read from disk.
	Locked bool
	// RTPrioLimit and MemlockLimit are soft limits (getrlimit(2)). RTPrioLimit is RLIMIT_RTPRIO, from 0 to 99.
	// MemlockLimit is RLIMIT_MEMLOCK in bytes, or the largest uint64 if there is no limit. They do not apply to
	// processes with CAP_SYS_NICE and CAP_IPC_LOCK, respectively.
	RTPrioLimit, MemlockLimit uint64
}

// String returns a short summary of the scheduling and memory locking.
func (sched Scheduling) String() string {
	s := fmt.Sprintf("normal scheduling at nice %d", sched.Nice)
	if sched.Urgent > 0 {
		s = fmt.Sprintf("realtime scheduling for %d of %d threads", sched.Urgent, sched.Threads)
	}
	if sched.Locked {
		return s + ", memory locked"
	}
	return s + ", memory not locked"
}

// ReadScheduling returns the scheduling of a running process. It uses proc(5), sched_getattr(2) and prlimit(2).
func ReadScheduling(pid int) (Scheduling, error) {
	var r Scheduling
	list, err := listThreads(pid)
	if err != nil {
		return r, err
	}
	r.Nice = -20
	for _, tid := range list {
		a, err := unix.SchedGetAttr(tid, 0)
		if errors.Is(err, unix.ESRCH) {
			continue // The thread has exited.
		}
		if err != nil {
			return r, fmt.Errorf("read the scheduling of thread %d: %w", tid, err)
		}
		r.Threads++
		if a.Policy == unix.SCHED_RR || a.Policy == unix.SCHED_FIFO {
			r.Urgent++
		}
		r.Nice = max(r.Nice, int(a.Nice))
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return r, fmt.Errorf("read the locked memory size of process %d: %w", pid, err)
	}
	r.Locked = lockedKB(string(status)) > 0
	for id, to := range map[int]*uint64{unix.RLIMIT_RTPRIO: &r.RTPrioLimit, unix.RLIMIT_MEMLOCK: &r.MemlockLimit} {
		var l unix.Rlimit
		if err := unix.Prlimit(pid, id, nil, &l); err != nil {
			return r, fmt.Errorf("read the limits of process %d: %w", pid, err)
		}
		*to = l.Cur
	}
	return r, nil
}

// lockedKB returns the VmLck value from the text of /proc/PID/status. The value counts address space, not
// resident memory.
func lockedKB(status string) int {
	for l := range strings.Lines(status) {
		if v, ok := strings.CutPrefix(l, "VmLck:"); ok {
			n, _ := strconv.Atoi(strings.Fields(v + " 0")[0])
			return n
		}
	}
	return 0
}

// listThreads returns the thread IDs of a process.
func listThreads(pid int) ([]int, error) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil, fmt.Errorf("list the threads of process %d: %w", pid, err)
	}
	defer dir.Close()
	list, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("list the threads of process %d: %w", pid, err)
	}
	var out []int
	for _, e := range list {
		if tid, err := strconv.Atoi(e); err == nil {
			out = append(out, tid)
		}
	}
	return out, nil
}

// TuneRuntime limits the number of cores and the memory that the Go runtime uses. It leaves a limit unchanged
// if the administrator has set it with GOMAXPROCS or GOMEMLIMIT.
func TuneRuntime() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(maxProcs, max(minProcs, runtime.NumCPU())))
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
}

// RaisePriority asks the kernel to run this process ahead of ordinary processes, and to lock its memory. If the
// kernel refuses either request, RaisePriority logs a warning and the daemon continues.
//
// It raises the priority of all threads, and not just of one thread for heartbeats, for three reasons. Go wakes
// a goroutine that is locked to a thread from another thread, which would have ordinary priority. A realtime
// thread would wait for the locks and garbage collections of ordinary threads. Finally, heartbeats alone do not
// renew a lease, because Raft, its store and the core must run as well.
//
// New threads inherit the priority, but programs that the daemon starts do not keep it (see fencing/agent and
// resources/process). If the daemon spins, it occupies at most maxProcs cores, and the kernel suspends it for
// 5% of each second (sched_rt_runtime_us, see sched(7)).
func RaisePriority(log *slog.Logger) {
	schedErr := raiseThreadPriorities()
	lockErr := lockMemory()
	actual, err := ReadScheduling(os.Getpid())
	if err != nil {
		log.Warn("failed to read the scheduling settings of the daemon", "code", reason.RealtimeUnavailable, "err", err)
		return
	}
	if err := errors.Join(schedErr, lockErr); err != nil {
		log.Warn("realtime: "+actual.String()+"; the daemon may be delayed under heavy load", "code", reason.RealtimeUnavailable,
			"why", strings.ReplaceAll(err.Error(), "\n", "; "),
			"action", "start the daemon from picket.service, or set LimitRTPRIO=, LimitNICE= and LimitMEMLOCK=infinity in its unit (see docs/timing.md)")
		return
	}
	log.Info("realtime: " + actual.String())
}

// raiseThreadPriorities switches every thread to SCHED_RR. If that is refused, it falls back to highNice, and
// still returns the refusal as an error.
func raiseThreadPriorities() error {
	err := forEachThread(func(tid int) error {
		return unix.SchedSetAttr(tid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: rtPriority}, 0)
	})
	if err == nil {
		return nil
	}
	err = fmt.Errorf("cannot set SCHED_RR: %w", err)
	return errors.Join(err, forEachThread(func(tid int) error {
		if now, err := unix.Getpriority(unix.PRIO_PROCESS, tid); err == nil && 20-now <= highNice {
			return nil // The raw system call returns 20 - nice (getpriority(2)).
		}
		if err := unix.Setpriority(unix.PRIO_PROCESS, tid, highNice); err != nil {
			return fmt.Errorf("cannot set nice %d: %w", highNice, err)
		}
		return nil
	}))
}

// forEachThread calls do for every thread of this process. It repeats until no new thread appears, because a
// thread that was created before do reached its creator has not inherited the change.
func forEachThread(do func(tid int) error) error {
	done := map[int]bool{}
	for range 10 {
		list, err := listThreads(os.Getpid())
		if err != nil {
			return err
		}
		foundNew := false
		for _, tid := range list {
			if done[tid] {
				continue
			}
			if err := do(tid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
			done[tid], foundNew = true, true
		}
		if !foundNew {
			return nil
		}
	}
	return errors.New("threads are being created faster than their priority can be set")
}

// lockMemory prevents the memory of this process from being paged out. It uses MCL_ONFAULT because Go reserves
// far more address space than it uses. Otherwise every reservation would be populated, 64 MB at a time, and
// memory that the runtime returns would be faulted in again. All pages of the executable are loaded
// immediately, so that no code has to be read from a disk that has failed.
//
// lockMemory locks nothing if the process could reach a limit on locked memory. The heap would then be unable
// to grow (EAGAIN from mmap(2)), and the process would crash.
func lockMemory() error {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &l); err != nil {
		return fmt.Errorf("read the locked memory limit: %w", err)
	}
	if l.Cur != unix.RLIM_INFINITY &&
		unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) != nil &&
		!isExemptFromMemlockLimit() {
		return fmt.Errorf("memory is not locked: the limit is %d KB", l.Cur/1024)
	}
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("memory is not locked: %w", err)
	}
	return lockExecutablePages()
}

// isExemptFromMemlockLimit reports whether the limit on locked memory does not apply to this process, because
// it has CAP_IPC_LOCK in the initial user namespace (user_namespaces(7)).
func isExemptFromMemlockLimit() bool {
	m, err := os.ReadFile("/proc/self/uid_map")
	if f := strings.Fields(string(m)); err != nil || len(f) != 3 || f[2] != "4294967295" {
		return false
	}
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	return unix.Capget(&hdr, &data[0]) == nil && data[0].Effective&(1<<unix.CAP_IPC_LOCK) != 0
}

// lockExecutablePages loads and locks every readable page that is mapped from the executable (mlock(2)).
func lockExecutablePages() error {
	exe, err := filepath.EvalSymlinks("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("find the executable: %w", err)
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("read the memory mappings: %w", err)
	}
	for l := range strings.Lines(string(maps)) {
		f := strings.Fields(l)
		if len(f) != 6 || f[5] != exe || !strings.HasPrefix(f[1], "r") {
			continue
		}
		var from, to uint64
		if _, err := fmt.Sscanf(f[0], "%x-%x", &from, &to); err != nil || to <= from {
			return fmt.Errorf("read the memory mappings: invalid address range %q", f[0])
		}
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK, uintptr(from), uintptr(to-from), 0); errno != 0 {
			return fmt.Errorf("lock the program in memory: %w", errno)
		}
	}
	return nil
}
