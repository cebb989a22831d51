// Package unitfiles keeps a machine's systemd unit files in step with the installed picket binary.
//
// A package or "make install" installs the units below /usr. A binary that was merely copied to the machine has
// only its embedded units, and writes copies of them to /etc/systemd/system, the only systemd directory that is
// writable on every distribution. That directory comes first in the search path (see systemd.unit(5)), so a
// copy must be updated along with the binary, and removed once a package is installed. Files that an
// administrator wrote or edited are never changed.
package unitfiles

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/packaging"
)

const (
	serviceUnit = "picket.service"
	copyDir     = "/etc/systemd/system"
	// needrestartCopy is written even if needrestart is not installed, because it may be installed later. The
	// packaged file has a different name, because dpkg would prompt about a file that already exists.
	needrestartCopy = "/etc/needrestart/conf.d/picket-unpackaged.conf"
)

// searchPath lists the directories that may contain a picket unit, in systemd's order of precedence. /lib
// differs from /usr/lib only on old systems.
var searchPath = []string{copyDir, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// Plan describes the changes that make systemd use the units of one picket binary.
type Plan struct {
	// Packaged is the directory in which a package or "make install" has put this binary's units, or "" if
	// there is none.
	Packaged string
	// Runs is the path of the binary that picket.service currently starts, or "" if it is unknown.
	Runs string
	// Ours is true if picket.service starts this binary, or if it is enabled but its unit file is missing.
	Ours bool
	// Kept lists the files that override one of this binary's units but are left unchanged, because an
	// administrator or another installation owns them.
	Kept []string

	write  map[string]string // contents by path
	relink map[string]string // new target by symbolic link
	remove []string
}

// NewPlan examines the unit files on the machine and returns the plan for the binary at the path self. It
// changes nothing. root is a prefix for all paths, and is "" except in tests.
func NewPlan(root, self string) (Plan, error) {
	p := Plan{write: map[string]string{}, relink: map[string]string{}}
	found := map[string]string{} // contents by path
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
		if dir != copyDir && p.Packaged == "" && sameFile(program, self) && hasIdenticalUnits(found, root+dir, packaging.Units(program)) {
			p.Packaged = dir
		}
	}
	if p.Ours {
		self = p.Runs // Keep the unit's path, which may be a symbolic link that each upgrade retargets.
	}

	units := packaging.Units(self)
	copies := map[string]string{}
	if p.Packaged == "" {
		copies[root+needrestartCopy] = withDigestHeader(packaging.Needrestart)
		for name, text := range units {
			copies[filepath.Join(root, copyDir, name)] = withDigestHeader(text)
		}
	}
	for path, text := range copies {
		old, exists := found[path]
		// A symbolic link either masks the unit or points to the administrator's own, so it must not be
		// replaced.
		_, err := os.Lstat(path)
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

	// Find the links to the copies that "systemctl enable" created.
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

// Changes lists the files and links that Apply writes or removes.
func (p Plan) Changes() []string {
	return slices.Concat(slices.Sorted(maps.Keys(p.write)), p.remove, slices.Sorted(maps.Keys(p.relink)))
}

// Apply makes the planned changes. The caller must then have systemd reload its units. A unit that was enabled
// stays enabled even if Apply is interrupted at any point.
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
		tmp := filepath.Join(filepath.Dir(link), "."+filepath.Base(link)) // systemd ignores hidden files.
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

// DescribeOverride explains the problem with path, which is one of the files in Kept, and how to fix it.
func (p Plan) DescribeOverride(path string) (text, remedy string) {
	name := filepath.Base(path)
	hidden := "the unit built into this picket binary"
	if p.Packaged != "" {
		hidden = filepath.Join(p.Packaged, name)
	}
	return fmt.Sprintf("%s was edited or was not written by picket, and it overrides %s, so upgrades do not update it", path, hidden),
		fmt.Sprintf("move the settings that you need to a drop-in (systemctl edit %s), then run: mv %s /root/ && picket reload && systemctl daemon-reload", name, path)
}

// readFiles adds the contents of each regular file that matches pattern to the map, keyed by path.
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

// hasIdenticalUnits reports whether dir contains all of the given units with exactly the given contents. Comparing the
// path of the binary is not enough, because units from an older "make install" start the same path but belong
// to another version.
func hasIdenticalUnits(found map[string]string, dir string, units map[string]string) bool {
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

// withDigestHeader returns text with a first line that contains its digest, from which any version of picket can tell
// whether the file has been edited. The format of that line must never change.
func withDigestHeader(text string) string {
	return "# Written by picket, which renews or removes this file unless it is edited: " + digest(text) + "\n" + text
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// legacyDigests lists the digest of every version of picket.service that init and join wrote without a seal,
// oldest first.
var legacyDigests = []string{
	"0bd6d598ca19444b34b0b7e1c3bf7f7b666afa315f34bc47033d0c80863e46ff",
	"25250ba2d1dfda2d6d98d581ccdfdced4b2c3165e4cfe25165483258106133c4",
	"59090716274a3de124b811660d94538320803ad05e5e7b8d786e8ca1378b5574",
	"6fb3fefc4e8efbb21e56f127fe3e2d48d14d63332533397b6690729fd1f95e68",
	"2ceb51850604fc0458752bb57262b4f256ba8e542c9c3d80aa4f0c31a20415a4",
	"fb700fa0f9b0352f87cca5d59100f5345ceb4ccf93fbc98b5340614b99f169c5",
	"ce4a7e3e6f612bf74cbebb72a5540629b08f83fe62226f8eac0f5c52c2a5c593",
	"212a22c49440ab7ad48f9d322c1d11a5c9de4fd371b474046046b6137c0136c1",
	"1d7affbae6f2fe0d8a1c7c61648140c5dc02ad7e639dbfb1bf03526b184d99bc",
}

// isUnedited reports whether text is a file exactly as some version of picket wrote it.
func isUnedited(text string) bool {
	if _, rest, _ := strings.Cut(text, "\n"); withDigestHeader(rest) == text {
		return true
	}
	program := execStartPath(text)
	if program == "" {
		return false
	}
	// Substitute the path in both directions. Otherwise a unit in which only one of the paths was edited would
	// pass.
	original := strings.ReplaceAll(text, "="+program+" ", "="+packaging.Program+" ")
	return strings.ReplaceAll(original, packaging.Program, program) == text && slices.Contains(legacyDigests, digest(original))
}

var execStartPattern = lazyregexp.New(`(?m)^ExecStart=[-+!]*(/\S+) daemon\b`)

// execStartPath returns the path of the binary that a picket.service starts, or "" if it finds none.
func execStartPath(unit string) string {
	if m := execStartPattern.FindStringSubmatch(unit); m != nil {
		return m[1]
	}
	return ""
}
