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

// docs/timing.md, "Realtime", explains these to users.
const (
	// rtPriority is the lowest priority of SCHED_RR (sched(7): 1 to 99). It is above every ordinary program and
	// below the kernel's own threads, which have 50 and more.
	rtPriority = 1
	// highNice is used if SCHED_RR is refused (setpriority(2): -20 to 19).
	highNice = -10
	// maxProcs bounds the cores that the daemon may fill: it runs before everything else, and must leave cores
	// to the services. minProcs lets one thread wait for the disk in a system call while another sends
	// heartbeats.
	maxProcs, minProcs = 4, 2
	// memoryLimit makes the garbage collector work harder above it, in bytes. The unit asks the kernel never to
	// kill the daemon for memory, so the daemon limits itself. 200 groups need a tenth of it.
	memoryLimit = 256 << 20
)

// Scheduling is how the kernel schedules a process, for doctor and metrics.
type Scheduling struct {
	// Threads is the number of threads; Urgent how many of them run as SCHED_RR or SCHED_FIFO.
	Threads, Urgent int
	// Nice is the highest nice value of its threads, -20 to 19. It counts for those that are not urgent.
	Nice int
	// Locked says that its memory is locked (mlockall(2)), so that no page has to be read from a disk.
	Locked bool
	// RTPrioLimit and MemlockLimit are the soft limits of getrlimit(2): RLIMIT_RTPRIO, 0 to 99, and
	// RLIMIT_MEMLOCK in bytes, the largest uint64 for no limit. They do not apply to processes with CAP_SYS_NICE
	// and CAP_IPC_LOCK.
	RTPrioLimit, MemlockLimit uint64
}

// String describes it in a few words.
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

// ReadScheduling reads the scheduling of a running process: proc(5), sched_getattr(2), prlimit(2).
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
			continue // it has ended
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

// lockedKB is VmLck of /proc/PID/status. It counts address space, not memory.
func lockedKB(status string) int {
	for l := range strings.Lines(status) {
		if v, ok := strings.CutPrefix(l, "VmLck:"); ok {
			n, _ := strconv.Atoi(strings.Fields(v + " 0")[0])
			return n
		}
	}
	return 0
}

// listThreads lists the thread ids of a process.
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

// TuneRuntime limits the Go runtime, unless the administrator has set GOMAXPROCS or GOMEMLIMIT.
func TuneRuntime() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(maxProcs, max(minProcs, runtime.NumCPU())))
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
}

// RaisePriority asks the kernel to run this process before ordinary ones and to keep its memory. The daemon goes
// on without what is refused, and logs it.
//
// It raises all threads, not only one for the heartbeats. Go wakes a goroutine that is bound to a thread from
// another thread, which would be an ordinary one, and an urgent thread would wait for locks and garbage
// collections of ordinary threads. Nor do heartbeats alone keep a lease: raft, its store and the core have to
// run as well. New threads inherit the priority; programs that the daemon starts do not keep it (fencing/agent,
// resources/process). If the daemon runs wild, the kernel stops it for 5 % of each second (sched_rt_runtime_us,
// sched(7)), and it fills at most maxProcs cores.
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

// raiseThreadPriorities makes every thread SCHED_RR, or raises its nice value if that is refused.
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
			return nil // the raw system call returns 20 - nice (getpriority(2))
		}
		if err := unix.Setpriority(unix.PRIO_PROCESS, tid, highNice); err != nil {
			return fmt.Errorf("cannot set nice %d: %w", highNice, err)
		}
		return nil
	}))
}

// forEachThread calls do for every thread of this process until no new one appears: a thread that was made before
// its maker's turn has inherited nothing.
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

// lockMemory keeps the memory of the process from being paged out. It uses ONFAULT because Go reserves far more
// address space than it uses: otherwise each reservation would be filled (64 MB at a time), and what the runtime
// returns would be fetched again. All pages of the program itself are read now: a page that is needed when the
// disk fails must not have to come from it.
//
// Nothing is locked if there is a limit that could be reached. The heap could then not grow, and the process
// would end (mmap(2): EAGAIN).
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

// isExemptFromMemlockLimit reports whether the limit of locked memory does not apply to this process: it has CAP_IPC_LOCK in
// the first user namespace (user_namespaces(7)).
func isExemptFromMemlockLimit() bool {
	m, err := os.ReadFile("/proc/self/uid_map")
	if f := strings.Fields(string(m)); err != nil || len(f) != 3 || f[2] != "4294967295" {
		return false
	}
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	return unix.Capget(&hdr, &data[0]) == nil && data[0].Effective&(1<<unix.CAP_IPC_LOCK) != 0
}

// lockExecutablePages reads and locks every page of the program's file that is mapped (mlock(2)).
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
