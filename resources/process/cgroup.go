package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// baseCgroupFile is the file in Options.Dir that records the base cgroup, so that the next daemon process finds
// it whichever cgroup that process is started in.
const baseCgroupFile = "cgroup"

// setUpBaseCgroup returns the base cgroup, under which each resource gets a cgroup of its own. It reuses the
// recorded one if possible, and otherwise creates and records a new one.
func setUpBaseCgroup(opt Options) (string, error) {
	recordFile := filepath.Join(opt.Dir, baseCgroupFile)
	if b, err := os.ReadFile(recordFile); err == nil {
		base := string(b)
		list, err := cgroupProcs(base)
		// The recorded cgroup may date from before the daemon was confined.
		vacated := err == nil && len(list) == 0 && launcher.InUse()
		if !vacated && createCgroup(base) == nil {
			return base, nil
		}
	}
	dir, err := CgroupDirOf(os.Getpid())
	if err != nil {
		return "", err
	}
	base := chooseBaseCgroup(dir, "picket-"+escapeFileName(opt.Space[:min(len(opt.Space), 12)]), launcher.InUse())
	if err := createCgroup(base); err != nil {
		return "", err
	}
	if err := os.WriteFile(recordFile, []byte(base), 0o600); err != nil {
		return "", fmt.Errorf("cannot record the cgroup: %w", err)
	}
	return base, nil
}

// CgroupDirOf returns the directory of a process's cgroup v2.
func CgroupDirOf(pid int) (string, error) {
	mounts, err := mounttable.Read("")
	if err != nil {
		return "", err
	}
	name := strconv.Itoa(pid)
	if pid == os.Getpid() { // /proc may belong to another PID namespace.
		name = "self"
	}
	own, err := os.ReadFile("/proc/" + name + "/cgroup")
	if err != nil {
		return "", fmt.Errorf("cannot read the cgroup of process %d: %w", pid, err)
	}
	return ownCgroupDir(mounts, string(own))
}

// chooseBaseCgroup returns the path of the base cgroup. It is below the services' own systemd unit if a
// launcher is used, and otherwise below own, the daemon's cgroup; systemd delegates both. If services still run
// in the other location, because they were started before the daemon's confinement was switched on or off, that
// location is kept.
func chooseBaseCgroup(own, name string, useLauncher bool) string {
	base, other := filepath.Join(own, name), filepath.Join(filepath.Dir(own), launcher.ServicesUnit+".service", name)
	if useLauncher {
		base, other = other, base
	}
	if list, _ := cgroupProcs(other); len(list) > 0 {
		return other
	}
	return base
}

// createCgroup creates a cgroup if it does not exist and verifies that this process may move processes into it.
func createCgroup(base string) error {
	if err := os.MkdirAll(base, 0o755); err != nil {
		return fmt.Errorf("cannot create a cgroup: %w", err)
	}
	if err := unix.Access(filepath.Join(base, "cgroup.procs"), unix.W_OK); err != nil {
		return fmt.Errorf("cannot move processes into %s: %w", base, err)
	}
	return nil
}

// ownCgroupDir returns the directory of the calling process's cgroup v2, given its mounts and the
// contents of /proc/self/cgroup (see cgroups(7) and proc(5)).
func ownCgroupDir(mounts []mounttable.Entry, own string) (string, error) {
	path := ""
	for l := range strings.Lines(own) {
		if p, ok := strings.CutPrefix(strings.TrimRight(l, "\n"), "0::"); ok {
			path = p
		}
	}
	if path == "" || strings.HasPrefix(path, "/..") {
		return "", errors.New("the daemon is not in a visible cgroup v2")
	}
	for _, m := range mounts {
		inside, ok := strings.CutPrefix(path, strings.TrimSuffix(m.Root, "/"))
		if m.Type != "cgroup2" || !ok || inside != "" && inside[0] != '/' {
			continue
		}
		return filepath.Join(m.Point, inside), nil
	}
	return "", errors.New("cgroup v2 is not mounted")
}

// escapeFileName encodes s as a file name, such that different strings get different names. A long string is
// hashed, because NAME_MAX is 255.
func escapeFileName(s string) string {
	if len(s) > 80 {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(s)))
	}
	var b strings.Builder
	for _, c := range []byte(s) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-':
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "_%02x", c)
		}
	}
	return b.String()
}

// cgroupDir returns the directory of the cgroup for r's processes of class c.
func (sv *Supervisor) cgroupDir(r ids.Resource, c jobClass) string {
	return filepath.Join(sv.baseCgroup, escapeFileName(string(r)), string(c))
}

// cgroupProcs lists the processes in a cgroup and in all cgroups below it. A cgroup that does not exist has
// none. The kernel does not list zombies.
func cgroupProcs(dir string) ([]Proc, error) {
	var out []Proc
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case d.IsDir() || d.Name() != "cgroup.procs":
			return nil
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
			return nil // The cgroup was removed during the walk.
		}
		if err != nil {
			return err
		}
		for _, f := range strings.Fields(string(b)) {
			pid, err := strconv.Atoi(f)
			if err != nil || pid <= 0 {
				// The kernel lists a process of another PID namespace as 0. It is running, but cannot be
				// identified.
				out = append(out, Proc{Name: "a process in another namespace"})
				continue
			}
			p, ok := readProc(pid)
			if !ok {
				p = procStat{Proc: Proc{PID: pid, Name: "?"}}
			}
			out = append(out, p.Proc)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("cannot read the cgroup %s: %w", dir, err)
	}
	return out, nil
}

// removeCgroups removes r's empty cgroups of class c. Errors are ignored, because a leftover cgroup is
// harmless.
func (sv *Supervisor) removeCgroups(r ids.Resource, c jobClass) {
	if sv.baseCgroup == "" {
		return
	}
	var dirs []string
	_ = filepath.WalkDir(sv.cgroupDir(r, c), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for i := len(dirs) - 1; i >= 0; i-- {
		_ = os.Remove(dirs[i])
	}
	if c == classService {
		_ = os.Remove(sv.cgroupDir(r, classKeepers))
	}
	_ = os.Remove(filepath.Dir(sv.cgroupDir(r, c)))
}

// ActionPromote is the Job.Action that makes a service a primary.
const ActionPromote = "promote"

func (sv *Supervisor) promotionPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".promoting")
}

// RecordPromoting records, for this daemon and its successors in the same boot, that the promote action of r is about to
// run. If it returns an error, the caller must not run that action.
func (sv *Supervisor) RecordPromoting(r ids.Resource) error {
	if err := os.WriteFile(sv.promotionPath(r), nil, 0o600); err != nil {
		return fmt.Errorf("cannot record that the service is being promoted: %w", err)
	}
	return nil
}

// RecordPromotionEnded records that r's service has become a primary, has refused to, or has been stopped.
func (sv *Supervisor) RecordPromotionEnded(r ids.Resource) {
	_ = os.Remove(sv.promotionPath(r)) // A record that remains causes only a needless restart.
}

// MayBePromoting reports whether r's service can still become a primary without another action.
func (sv *Supervisor) MayBePromoting(r ids.Resource) bool {
	if sv.isActionRunning(r, ActionPromote) { // Versions before 0.4.0 leave only this evidence, which ends with the action.
		_ = sv.RecordPromoting(r)
		return true
	}
	_, err := os.Stat(sv.promotionPath(r))
	return !errors.Is(err, os.ErrNotExist)
}
