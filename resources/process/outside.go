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
	// filed says that a pid file that the status knows names it, or that it is in the service's unit. named says that
	// the status asks whether it lives.
	filed, named bool
	// reused says that the pid file that names it is older than the process, and so means another one.
	reused bool
	// foreign says that it belongs to a unit of systemd of another name.
	foreign bool
	// lost says that the service's own processes have ended.
	lost bool
}

// relation is what a candidate is to a service.
type relation int

const (
	unrelated relation = iota
	similar
	isService
)

// relationTo decides what a process outside is to the service with that history.
func (p history) relationTo(x candidate) relation {
	known, like, twin, after := false, false, false, false
	for _, m := range p.Procs {
		if m.Program == "" {
			continue
		}
		known = true
		same := m.Program == x.Program
		like = like || same
		twin = twin || same && m.Args != "" && m.Args == x.Args
		after = after || x.Start >= m.Start
	}
	switch {
	case x.foreign && !known: // what its own needs, such as docker
		return unrelated
	case x.filed && (like || x.named && !known), x.named && twin:
		return isService
	case x.named && !x.reused, twin && after && x.lost:
		return similar
	}
	return unrelated
}

// searchResult is what a search for a service outside of its control group has found.
type searchResult struct {
	// found are its own processes, or else similar ones.
	found []Proc
	// wrong names a process that the status takes for the service, and that is another program.
	wrong string
	// saw is the status that was run for the search.
	saw probeResult
}

