package process

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// These environment variables mark every program, so that its processes can be found without a cgroup.
const (
	markSpace    = "PICKET_SPACE="
	markResource = "PICKET_RESOURCE="
	markClass    = "PICKET_CLASS="
)

// procStat is an entry of the process table, as read from /proc/PID/stat.
type procStat struct {
	Proc
	parent, session int
	state           byte
	isKernelThread  bool // A kernel thread has neither arguments nor an environment.
}

// flagKernelThread is PF_KTHREAD from include/linux/sched.h.
const flagKernelThread = 0x00200000

// procSet is the result of one scan for a resource's processes.
type procSet struct {
	procs []Proc
	// keeperAlive means that a keeper was found, so some process is running or was a moment ago. procs may
	// still be empty, because processes start and exit while the table is being read.
	keeperAlive bool
}

// scanProcs finds r's running processes of class c. Most of them are in the resource's cgroup. A process that
// asks systemd for a scope, as su(1) does, leaves the cgroup and is found as a descendant of the keeper. If the
// keeper was killed, it is found through the processes recorded in the history.
func (sv *Supervisor) scanProcs(r ids.Resource, c jobClass) (procSet, error) {
	var found procSet
	var err error
	if sv.baseCgroup == "" {
		found, err = findProcsWithoutCgroups(sv.opt.Space, r, c)
	} else {
		found.procs, err = cgroupProcs(sv.cgroupDir(r, c))
	}
	if err != nil || c != classService {
		return found, err
	}
	if sv.baseCgroup != "" {
		if err := sv.addKeeperDescendants(r, &found); err != nil {
			return found, err
		}
	}
	var outside []knownProc // recorded processes not found above; their descendants count too
	for _, x := range sv.loadHistory(r).Procs {
		p, ok, err := findProc(x.PID)
		if err != nil {
			return found, err
		}
		if ok && p.matches(x) && p.isRunning() && found.add(p.Proc) {
			outside = append(outside, x)
		}
	}
	if len(outside) == 0 {
		return found, nil
	}
	all, err := allProcs()
	if err != nil {
		return found, err
	}
	for _, p := range descendantsOf(all, outside) {
		x, ok, err := findProc(p.PID)
		if err != nil {
			return found, err
		}
		if ok && x.matches(p) {
			found.add(x.Proc)
		}
	}
	return found, nil
}

// add adds p to the set and reports whether it was new.
func (f *procSet) add(p Proc) bool {
	if slices.ContainsFunc(f.procs, func(x Proc) bool { return x.PID == p.PID }) {
		return false
	}
	f.procs = append(f.procs, p)
	return true
}

// addKeeperDescendants adds to found the descendants of r's keepers, which include those that have left the
// resource's cgroup.
func (sv *Supervisor) addKeeperDescendants(r ids.Resource, found *procSet) error {
	list, err := cgroupProcs(sv.cgroupDir(r, classKeepers))
	if err != nil || len(list) == 0 {
		return err
	}
	found.keeperAlive = true
	all, err := allProcs()
	if err != nil {
		return err
	}
	roots := map[int]bool{}
	for _, k := range list {
		if k.PID > 1 { // PID 0 stands for a keeper in another PID namespace. As a root, it would match every process here.
			roots[k.PID] = true
		}
	}
	ours := map[int]bool{}
	markDescendants(all, roots, ours)
	for _, p := range all {
		if ours[p.PID] && p.isRunning() {
			found.add(p.Proc)
		}
	}
	return nil
}

// markDescendants adds to ours all descendants of the processes in ours and in roots. It never adds a root or
// the calling process.
func markDescendants(all []procStat, roots, ours map[int]bool) {
	for more := true; more; {
		more = false
		for _, p := range all {
			if (ours[p.parent] || roots[p.parent]) && !ours[p.PID] && !roots[p.PID] && p.PID != os.Getpid() {
				ours[p.PID], more = true, true
			}
		}
	}
}

// isRunning reports whether p is neither a zombie nor dead.
func (p procStat) isRunning() bool { return p.state != 'Z' && p.state != 'X' }

// findProcsWithoutCgroups finds r's processes of class c without cgroups. They are the descendants of its keepers, the
// processes whose initial environment carries its marks, and their descendants.
func findProcsWithoutCgroups(space string, r ids.Resource, c jobClass) (procSet, error) {
	all, err := allProcs()
	if err != nil {
		return procSet{}, err
	}
	ours := map[int]bool{}
	keepers := map[int]bool{}
	self, label := os.Getpid(), keeperLabel(r, c)
	want := []string{markSpace + space, markResource + string(r), markClass + string(c)}
	for _, p := range all {
		switch {
		case p.PID == 1 || p.PID == self || p.isKernelThread:
		case isKeeperProcess(p.PID, space, label, string(c)),
			label != string(r) && isKeeperProcess(p.PID, space, string(r), string(c)): // started by version 0.4
			keepers[p.PID] = true
		case hasEnv(p.PID, want):
			ours[p.PID] = true
		}
	}
	markDescendants(all, keepers, ours)
	found := procSet{keeperAlive: len(keepers) > 0}
	for _, p := range all {
		if ours[p.PID] && p.isRunning() {
			found.procs = append(found.procs, p.Proc)
		}
	}
	return found, nil
}

