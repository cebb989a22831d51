package process

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/consensus/reason"
)

// A service that somebody else has started again, by its own init script, a package's update or `systemctl start`, runs
// outside of its containment. This file finds it there. Evidence that it is the service is what its status looks at:
// a pid file, or a process that the script asks for; or the unit that has the script's name. Such a process, of the
// same program as before, is the service's own. One that only looks like it is waited for, and never signalled.

// candidate is a process outside of the service's control group that may belong to it, with what speaks for that.
type candidate struct {
	knownProc
	// inPIDFile says that a pid file that the status knows names it, or that it is in the service's unit. named says that
	// the status asks whether it lives.
	inPIDFile, queried bool
	// pidReused says that the pid file that names it is older than the process, and so means another one.
	pidReused bool
	// inOtherUnit says that it belongs to a unit of systemd of another name.
	inOtherUnit bool
	// serviceLost says that the service's own processes have ended.
	serviceLost bool
}

// relation is what a candidate is to a service.
type relation int

const (
	relationUnrelated relation = iota
	relationSimilar
	relationService
)

// relationTo decides what a process outside is to the service with that history.
func (hist history) relationTo(x candidate) relation {
	known, sameProgram, sameCommand, startedLater := false, false, false, false
	for _, m := range hist.Procs {
		if m.Program == "" {
			continue
		}
		known = true
		same := m.Program == x.Program
		sameProgram = sameProgram || same
		sameCommand = sameCommand || same && m.Args != "" && m.Args == x.Args
		startedLater = startedLater || x.Start >= m.Start
	}
	switch {
	case x.inOtherUnit && !known: // what its own needs, such as docker
		return relationUnrelated
	case x.inPIDFile && (sameProgram || x.queried && !known), x.queried && sameCommand:
		return relationService
	case x.queried && !x.pidReused, sameCommand && startedLater && x.serviceLost:
		return relationSimilar
	}
	return relationUnrelated
}

// searchResult is what a search for a service outside of its control group has found.
type searchResult struct {
	// found are its own processes, or else similar ones.
	found []Proc
	// mistakenProc names a process that the status takes for the service, and that is another program.
	mistakenProc string
	// status is the status that was run for the search.
	status probeResult
}

// searchOutside looks for a service outside of its control group. Its own processes are taken over: from now on they count as
// if picket had started them.
func (sv *Supervisor) searchOutside(ctx context.Context, r ids.Resource, statusJob Job) (s searchResult) {
	probeCtx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(r, minStatusTime))
	defer cancel()
	s.status = sv.runProbe(probeCtx, statusJob)
	all, err := allProcs()
	if err != nil {
		return s
	}
	hist := sv.loadHistory(r)
	queried, files := s.status.queriedPIDs()
	inPIDFile, reused := classifyPIDFiles(append(files, hist.Files...), 0)
	unit := strings.TrimSuffix(filepath.Base(statusJob.Path), ".sh") + ".service"
	var ours, similarProcs []knownProc
	for _, x := range all {
		if !x.isRunning() || x.PID <= 1 || x.PID == os.Getpid() || slices.ContainsFunc(hist.Procs, x.matches) || sv.isManaged(x.PID) {
			continue
		}
		cand := candidate{knownProc: x.toKnown(), pidReused: reused[x.PID], queried: queried[x.PID], serviceLost: !hist.mainProcsAlive()}
		cand.inPIDFile = inPIDFile[x.PID]
		if in := systemdUnitOf(x.PID); in == unit {
			cand.inPIDFile, cand.queried = true, true
		} else {
			cand.inOtherUnit = strings.HasSuffix(in, ".service") && in != systemdUnitOf(os.Getpid()) && !strings.HasPrefix(in, launcher.Unit)
		}
		if cand.Program == "" { // a thread of the kernel, or of somebody else's namespace
			continue
		}
		switch hist.relationTo(cand) {
		case relationService:
			ours, s.found = append(ours, cand.knownProc), append(s.found, x.Proc)
		case relationSimilar:
			similarProcs, s.found = append(similarProcs, cand.knownProc), append(s.found, x.Proc)
		case relationUnrelated:
			if cand.queried {
				s.mistakenProc = DescribeProcs([]Proc{x.Proc})
			}
		}
	}
	if len(s.found) == 0 {
		return s
	}
	if len(ours) > 0 { // what a pid file or a unit shows is the service; its look-alikes are others
		similarProcs = nil
		ours = append(ours, descendantsOf(all, ours)...)
	}
	hist.Up, hist.SeenAlive = true, hist.SeenAlive || len(ours) > 0
	hist.Procs = append(slices.DeleteFunc(slices.Clone(hist.Procs), func(x knownProc) bool { return !isAlive(x.PID, x.Start) }), ours...)
	hist.Procs, hist.Alike = hist.Procs[:min(len(hist.Procs), maxKnownProcs)], similarProcs[:min(len(similarProcs), maxKnownProcs)]
	hist.Files = mergePIDFiles(hist.Files, files, inPIDFile, ours)
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to record the processes of a service", "code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
	sv.log.Warn("found a running service that picket did not start", "code", reason.ResourceAlreadyActive, "resource", r,
		"processes", DescribeProcs(s.found), "taken_over", len(ours) > 0)
	return s
}