// search looks for a service outside of its control group. Its own processes are taken over: from now on they count as
// if picket had started them.
func (h *Supervisor) search(ctx context.Context, r ids.Resource, look Job) (s searchResult) {
	soon, cancel := context.WithTimeout(ctx, h.StatusTimeout(r, minStatusTime))
	defer cancel()
	s.saw = h.probe(soon, look)
	all, err := allProcs()
	if err != nil {
		return s
	}
	p := h.history(r)
	asked, files := s.saw.asks()
	filed, reused := holders(append(files, p.Files...), 0)
	unit := strings.TrimSuffix(filepath.Base(look.Path), ".sh") + ".service"
	var ours, like []knownProc
	for _, x := range all {
		if !x.runs() || x.PID <= 1 || x.PID == os.Getpid() || slices.ContainsFunc(p.Procs, x.is) || h.isManaged(x.PID) {
			continue
		}
		sus := candidate{knownProc: x.known(), reused: reused[x.PID], named: asked[x.PID], lost: !p.allAlive()}
		sus.filed = filed[x.PID]
		if in := groupOf(x.PID); in == unit {
			sus.filed, sus.named = true, true
		} else {
			sus.foreign = strings.HasSuffix(in, ".service") && in != groupOf(os.Getpid()) && !strings.HasPrefix(in, launcher.Unit)
		}
		if sus.Program == "" { // a thread of the kernel, or of somebody else's namespace
			continue
		}
		switch p.relationTo(sus) {
		case isService:
			ours, s.found = append(ours, sus.knownProc), append(s.found, x.Proc)
		case similar:
			like, s.found = append(like, sus.knownProc), append(s.found, x.Proc)
		case unrelated:
			if sus.named {
				s.wrong = Name([]Proc{x.Proc})
			}
		}
	}
	if len(s.found) == 0 {
		return s
	}
	if len(ours) > 0 { // what a pid file or a unit shows is the service; its look-alikes are others
		like = nil
		ours = append(ours, below(all, ours)...)
	}
	p.Up, p.SeenAlive = true, p.SeenAlive || len(ours) > 0
	p.Procs = append(slices.DeleteFunc(slices.Clone(p.Procs), func(x knownProc) bool { return !alive(x.PID, x.Start) }), ours...)
	p.Procs, p.Alike = p.Procs[:min(len(p.Procs), maxKnown)], like[:min(len(like), maxKnown)]
	p.Files = keepFiles(p.Files, files, filed, ours)
	if err := h.note(r, p); err != nil {
		h.log.Warn("failed to record the processes of a service", "code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
	h.log.Warn("found a running service that picket did not start", "code", reason.ResourceAlreadyActive, "resource", r,
		"processes", Name(s.found), "taken_over", len(ours) > 0)
	return s
}

// keepFiles are the pid files that name what was taken over.
func keepFiles(old, files []string, filed map[int]bool, ours []knownProc) []string {
	out := slices.Clone(old)
	for _, f := range files {
		pid := pidIn(f)
		if filed[pid] && !slices.Contains(out, f) && slices.ContainsFunc(ours, func(x knownProc) bool { return x.PID == pid }) {
			out = append(out, f)
		}
	}
	return out[:min(len(out), maxFiles)]
}

// below are the descendants of processes.
func below(all []proc, of []knownProc) []knownProc {
	roots, found := map[int]bool{}, map[int]bool{}
	for _, x := range of {
		roots[x.PID] = true
	}
	descend(all, roots, found)
	var out []knownProc
	for _, x := range all {
		if found[x.PID] && x.runs() {
			out = append(out, knownProc{PID: x.PID, Start: x.start})
		}
	}
	return out
}

// is reports whether a remembered process is this one.
func (p proc) is(x knownProc) bool { return x.PID == p.PID && x.Start == p.start }

// known is a process as it is remembered: its program, and a digest of its arguments, which may hold secrets.
func (p Proc) known() knownProc {
	x := knownProc{PID: p.PID, Start: p.start}
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.PID))
	mine, merr := os.Readlink("/proc/self/ns/pid")
	its, ierr := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", p.PID))
	if err != nil || merr != nil || ierr != nil || mine != its { // in a container it is that one's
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
func (h *Supervisor) isManaged(pid int) bool {
	if marked(pid, []string{markSpace + h.opt.Space}) {
		return true
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return err == nil && h.base != "" && strings.Contains(string(b), "/"+filepath.Base(h.base)+"/")
}

// groupOf is the last part of a process's control group: the unit of systemd that it belongs to.
func groupOf(pid int) string {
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
	// maxFiles is how many pid files of a service are remembered.
	maxFiles = 8
	// written is by how much a pid file may be older than its process, for the sake of clocks.
	written = 2 * time.Second
)

// holders returns the processes that pid files name, and those whose number is in a pid file that was written before
// they began: that file means a process that has ended. skew is by how much the clock may have been set since.
func holders(files []string, skew time.Duration) (filed, reused map[int]bool) {
	filed, reused = map[int]bool{}, map[int]bool{}
	for _, f := range files {
		pid := pidIn(f)
		x, ok := readProc(pid)
		st, err := os.Stat(f)
		if pid <= 1 || !ok || err != nil {
			continue
		}
		if x.began().Sub(st.ModTime()) > written+skew {
			reused[pid] = true
		} else {
			filed[pid] = true
		}
	}
	for pid := range filed {
		delete(reused, pid)
	}
	return filed, reused
}

// began is when a process began. Its start is counted in hundredths of a second since boot (proc(5), USER_HZ).
func (p proc) began() time.Time {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(p.start)*10*time.Millisecond - time.Duration(up.Nano()))
}

// pidIn is the number with which a file begins; 0 where there is none.
func pidIn(file string) int {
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

// pidFiles are the files that name one of these processes, where services put them: in /run, and where they work, as
// databases do; and those that are known.
func pidFiles(of []knownProc, known []string) []string {
	var out []string
	places := append([]string{"/run/*.pid", "/run/*/*.pid"}, known...)
	for _, x := range of {
		if dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", x.PID)); err == nil && dir != "/" && x.Program != "" {
			places = append(places, filepath.Join(dir, "*.pid"))
		}
	}
	for _, place := range places {
		files, _ := filepath.Glob(place)
		for _, f := range files {
			pid := pidIn(f)
			if !slices.Contains(out, f) && slices.ContainsFunc(of, func(x knownProc) bool { return x.PID == pid }) {
				out = append(out, f)
			}
		}
	}
	return out[:min(len(out), maxFiles)]
}

var (
	procDir = regexp.MustCompile(`/proc/(\d+)`)
	// asksFor are the commands of a trace that ask for a process by its number.
	asksFor = regexp.MustCompile(`^\++ '?(/\S*/)?(kill|ps) `)
	// asksBy are those that are told a pid file.
	asksBy = regexp.MustCompile(`^\++ '?(/\S*/)?(start-stop-daemon|pidofproc|status_of_proc|checkproc|pgrep|status) `)
)

// asks are the processes that a status asks for, by their numbers or by pid files, and all pid files that it knows.
func (g probeResult) asks() (pids map[int]bool, files []string) {
	pids, files, asking := looksAt(g.trace)
	for _, f := range asking {
		pids[pidIn(f)] = true
	}
	return pids, files
}

// looksAt reads in the trace of a shell what a status looks at: the numbers of processes that it asks for, all pid
// files that it knows, and those by which it asks. One that it only reads may be of a service that its own needs.
func looksAt(trace string) (pids map[int]bool, files, asking []string) {
	pids = map[int]bool{}
	for _, m := range procDir.FindAllStringSubmatch(trace, -1) { // long lines come in pieces: dash writes 100 bytes at a time
		if pid, err := strconv.Atoi(m[1]); err == nil {
			pids[pid] = true
		}
	}
	if len(pids) > maxFiles { // it goes through all processes, and asks for none of them
		clear(pids)
	}
	for l := range strings.Lines(trace) {
		if !strings.HasPrefix(l, "+") {
			continue
		}
		for _, w := range strings.FieldsFunc(l, func(r rune) bool { return strings.ContainsRune(" \t\n'\"=;,()", r) }) {
			if pid, err := strconv.Atoi(w); err == nil && pid > 1 && w[0] != '+' && w[0] != '-' && asksFor.MatchString(l) {
				pids[pid] = true
			}
			if !filepath.IsAbs(w) || !strings.Contains(strings.ToLower(w), "pid") {
				continue
			}
			if !slices.Contains(files, w) {
				files = append(files, w)
			}
			if asksBy.MatchString(l) {
				asking = append(asking, w)
			}
		}
	}
	return pids, files[:min(len(files), maxFiles)], asking
}
