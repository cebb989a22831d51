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

// This file finds a service that runs outside its cgroup because someone else restarted it: with its init
// script, by a package upgrade, or with `systemctl start`.
//
// The evidence that a process is the service is what the status action inspects (a pid file, or a process that
// the script queries), or membership in the systemd unit that is named after the script. A process with such
// evidence that runs the same executable as before is adopted. A process that merely resembles the service is
// waited for, but never signaled.

// candidate is a process outside the service's cgroup that may belong to the service, together with the
// evidence for that.
type candidate struct {
	knownProc
	// inPIDFile means that the process is named by a pid file that the status action knows. queried means that
	// the status action checks whether the process is alive. Both are also set for a process in the service's
	// systemd unit.
	inPIDFile, queried bool
	// pidReused means that the pid file that names the process is older than the process, and so refers to an
	// earlier one.
	pidReused bool
	// inOtherUnit means that the process belongs to a systemd unit with a different name.
	inOtherUnit bool
	// serviceLost means that the service's main processes are unknown or not all alive.
	serviceLost bool
}

// relation classifies a candidate with respect to a service.
type relation int

const (
	// relationUnrelated means that the process has nothing to do with the service.
	relationUnrelated relation = iota
	// relationSimilar means that the process may be the service. It is waited for, but never signaled.
	relationSimilar
	// relationService means that the process is the service and is adopted.
	relationService
)

// relationTo classifies x with respect to the service that has this history.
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
	case x.inOtherUnit && !known: // The process is a dependency of the service, such as Docker.
		return relationUnrelated
	case x.inPIDFile && (sameProgram || x.queried && !known), x.queried && sameCommand:
		return relationService
	case x.queried && !x.pidReused, sameCommand && startedLater && x.serviceLost:
		return relationSimilar
	}
	return relationUnrelated
}

// searchResult is the result of a search for a service outside its cgroup.
type searchResult struct {
	// found lists the processes that are the service or resemble it.
	found []Proc
	// mistakenProc describes a process that the status action takes for the service although it is a different
	// program.
	mistakenProc string
	// status is the result of the status action that was run for the search.
	status probeResult
}

// searchOutside looks for r's service outside its cgroup and records what it finds in the history. It adopts
// the processes that are the service: from then on they are treated as if picket had started them.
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
		if cand.Program == "" { // This is a kernel thread or a process in another PID namespace.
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
	if len(ours) > 0 { // A pid file or a unit has identified the service, so similar processes are other instances.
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

// mergePIDFiles returns old plus those of files that name an adopted process, up to maxPIDFiles in total.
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

// descendantsOf returns the running processes in all that descend from ancestors.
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

// matches reports whether p is the recorded process x.
func (p procStat) matches(x knownProc) bool { return x.PID == p.PID && x.Start == p.start }

// toKnown converts p for storage in a history, adding its executable and a digest of its arguments. The
// arguments themselves may contain secrets.
func (p Proc) toKnown() knownProc {
	x := knownProc{PID: p.PID, Start: p.start}
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.PID))
	ownNS, merr := os.Readlink("/proc/self/ns/pid")
	procNS, ierr := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", p.PID))
	if err != nil || merr != nil || ierr != nil || ownNS != procNS { // A process in a container belongs to that container.
		return x
	}
	x.Program, x.Name = strings.TrimSuffix(exe, " (deleted)"), p.Name // An upgrade may have replaced the executable.
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
	if len(b) > 0 { // The command line is empty while the program is being loaded.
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

// systemdUnitOf returns the last element of a process's cgroup path, which is the name of its systemd unit.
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
	// maxPIDFiles is the maximum number of pid files that are recorded for a service.
	maxPIDFiles = 8
	// pidFileAgeSlack is how much older than its process a pid file may appear, to allow for clock inaccuracy.
	pidFileAgeSlack = 2 * time.Second
)

// classifyPIDFiles returns the PIDs of the existing processes that files name. A PID is in reused if every file
// that names it was written before the process started, so that the files refer to a process that has exited.
// Otherwise it is in current. skew is how far the clock may have been stepped in the meantime.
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

// startTime returns the wall-clock time at which p started. The kernel reports it in hundredths of a second
// since boot (USER_HZ, see proc(5)).
func (p procStat) startTime() time.Time {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(p.start)*10*time.Millisecond - time.Duration(up.Nano()))
}

// readPIDFile returns the number at the start of a file, or 0 if there is none.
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

// findPIDFiles returns the pid files that name one of procs. It checks the known files and the usual locations:
// /run, and the working directories of the main processes, where databases keep theirs.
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
	// pidQueryPattern matches traced commands that query a process by its PID.
	pidQueryPattern = regexp.MustCompile(`^\++ '?(/\S*/)?(kill|ps) `)
	// pidFileQueryPattern matches traced commands that query a process through a pid file.
	pidFileQueryPattern = regexp.MustCompile(`^\++ '?(/\S*/)?(start-stop-daemon|pidofproc|status_of_proc|checkproc|pgrep|status) `)
)

// queriedPIDs returns the processes that the status action queried, directly or through pid files, and all pid
// files that it mentioned.
func (result probeResult) queriedPIDs() (pids map[int]bool, files []string) {
	pids, files, queriedFiles := parseTraceQueries(result.trace)
	for _, f := range queriedFiles {
		pids[readPIDFile(f)] = true
	}
	return pids, files
}

// parseTraceQueries extracts from a shell trace the PIDs that a status action queries, all pid files that it
// mentions, and the pid files through which it queries a process. A file that is only mentioned may belong to a
// dependency of the service.
func parseTraceQueries(trace string) (pids map[int]bool, files, queriedFiles []string) {
	pids = map[int]bool{}
	// Search the whole trace, because long lines arrive in pieces: dash writes 100 bytes at a time.
	for _, m := range procDirPattern.FindAllStringSubmatch(trace, -1) {
		if pid, err := strconv.Atoi(m[1]); err == nil {
			pids[pid] = true
		}
	}
	if len(pids) > maxPIDFiles { // The script scans all processes instead of querying particular ones.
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