// hasEnv reports whether the initial environment of a process contains all entries of want (see environ in
// proc(5)).
func hasEnv(pid int, want []string) bool {
	b, err := readProcFile(pid, "environ")
	if err != nil || len(b) == 0 {
		return false
	}
	vars := strings.Split(string(b), "\x00")
	for _, w := range want {
		if !slices.Contains(vars, w) {
			return false
		}
	}
	return true
}

// isKeeperProcess reports whether a process is a keeper whose arguments start with args.
func isKeeperProcess(pid int, args ...string) bool {
	b, err := readProcFile(pid, "cmdline")
	return err == nil && strings.HasPrefix(string(b), strings.Join(append([]string{keeperName}, args...), "\x00")+"\x00")
}

// allProcs reads the process table.
func allProcs() ([]procStat, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, fmt.Errorf("cannot read the process table: %w", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("cannot read the process table: %w", err)
	}
	var out []procStat
	for _, n := range names {
		pid, err := strconv.Atoi(n)
		if err != nil {
			continue
		}
		p, ok, err := findProc(pid)
		if err != nil {
			return nil, err
		}
		if ok {
			out = append(out, p)
		}
	}
	return out, nil
}

// findProc reads the table entry of one process and reports whether the process exists. An error means that
// this cannot be determined, because the machine or this process is temporarily out of descriptors or memory.
func findProc(pid int) (procStat, bool, error) {
	b, err := readProcFile(pid, "stat")
	if isResourceShortage(err) {
		return procStat{}, false, fmt.Errorf("cannot read the process table: %w", err)
	}
	p, ok := parseStat(string(b))
	return p, ok, nil
}

// readProcFile reads /proc/PID/NAME. It needs fewer than half the system calls of os.ReadFile, which matters because
// each scan of a process tree reads up to three files of each process on the machine.
func readProcFile(pid int, name string) ([]byte, error) {
	path := "/proc/" + strconv.Itoa(pid) + "/" + name
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	for errors.Is(err, unix.EINTR) {
		fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var data []byte
	var buf [4096]byte
	for {
		switch n, err := unix.Read(fd, buf[:]); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, &os.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return data, nil
		default:
			data = append(data, buf[:n]...)
		}
	}
}

// isResourceShortage reports whether err indicates a shortage of descriptors, memory or processes (see open(2)
// and fork(2)).
func isResourceShortage(err error) bool {
	var errno unix.Errno
	return errors.As(err, &errno) && slices.Contains([]unix.Errno{unix.EMFILE, unix.ENFILE, unix.ENOMEM, unix.EAGAIN}, errno)
}

// readProc is like findProc, but treats an error as a missing process. Use it only where overlooking a process
// is harmless.
func readProc(pid int) (procStat, bool) {
	p, ok, _ := findProc(pid)
	return p, ok
}

// parseStat parses the contents of /proc/PID/stat (see proc(5)). The process name may contain spaces and
// parentheses.
func parseStat(s string) (procStat, bool) {
	open, end := strings.IndexByte(s, '('), strings.LastIndexByte(s, ')')
	if open < 1 || end < open {
		return procStat{}, false
	}
	pid, err := strconv.Atoi(strings.TrimSpace(s[:open]))
	f := strings.Fields(s[end+1:])
	if err != nil || len(f) < 20 || len(f[0]) != 1 {
		return procStat{}, false
	}
	p := procStat{Proc: Proc{PID: pid, Name: SanitizeLine(s[open+1 : end])}, state: f[0][0]}
	flags, err := strconv.ParseUint(f[6], 10, 32)
	p.isKernelThread = err == nil && flags&flagKernelThread != 0
	var e1, e2, e3 error
	p.parent, e1 = strconv.Atoi(f[1])
	p.session, e2 = strconv.Atoi(f[3])
	p.start, e3 = strconv.ParseUint(f[19], 10, 64)
	return p, e1 == nil && e2 == nil && e3 == nil
}

// isAlive reports whether the process with the given PID and start time is still running. The start time guards
// against PID reuse.
func isAlive(pid int, start uint64) bool {
	p, ok, err := findProc(pid)
	if err != nil {
		return unix.Kill(pid, 0) == nil // This check needs neither a descriptor nor memory.
	}
	return ok && p.start == start && p.isRunning()
}

// signalAll sends sig to each process in list. To guard against PID reuse, it opens a pidfd and then verifies
// the start time. It never signals PID 1 or the calling process.
func signalAll(list []Proc, sig unix.Signal) {
	for _, p := range list {
		if p.PID <= 1 || p.PID == os.Getpid() {
			continue
		}
		fd, err := unix.PidfdOpen(p.PID, 0)
		if err != nil {
			continue
		}
		if x, ok := readProc(p.PID); ok && x.start == p.start && p.start != 0 && x.isRunning() {
			_ = unix.PidfdSendSignal(fd, sig, nil, 0) // The process may have exited; the next poll will show that.
		}
		unix.Close(fd)
	}
}

// startTime returns the wall-clock time at which p started. The kernel reports it in hundredths of a second
// since boot (USER_HZ, see proc(5)).
func (p procStat) startTime() time.Time {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(p.start)*10*time.Millisecond - time.Duration(up.Nano()))
}
