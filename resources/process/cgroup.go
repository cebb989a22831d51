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
	"github.com/picket-ha/picket/consensus/launcher"
)

// baseCgroupFile keeps the control group of all resources for the daemon's next life, wherever that is started.
const baseCgroupFile = "cgroup"

// setUpBaseCgroup makes the control group under which each resource gets its own.
func setUpBaseCgroup(opt Options) (string, error) {
	recordFile := filepath.Join(opt.Dir, baseCgroupFile)
	if b, err := os.ReadFile(recordFile); err == nil {
		base := string(b)
		list, err := cgroupProcs(base)
		vacated := err == nil && len(list) == 0 && launcher.InUse() // it may be from before the daemon was confined
		if !vacated && createCgroup(base) == nil {
			return base, nil
		}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", fmt.Errorf("cannot read the mount table: %w", err)
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", fmt.Errorf("cannot read the daemon's cgroup: %w", err)
	}
	dir, err := ownCgroupDir(string(mounts), string(own))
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

// chooseBaseCgroup puts the control group of all resources below that of their own unit where a launcher is used, else below
// the daemon's; systemd delegates both. Services that still run in the other place keep it there: they were started
// before the daemon was confined, or while it was.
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

// createCgroup makes a control group and asks whether processes may be put into it.
func createCgroup(base string) error {
	if err := os.MkdirAll(base, 0o755); err != nil {
		return fmt.Errorf("cannot create a cgroup: %w", err)
	}
	if err := unix.Access(filepath.Join(base, "cgroup.procs"), unix.W_OK); err != nil {
		return fmt.Errorf("cannot move processes into %s: %w", base, err)
	}
	return nil
}

// ownCgroupDir finds the directory of the calling process's control group of version 2, from /proc/self/mountinfo and
// /proc/self/cgroup (cgroups(7), proc(5)).
func ownCgroupDir(mountinfo, own string) (string, error) {
	path := ""
	for l := range strings.Lines(own) {
		if p, ok := strings.CutPrefix(strings.TrimRight(l, "\n"), "0::"); ok {
			path = p
		}
	}
	if path == "" || strings.HasPrefix(path, "/..") {
		return "", errors.New("the daemon is not in a visible cgroup v2")
	}
	for l := range strings.Lines(mountinfo) {
		head, rest, ok := strings.Cut(l, " - ")
		f := strings.Fields(head)
		if !ok || len(f) < 6 || !strings.HasPrefix(rest, "cgroup2 ") {
			continue
		}
		root, point := unescapeMountField(f[3]), unescapeMountField(f[4])
		inside, ok := strings.CutPrefix(path, strings.TrimSuffix(root, "/"))
		if !ok || inside != "" && inside[0] != '/' {
			continue
		}
		return filepath.Join(point, inside), nil
	}
	return "", errors.New("cgroup v2 is not mounted")
}

// unescapeMountField undoes the octal escapes of proc(5).
func unescapeMountField(s string) string {
	for _, e := range [][2]string{{`\040`, " "}, {`\011`, "\t"}, {`\012`, "\n"}, {`\134`, `\`}} {
		s = strings.ReplaceAll(s, e[0], e[1])
	}
	return s
}

// escapeFileName makes one file name of any text, and another one of any other text; of a long one (NAME_MAX is 255) its hash.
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

func (sv *Supervisor) cgroupDir(r ids.Resource, c jobClass) string {
	return filepath.Join(sv.baseCgroup, escapeFileName(string(r)), string(c))
}

// cgroupProcs lists the processes of a control group and of those below it. One that does not exist has none. Zombies
// are not listed by the kernel.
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
			return nil // removed meanwhile
		}
		if err != nil {
			return err
		}
		for _, f := range strings.Fields(string(b)) {
			pid, err := strconv.Atoi(f)
			if err != nil || pid <= 0 {
				// 0 is a process of another pid namespace: it runs, and cannot be named.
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

// removeCgroups removes the empty control groups of a resource. What cannot be removed does no harm.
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
