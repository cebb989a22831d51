package process

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// A service that someone has restarted is known to its program only through a pid file, which can be deleted. This file
// finds such a service by its command alone. That is too little evidence for a signal, but it keeps picket from
// reporting a stop, and from starting a second instance.

// recordLookalikes adds to r's history.Alike the processes that may have replaced the main processes in before, which is
// the history as it was before any search.
func (sv *Supervisor) recordLookalikes(r ids.Resource, before history) error {
	missing := before.replaceableProcs()
	if len(missing) == 0 {
		return nil
	}
	all, err := allProcs()
	if err != nil {
		return err
	}
	own, err := sv.Processes(r)
	if err != nil {
		return err
	}
	hist := sv.loadHistory(r)
	sv.mu.Lock()
	undisturbed := sv.stateLocked(r).lastUndisturbed
	sv.mu.Unlock()
	var found []Proc
	var known []knownProc
	for _, p := range all {
		if !p.isRunning() || p.isKernelThread || p.PID <= 1 || slices.Contains(own, p.Proc) || slices.ContainsFunc(hist.Alike, p.matches) {
			continue
		}
		if p.startTime().Add(startTimeSlack).Before(undisturbed) {
			continue // It has run alongside the service.
		}
		if x := p.toKnown(); slices.ContainsFunc(missing, x.mayReplace) && !sv.belongsElsewhere(p.PID) {
			found, known = append(found, p.Proc), append(known, x)
		}
	}
	if len(found) == 0 {
		return nil
	}
	hist.Alike = append(known, hist.Alike...)
	hist.Alike = hist.Alike[:min(len(hist.Alike), maxKnownProcs)]
	sv.log.Warn("found a process with the command of a service, which picket did not start", "code", reason.ResourceAlreadyActive,
		"resource", r, "processes", DescribeProcs(found))
	return sv.saveHistory(r, hist)
}

// replaceableProcs returns the main processes that have exited, or all of them if a pid file has changed. While the
// service is undisturbed, nothing suggests that another process with the same command has to do with it.
func (hist history) replaceableProcs() []knownProc {
	disturbed := hist.havePIDFilesChanged()
	return slices.DeleteFunc(slices.Concat(hist.Procs, hist.Alike), func(x knownProc) bool {
		return x.Args == "" || !disturbed && isAlive(x.PID, x.Start)
	})
}

func (hist history) havePIDFilesChanged() bool {
	known, same := hist.pidFilesMatch()
	return len(hist.Files) > 0 && !(known && same)
}

// mayReplace reports whether x is a later run of the command of old. An upgrade may have moved the executable.
func (x knownProc) mayReplace(old knownProc) bool {
	return x.Start >= old.Start && x.Args == old.Args && (x.Program == old.Program || x.Name == old.Name)
}

// belongsElsewhere reports whether a process belongs to a resource, or to a container that shares only the process table.
func (sv *Supervisor) belongsElsewhere(pid int) bool {
	if sv.belongsToAnyResource(pid) {
		return true
	}
	// Another daemon has started it. Its service may be visible here, but does not run on this node.
	if environment, _ := readProcFile(pid, "environ"); strings.Contains("\x00"+string(environment), "\x00"+markSpace) {
		return true
	}
	// A unit can have its own mounts or its own network, but it sees the same programs.
	own, ownErr := os.Stat("/")
	root, rootErr := os.Stat(fmt.Sprintf("/proc/%d/root", pid))
	return ownErr == nil && rootErr == nil && !os.SameFile(own, root) && !sharesNamespace(pid, "mnt") && !sharesNamespace(pid, "uts")
}

func sharesNamespace(pid int, kind string) bool {
	own, _ := os.Readlink("/proc/self/ns/" + kind)
	other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	return err != nil || own == other
}

// checkNoLookalike returns an error if r's service may be running although its program does not find it.
func (sv *Supervisor) checkNoLookalike(r ids.Resource) error {
	if err := sv.recordLookalikes(r, sv.loadHistory(r)); err != nil {
		return err
	}
	if list := sv.liveSimilarProcs(r); len(list) > 0 {
		return fmt.Errorf("%s runs the command of the service, but picket did not start it: end that process", DescribeProcs(list))
	}
	return nil
}

// withCurrentCommands returns procs with the commands that the live main processes have now. A process may execute another
// program, or change its title, after its start has returned.
func withCurrentCommands(procs []knownProc) []knownProc {
	out := slices.Clone(procs)
	for i, x := range out {
		if x.Program == "" {
			continue
		}
		if p, ok := readProc(x.PID); ok && p.matches(x) {
			if now := p.toKnown(); now.Args != "" {
				out[i] = now
			}
		}
	}
	return out
}
