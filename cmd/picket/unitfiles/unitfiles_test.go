package unitfiles

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/packaging"
)

const (
	vendor  = "/usr/lib/systemd/system"
	copied  = copyDir + "/" + service
	enabled = copyDir + "/multi-user.target.wants/" + service
	older   = "[Service]\nExecStart=/usr/bin/picket daemon\n"
)

// tree is the root directory of a machine that has picket at self.
type tree struct {
	*testing.T
	root, self string
}

func newTree(t *testing.T) tree {
	root := t.TempDir()
	m := tree{t, root, root + "/usr/bin/picket"}
	m.put("/usr/bin/picket", "")
	return m
}

func (m tree) put(path, text string) {
	m.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.WriteFile(m.root+path, []byte(text), 0o644)); err != nil {
		m.Fatal(err)
	}
}

func (m tree) link(path, target string) {
	m.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.Symlink(target, m.root+path)); err != nil {
		m.Fatal(err)
	}
}

func (m tree) installPackage() {
	for name, text := range packaging.Units(m.self) {
		m.put(vendor+"/"+name, text)
	}
}

// unit is the copy of an older version, for this machine's program.
func (m tree) unit() string { return seal(strings.ReplaceAll(older, packaging.Program, m.self)) }

// has wants a file's text, or a link's target; "" where there is neither.
func (m tree) has(path, want string) {
	m.Helper()
	got, err := os.Readlink(m.root + path)
	if err != nil {
		text, _ := os.ReadFile(m.root + path)
		got = string(text)
	}
	if got != want {
		m.Errorf("%s has %.100q, want %.100q", path, got, want)
	}
}

// renew carries a plan out, and sees that nothing is left to do.
func (m tree) renew() Plan {
	m.Helper()
	p, err := Look(m.root, m.self)
	if err == nil {
		err = p.Apply()
	}
	again, errAgain := Look(m.root, m.self)
	if err != nil || errAgain != nil || len(again.Changes()) > 0 {
		m.Fatalf("%v, %v; left to do: %q", err, errAgain, again.Changes())
	}
	return p
}

func TestPackageNeedsNoCopy(t *testing.T) {
	m := newTree(t)
	m.installPackage()
	if p := m.renew(); p.Packaged != vendor || !p.Ours || len(p.Changes())+len(p.Kept) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestCopiesComeAndGo(t *testing.T) {
	m := newTree(t)
	if p := m.renew(); p.Ours {
		t.Error("a machine without a unit is taken for this program's")
	}
	for name, text := range packaging.Units(m.self) {
		m.has(copyDir+"/"+name, seal(text))
	}
	m.has(needrestartCopy, seal(packaging.Needrestart))
	m.link(enabled, copied)

	// What another version wrote is renewed, or removed where this one has no such unit.
	m.put(copied, m.unit())
	m.put(copyDir+"/picket-gone.socket", seal("[Socket]\n"))
	m.put(copyDir+"/picket-exporter.service", "[Service]\n")
	m.put(copied+".bak", m.unit())
	if p := m.renew(); !p.Ours || len(p.Kept) > 0 {
		t.Errorf("%+v", p)
	}
	m.has(copied, seal(packaging.Units(m.self)[service]))
	m.has(copyDir+"/picket-gone.socket", "")
	m.has(enabled, copied)

	m.installPackage()
	m.renew()
	for name := range packaging.Units(m.self) {
		m.has(copyDir+"/"+name, "")
	}
	m.has(needrestartCopy, "")
	m.has(enabled, vendor+"/"+service)
	m.has(copied+".bak", m.unit())
	m.has(copyDir+"/picket-exporter.service", "[Service]\n")
}

// A program that is copied over that of `make install` must not run under the older unit.
func TestUnitOfAnotherVersionIsNoPackage(t *testing.T) {
	m := newTree(t)
	m.put(vendor+"/"+service, strings.ReplaceAll(older, packaging.Program, m.self))
	if p := m.renew(); p.Packaged != "" || !p.Ours {
		t.Errorf("%+v", p)
	}
	m.has(copied, seal(packaging.Units(m.self)[service]))
}

func TestAnotherProgramsUnit(t *testing.T) {
	m := newTree(t)
	m.put(copied, m.unit())
	m.put("/root/picket", "")
	if p, err := Look(m.root, m.root+"/root/picket"); err != nil || p.Ours || p.Runs != m.self {
		t.Errorf("%+v: %v", p, err)
	}
}

func TestPathOfALinkStays(t *testing.T) {
	m := newTree(t)
	m.link("/opt/current", m.self)
	m.put(copied, seal(strings.ReplaceAll(older, packaging.Program, m.root+"/opt/current")))
	m.renew()
	m.has(copied, seal(packaging.Units(m.root + "/opt/current")[service]))
}

func TestEditedCopyIsKept(t *testing.T) {
	for _, packaged := range []bool{false, true} {
		m := newTree(t)
		if packaged {
			m.installPackage()
		}
		edited := m.unit() + "Nice=0\n"
		m.put(copied, edited)
		m.link(enabled, copied)
		if p := m.renew(); !slices.Equal(p.Kept, []string{m.root + copied}) {
			t.Errorf("packaged %v: %+v", packaged, p)
		}
		m.has(copied, edited)
		m.has(enabled, copied)

		// The remedy moves it away.
		if err := os.Remove(m.root + copied); err != nil {
			t.Fatal(err)
		}
		if p := m.renew(); !p.Ours {
			t.Errorf("packaged %v: a reload would leave the link without its file", packaged)
		}
		if target, err := os.Readlink(m.root + enabled); err != nil || !sameFile(m.root+target, m.root+target) {
			t.Errorf("packaged %v: enabled by a link to %s, which is not there: %v", packaged, target, err)
		}
	}
}

func TestUnitOfMakeInstallHidesThePackages(t *testing.T) {
	m := newTree(t)
	m.installPackage()
	m.put("/usr/local/lib/systemd/system/"+service, older)
	if p := m.renew(); len(p.Kept) != 1 || len(p.Changes()) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestMaskStays(t *testing.T) {
	m := newTree(t)
	m.link(copied, "/dev/null")
	m.renew()
	m.installPackage()
	m.renew()
	m.has(copied, "/dev/null")
}