// mergePIDFiles are the pid files that name what was taken over.
func mergePIDFiles(old, files []string, inPIDFile map[int]bool, ours []knownProc) []string {
	out := slices.Clone(old)
	for _, f := range files {
		pid := readPIDFile(f)
		if inPIDFile[pid] && !slices.Contains(out, f) && slices.ContainsFunc(ours, func(x knownProc) bool { return x.PID == pid }) {
			out = append(out, f)
		}
	}
	return out[:min(len(out), maxPIDFiles)]
}

// descendantsOf are the descendants of processes.
func descendantsOf(all []procStat, ancestors []knownProc) []knownProc {
	roots, found := map[int]bool{}, map[int]bool{}
	for _, x := range ancestors {
		roots[x.PID] = true
	}
	markDescendants(all, roots, found)
	var out []knownProc
	for _, x := range all {
		if found[x.PID] && x.isRunning() {
			out = append(out, knownProc{PID: x.PID, Start: x.start})
		}
	}
	return out
}

// matches reports whether a remembered process is this one.
func (p procStat) matches(x knownProc) bool { return x.PID == p.PID && x.Start == p.start }

// toKnown is a process as it is remembered: its program, and a digest of its arguments, which may hold secrets.
func (p Proc) toKnown() knownProc {
	x := knownProc{PID: p.PID, Start: p.start}
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.PID))
	ownNS, merr := os.Readlink("/proc/self/ns/pid")
	procNS, ierr := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", p.PID))
	if err != nil || merr != nil || ierr != nil || ownNS != procNS { // in a container it is that one's
		return x
	}
	x.Program, x.Name = strings.TrimSuffix(exe, " (deleted)"), p.Name // an update has replaced it
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
	if len(b) > 0 { // else it is just being loaded
		x.Args = fmt.Sprintf("%x", sha256.Sum256(b))[:16]
	}
	return x
}

// isManaged reports whether a process belongs to any resource that picket has started.
func (sv *Supervisor) isManaged(pid int) bool {
	if hasEnv(pid, []string{markSpace + sv.opt.Space}) {
		return true
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return err == nil && sv.baseCgroup != "" && strings.Contains(string(b), "/"+filepath.Base(sv.baseCgroup)+"/")
}

// systemdUnitOf is the last part of a process's control group: the unit of systemd that it belongs to.
func systemdUnitOf(pid int) string {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for l := range strings.Lines(string(b)) {
		if _, path, ok := strings.Cut(l, "::"); ok || strings.Contains(l, ":name=systemd:") {
			if !ok {
				path = l[strings.LastIndexByte(l, ':')+1:]
			}
			return filepath.Base(strings.TrimSpace(path))
		}
	}
	return ""
}

const (
	// maxPIDFiles is how many pid files of a service are remembered.
	maxPIDFiles = 8
	// pidFileAgeSlack is by how much a pid file may be older than its process, for the sake of clocks.
	pidFileAgeSlack = 2 * time.Second
)

// classifyPIDFiles returns the processes that pid files name, and those whose number is in a pid file that was written before
// they began: that file means a process that has ended. skew is by how much the clock may have been set since.
func classifyPIDFiles(files []string, skew time.Duration) (current, reused map[int]bool) {
	current, reused = map[int]bool{}, map[int]bool{}
	for _, f := range files {
		pid := readPIDFile(f)
		x, ok := readProc(pid)
		st, err := os.Stat(f)
		if pid <= 1 || !ok || err != nil {
			continue
		}
		if x.startTime().Sub(st.ModTime()) > pidFileAgeSlack+skew {
			reused[pid] = true
		} else {
			current[pid] = true
		}
	}
	for pid := range current {
		delete(reused, pid)
	}
	return current, reused
}

// startTime is when a process began. Its start is counted in hundredths of a second since boot (proc(5), USER_HZ).
func (p procStat) startTime() time.Time {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(p.start)*10*time.Millisecond - time.Duration(up.Nano()))
}

