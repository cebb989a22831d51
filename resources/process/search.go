package process

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/launcher"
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

// findAndAdoptOutsideCgroup looks for r's service outside its cgroup and records what it finds in the history. It adopts
// the processes that are the service: from then on they are treated as if picket had started them.
func (sv *Supervisor) findAndAdoptOutsideCgroup(ctx context.Context, r ids.Resource, statusJob Job) (s searchResult) {
	probeCtx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(r, minStatusTime))
	defer cancel()
	s.status = sv.runTracedProbe(probeCtx, statusJob)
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
		if !x.isRunning() || x.PID <= 1 || x.PID == os.Getpid() || slices.ContainsFunc(hist.Procs, x.matches) || sv.belongsToAnyResource(x.PID) {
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

// belongsToAnyResource reports whether a process belongs to any resource that picket has started.
func (sv *Supervisor) belongsToAnyResource(pid int) bool {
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
