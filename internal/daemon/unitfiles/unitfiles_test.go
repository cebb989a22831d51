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
	vendorDir  = "/usr/lib/systemd/system"
	copiedUnit = copyDir + "/" + serviceUnit
	enableLink = copyDir + "/multi-user.target.wants/" + serviceUnit
	olderUnit  = "[Service]\nExecStart=/usr/bin/picket daemon\n"
)

// testMachine is the root directory of a fake machine on which picket is installed at self.
type testMachine struct {
	*testing.T
	root, self string
}

func newTestMachine(t *testing.T) testMachine {
	root := t.TempDir()
	m := testMachine{t, root, root + "/usr/bin/picket"}
	m.writeFile("/usr/bin/picket", "")
	return m
}

func (m testMachine) writeFile(path, text string) {
	m.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.WriteFile(m.root+path, []byte(text), 0o644)); err != nil {
		m.Fatal(err)
	}
}

func (m testMachine) symlink(path, target string) {
	m.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.Symlink(target, m.root+path)); err != nil {
		m.Fatal(err)
	}
}

func (m testMachine) installPackage() {
	for name, text := range packaging.Units(m.self) {
		m.writeFile(vendorDir+"/"+name, text)
	}
}

// olderCopy returns the sealed copy of picket.service that an older version would have written for this
// machine's binary.
func (m testMachine) olderCopy() string {
	return withDigestHeader(strings.ReplaceAll(olderUnit, packaging.Program, m.self))
}

// expectFile checks that the contents of the file at path, or the target of the link at path, equal want. An
// empty want means that path does not exist.
func (m testMachine) expectFile(path, want string) {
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

// applyPlan creates and applies a plan, checks that a second plan has no changes, and returns the first.
func (m testMachine) applyPlan() Plan {
	m.Helper()
	p, err := NewPlan(m.root, m.self)
	if err == nil {
		err = p.Apply()
	}
	again, errAgain := NewPlan(m.root, m.self)
	if err != nil || errAgain != nil || len(again.Changes()) > 0 {
		m.Fatalf("%v, %v; left to do: %q", err, errAgain, again.Changes())
	}
	return p
}

func TestPackageNeedsNoCopy(t *testing.T) {
	m := newTestMachine(t)
	m.installPackage()
	if p := m.applyPlan(); p.Packaged != vendorDir || !p.Ours || len(p.Changes())+len(p.Kept) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestCopiesAreWrittenUpdatedAndRemoved(t *testing.T) {
	m := newTestMachine(t)
	if p := m.applyPlan(); p.Ours {
		t.Error("the plan claims the unit on a machine that has no unit file")
	}
	for name, text := range packaging.Units(m.self) {
		m.expectFile(copyDir+"/"+name, withDigestHeader(text))
	}
	m.expectFile(needrestartCopy, withDigestHeader(packaging.Needrestart))
	m.symlink(enableLink, copiedUnit)

	// Copies that another version wrote are updated, or removed if this version has no such unit.
	m.writeFile(copiedUnit, m.olderCopy())
	m.writeFile(copyDir+"/picket-gone.socket", withDigestHeader("[Socket]\n"))
	m.writeFile(copyDir+"/picket-exporter.service", "[Service]\n")
	m.writeFile(copiedUnit+".bak", m.olderCopy())
	if p := m.applyPlan(); !p.Ours || len(p.Kept) > 0 {
		t.Errorf("%+v", p)
	}
	m.expectFile(copiedUnit, withDigestHeader(packaging.Units(m.self)[serviceUnit]))
	m.expectFile(copyDir+"/picket-gone.socket", "")
	m.expectFile(enableLink, copiedUnit)

	m.installPackage()
	m.applyPlan()
	for name := range packaging.Units(m.self) {
		m.expectFile(copyDir+"/"+name, "")
	}
	m.expectFile(needrestartCopy, "")
	m.expectFile(enableLink, vendorDir+"/"+serviceUnit)
	m.expectFile(copiedUnit+".bak", m.olderCopy())
	m.expectFile(copyDir+"/picket-exporter.service", "[Service]\n")
}

// TestUnitOfAnotherVersionIsOverridden checks that a binary that was copied over one from "make install" does
// not run under the older unit.
func TestUnitOfAnotherVersionIsOverridden(t *testing.T) {
	m := newTestMachine(t)
	m.writeFile(vendorDir+"/"+serviceUnit, strings.ReplaceAll(olderUnit, packaging.Program, m.self))
	if p := m.applyPlan(); p.Packaged != "" || !p.Ours {
		t.Errorf("%+v", p)
	}
	m.expectFile(copiedUnit, withDigestHeader(packaging.Units(m.self)[serviceUnit]))
}

func TestAnotherProgramsUnit(t *testing.T) {
	m := newTestMachine(t)
	m.writeFile(copiedUnit, m.olderCopy())
	m.writeFile("/root/picket", "")
	if p, err := NewPlan(m.root, m.root+"/root/picket"); err != nil || p.Ours || p.Runs != m.self {
		t.Errorf("%+v: %v", p, err)
	}
}

func TestSymlinkedProgramPathIsKept(t *testing.T) {
	m := newTestMachine(t)
	m.symlink("/opt/current", m.self)
	m.writeFile(copiedUnit, withDigestHeader(strings.ReplaceAll(olderUnit, packaging.Program, m.root+"/opt/current")))
	m.applyPlan()
	m.expectFile(copiedUnit, withDigestHeader(packaging.Units(m.root + "/opt/current")[serviceUnit]))
}

func TestEditedCopyIsKept(t *testing.T) {
	for _, packaged := range []bool{false, true} {
		m := newTestMachine(t)
		if packaged {
			m.installPackage()
		}
		edited := m.olderCopy() + "Nice=0\n"
		m.writeFile(copiedUnit, edited)
		m.symlink(enableLink, copiedUnit)
		if p := m.applyPlan(); !slices.Equal(p.Kept, []string{m.root + copiedUnit}) {
			t.Errorf("packaged %v: %+v", packaged, p)
		}
		m.expectFile(copiedUnit, edited)
		m.expectFile(enableLink, copiedUnit)

		// The suggested fix moves the edited file away.
		if err := os.Remove(m.root + copiedUnit); err != nil {
			t.Fatal(err)
		}
		if p := m.applyPlan(); !p.Ours {
			t.Errorf("packaged %v: the plan does not claim the unit, so a reload would leave a dangling link", packaged)
		}
		if target, err := os.Readlink(m.root + enableLink); err != nil || !sameFile(m.root+target, m.root+target) {
			t.Errorf("packaged %v: the enable link points to %s, which does not exist: %v", packaged, target, err)
		}
	}
}

func TestMakeInstallUnitOverridesPackage(t *testing.T) {
	m := newTestMachine(t)
	m.installPackage()
	m.writeFile("/usr/local/lib/systemd/system/"+serviceUnit, olderUnit)
	if p := m.applyPlan(); len(p.Kept) != 1 || len(p.Changes()) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestMaskIsKept(t *testing.T) {
	m := newTestMachine(t)
	m.symlink(copiedUnit, "/dev/null")
	m.applyPlan()
	m.installPackage()
	m.applyPlan()
	m.expectFile(copiedUnit, "/dev/null")
}
