// Package unitfiles keeps the unit files of a machine those of the program that is installed.
//
// A package, or `make install`, lays them out below /usr. A program that was copied to the machine has only what it
// carries, and writes copies to /etc/systemd/system: the one directory of systemd that is writable on every
// distribution. It comes first in the search path (systemd.unit(5)), so a copy has to be renewed with the program, and
// removed once there is a package. What an administrator has written or edited is left as it is.
package unitfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/packaging"
)

const (
	serviceUnit = "picket.service"
	copyDir     = "/etc/systemd/system"
	// needrestartCopy is written even if needrestart is not installed, because it may be later. The package's file has
	// another name: dpkg asks questions about a file that is there already.
	needrestartCopy = "/etc/needrestart/conf.d/picket-unpackaged.conf"
)

// searchPath are the directories where a unit of picket may be, in systemd's order. /lib is another directory than
// /usr/lib only on old systems.
var searchPath = []string{copyDir, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// Plan is what has to change so that systemd reads the units of one program.
type Plan struct {
	// Packaged is the directory below /usr that has the units of this program, or "".
	Packaged string
	// Runs is the program that picket.service starts at present, or "".
	Runs string
	// Ours says that picket.service starts this program, or is enabled and has lost its file.
	Ours bool
	// Kept are the files that hide a unit of this program and are somebody else's to change.
	Kept []string

	write  map[string]string // path: text
	relink map[string]string // symbolic link: its new target
	remove []string
}

// NewPlan makes the plan for the program at self. root is "" except in tests.
func NewPlan(root, self string) (Plan, error) {
	p := Plan{write: map[string]string{}, relink: map[string]string{}}
	found := map[string]string{} // path: text
	for _, dir := range searchPath {
		if err := readFiles(found, root+dir+"/picket*"); err != nil {
			return p, err
		}
	}
	if err := readFiles(found, root+needrestartCopy); err != nil {
		return p, err
	}

	loaded := false
	for _, dir := range searchPath {
		text, exists := found[filepath.Join(root, dir, serviceUnit)]
		program := execStartPath(text)
		if exists && !loaded {
			loaded, p.Runs, p.Ours = true, program, sameFile(program, self)
		}
		if dir != copyDir && p.Packaged == "" && sameFile(program, self) && hasUnits(found, root+dir, packaging.Units(program)) {
			p.Packaged = dir
		}
	}
	if p.Ours {
		self = p.Runs // it may be a symbolic link that upgrades turn
	}

	units := packaging.Units(self)
	copies := map[string]string{}
	if p.Packaged == "" {
		copies[root+needrestartCopy] = seal(packaging.Needrestart)
		for name, text := range units {
			copies[filepath.Join(root, copyDir, name)] = seal(text)
		}
	}
	for path, text := range copies {
		old, exists := found[path]
		_, err := os.Lstat(path) // a symbolic link masks the unit, or leads to the administrator's own
		if errors.Is(err, fs.ErrNotExist) || exists && old != text && isUnedited(old) {
			p.write[path] = text
		}
	}
	for _, path := range slices.Sorted(maps.Keys(found)) {
		_, isUnit := units[filepath.Base(path)]
		dir := filepath.Dir(path)[len(root):]
		switch {
		case (dir == copyDir && packaging.IsUnit(path) || path == root+needrestartCopy) && isUnedited(found[path]):
			if copies[path] == "" {
				p.remove = append(p.remove, path)
			}
		case isUnit && (dir == copyDir || slices.Index(searchPath, dir) < slices.Index(searchPath, p.Packaged)):
			p.Kept = append(p.Kept, path)
		}
	}

	// `systemctl enable` has made links to the copy.
	links, _ := filepath.Glob(root + copyDir + "/*/picket*")
	for _, link := range links {
		target, err := os.Readlink(link)
		if _, isUnit := units[filepath.Base(target)]; err != nil || !isUnit || filepath.Dir(target) != copyDir {
			continue
		}
		_, err = os.Lstat(root + target)
		dangling := errors.Is(err, fs.ErrNotExist)
		p.Ours = p.Ours || dangling && (!loaded || p.Packaged != "")
		if p.Packaged != "" && (dangling || slices.Contains(p.remove, root+target)) {
			p.relink[link] = filepath.Join(p.Packaged, filepath.Base(target))
		}
	}
	return p, nil
}

// Changes lists the files that Apply writes or removes.
func (p Plan) Changes() []string {
	return slices.Concat(slices.Sorted(maps.Keys(p.write)), p.remove, slices.Sorted(maps.Keys(p.relink)))
}

// Apply carries the plan out; systemd has to read its units anew afterwards. Wherever it is interrupted, a unit that
// was enabled still is.
func (p Plan) Apply() error {
	for path, text := range p.write {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	for link, target := range p.relink {
		tmp := filepath.Join(filepath.Dir(link), "."+filepath.Base(link)) // systemd passes over hidden files
		_ = os.Remove(tmp)
		if err := os.Symlink(target, tmp); err != nil {
			return err
		}
		if err := os.Rename(tmp, link); err != nil {
			return err
		}
		if err := atomicfile.SyncDir(filepath.Dir(link)); err != nil {
			return err
		}
	}
	for _, path := range p.remove {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// DescribeOverride says what is wrong with a file of Kept, and what to do about it.
func (p Plan) DescribeOverride(path string) (text, remedy string) {
	name := filepath.Base(path)
	hidden := "the unit built into this picket binary"
	if p.Packaged != "" {
		hidden = filepath.Join(p.Packaged, name)
	}
	return fmt.Sprintf("%s was edited or was not written by picket, and it overrides %s, so upgrades do not update it", path, hidden),
		fmt.Sprintf("move the settings that you need to a drop-in (systemctl edit %s), then run: mv %s /root/ && picket reload && systemctl daemon-reload", name, path)
}

// readFiles adds the regular files that match a pattern.
func readFiles(into map[string]string, pattern string) error {
	paths, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		into[path] = string(text)
	}
	return nil
}

// hasUnits reports whether a directory has exactly these units. Those of an older `make install` start the same path, but
// are another version's.
func hasUnits(found map[string]string, dir string, units map[string]string) bool {
	for name, text := range units {
		if found[filepath.Join(dir, name)] != text {
			return false
		}
	}
	return true
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
