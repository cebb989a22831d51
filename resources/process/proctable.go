package process

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// The marks in the environment of every program, by which it is found without a control group.
const (
	markSpace    = "PICKET_SPACE="
	markResource = "PICKET_RESOURCE="
	markClass    = "PICKET_CLASS="
)

// procStat is a process with its place in the tree.
type procStat struct {
	Proc
	parent, session int
	state           byte
	isKernelThread  bool // It is a kernel thread, which has neither arguments nor an environment.
}

// flagKernelThread is PF_KTHREAD of include/linux/sched.h.
const flagKernelThread = 0x00200000

// procSet is what one look finds of a resource.
type procSet struct {
	procs []Proc
	// keeperAlive says that something runs, or did a moment ago: processes come and go while a table is read.
	keeperAlive bool
}

// scanProcs finds what runs of a resource in one class. Most of it is in a control group. su(1), and whatever else asks
// systemd for a scope, leaves that, and is found below its keeper. If the keeper was killed, the processes that a start
// had left are remembered.
func (sv *Supervisor) scanProcs(r ids.Resource, c jobClass) (procSet, error) {
	var found procSet
	var err error
	if sv.baseCgroup == "" {
		found, err = treeProcs(sv.opt.Space, r, c)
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
	var outside []knownProc // with what they have begun since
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

// add adds a process, and reports whether it was not there.
func (f *procSet) add(p Proc) bool {
	if slices.ContainsFunc(f.procs, func(x Proc) bool { return x.PID == p.PID }) {
		return false
	}
	f.procs = append(f.procs, p)
	return true
}

// addKeeperDescendants adds the descendants of a resource's keepers that are not in its control group.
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
		if k.PID > 1 { // 0 is one of another pid namespace, and the parent of everything here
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

// markDescendants adds to ours all descendants of them and of the roots.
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

func (p procStat) isRunning() bool { return p.state != 'Z' && p.state != 'X' }

// treeProcs lists the processes of a resource without the help of control groups: the descendants of its keepers, and
// whatever else carries its marks in the environment with which it was begun.
func treeProcs(space string, r ids.Resource, c jobClass) (procSet, error) {
	all, err := allProcs()
	if err != nil {
		return procSet{}, err
	}
	ours := map[int]bool{}
	keepers := map[int]bool{}
	self := os.Getpid()
	want := []string{markSpace + space, markResource + string(r), markClass + string(c)}
	for _, p := range all {
		switch {
		case p.PID == 1 || p.PID == self || p.isKernelThread:
		case isKeeperProcess(p.PID, space, string(r), string(c)):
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

// hasEnv reports whether a process was begun with all those variables (proc(5), environ).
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

// isKeeperProcess reports whether a process is a keeper whose arguments begin like that.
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

// findProc reads one process; it may be gone. The error says that nobody can tell, since this machine or this process is
// short of something just now.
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

// isResourceShortage reports whether an error is one of descriptors, memory or processes (open(2), fork(2)).
func isResourceShortage(err error) bool {
	var errno unix.Errno
	return errors.As(err, &errno) && slices.Contains([]unix.Errno{unix.EMFILE, unix.ENFILE, unix.ENOMEM, unix.EAGAIN}, errno)
}

// readProc is findProc for who does no harm by missing a process.
func readProc(pid int) (procStat, bool) {
	p, ok, _ := findProc(pid)
	return p, ok
}

// parseStat reads a line of /proc/PID/stat (proc(5)). The name may hold blanks and parentheses.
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

// isAlive reports whether that very process still runs: a pid may be another process by now.
func isAlive(pid int, start uint64) bool {
	p, ok, err := findProc(pid)
	if err != nil {
		return unix.Kill(pid, 0) == nil // that needs neither descriptor nor memory
	}
	return ok && p.start == start && p.isRunning()
}

// signalAll sends a signal to each process, by pidfd and after a second look.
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
			_ = unix.PidfdSendSignal(fd, sig, nil, 0) // it may have ended meanwhile; the next look tells
		}
		unix.Close(fd)
	}
}