// readPIDFile is the number with which a file begins; 0 where there is none.
func readPIDFile(file string) int {
	st, err := os.Stat(file)
	if err != nil || !st.Mode().IsRegular() || st.Size() == 0 || st.Size() > 4096 {
		return 0
	}
	b, _ := os.ReadFile(file)
	f := strings.Fields(string(b))
	if len(f) == 0 {
		return 0
	}
	pid, err := strconv.Atoi(f[0])
	if err != nil {
		return 0
	}
	return pid
}

// findPIDFiles are the files that name one of these processes, where services put them: in /run, and where they work, as
// databases do; and those that are known.
func findPIDFiles(procs []knownProc, known []string) []string {
	var out []string
	patterns := append([]string{"/run/*.pid", "/run/*/*.pid"}, known...)
	for _, x := range procs {
		if dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", x.PID)); err == nil && dir != "/" && x.Program != "" {
			patterns = append(patterns, filepath.Join(dir, "*.pid"))
		}
	}
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, f := range files {
			pid := readPIDFile(f)
			if !slices.Contains(out, f) && slices.ContainsFunc(procs, func(x knownProc) bool { return x.PID == pid }) {
				out = append(out, f)
			}
		}
	}
	return out[:min(len(out), maxPIDFiles)]
}

var (
	procDirPattern = regexp.MustCompile(`/proc/(\d+)`)
	// pidQueryPattern are the commands of a trace that ask for a process by its number.
	pidQueryPattern = regexp.MustCompile(`^\++ '?(/\S*/)?(kill|ps) `)
	// pidFileQueryPattern are those that are told a pid file.
	pidFileQueryPattern = regexp.MustCompile(`^\++ '?(/\S*/)?(start-stop-daemon|pidofproc|status_of_proc|checkproc|pgrep|status) `)
)

// queriedPIDs are the processes that a status asks for, by their numbers or by pid files, and all pid files that it knows.
func (result probeResult) queriedPIDs() (pids map[int]bool, files []string) {
	pids, files, queriedFiles := parseTraceQueries(result.trace)
	for _, f := range queriedFiles {
		pids[readPIDFile(f)] = true
	}
	return pids, files
}

// parseTraceQueries reads in the trace of a shell what a status looks at: the numbers of processes that it asks for, all pid
// files that it knows, and those by which it asks. One that it only reads may be of a service that its own needs.
func parseTraceQueries(trace string) (pids map[int]bool, files, queriedFiles []string) {
	pids = map[int]bool{}
	for _, m := range procDirPattern.FindAllStringSubmatch(trace, -1) { // long lines come in pieces: dash writes 100 bytes at a time
		if pid, err := strconv.Atoi(m[1]); err == nil {
			pids[pid] = true
		}
	}
	if len(pids) > maxPIDFiles { // it goes through all processes, and asks for none of them
		clear(pids)
	}
	for l := range strings.Lines(trace) {
		if !strings.HasPrefix(l, "+") {
			continue
		}
		for _, w := range strings.FieldsFunc(l, func(r rune) bool { return strings.ContainsRune(" \t\n'\"=;,()", r) }) {
			if pid, err := strconv.Atoi(w); err == nil && pid > 1 && w[0] != '+' && w[0] != '-' && pidQueryPattern.MatchString(l) {
				pids[pid] = true
			}
			if !filepath.IsAbs(w) || !strings.Contains(strings.ToLower(w), "pid") {
				continue
			}
			if !slices.Contains(files, w) {
				files = append(files, w)
			}
			if pidFileQueryPattern.MatchString(l) {
				queriedFiles = append(queriedFiles, w)
			}
		}
	}
	return pids, files[:min(len(files), maxPIDFiles)], queriedFiles
}
