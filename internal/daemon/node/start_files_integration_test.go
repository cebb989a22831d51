//go:build integration

package node

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestCheckFilesAgreesWithStart damages each file of a node, and checks that CheckFiles fails exactly if a start does.
// It finds the files by itself, so it also covers those that are added in the future.
func TestCheckFilesAgreesWithStart(t *testing.T) {
	t.Parallel()
	for _, isShadow := range []bool{false, true} {
		t.Run(fmt.Sprint("shadow=", isShadow), func(t *testing.T) {
			m := newTestCluster(t, 1).machines[0]
			o := m.initOptions("prod")
			o.Shadow = isShadow
			m.initCluster(o)
			m.start()
			m.cluster.waitForVoters(1)
			if err := CheckFiles(m.paths); err != nil {
				t.Fatalf("while the node is running: %v", err)
			}
			m.crash()

			before := m.describeFiles()
			if err := CheckFiles(m.paths); err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(before, m.describeFiles()); d != "" {
				t.Errorf("CheckFiles changed the node's files: %s", d)
			}
			var accepted []string
			for _, path := range m.possibleFiles() {
				if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
					continue
				}
				restore := damageFile(t, path)
				trialErr := CheckFiles(m.paths)
				if trialErr == nil {
					accepted = append(accepted, path)
				} else if m.tryStart() == nil {
					t.Fatalf("CheckFiles refused a damaged %s, with which the node starts: %v", path, trialErr)
				}
				restore()
			}
			for _, path := range accepted {
				damageFile(t, path)
			}
			if err := m.tryStart(); err != nil {
				t.Fatalf("CheckFiles accepted a damaged file with which the node does not start; read it in loadStartFiles: %v", err)
			}
			m.cluster.waitForVoters(1) // The harness reports a background task that has stopped the node by then.
		})
	}
}

// TestCheckFilesFindsImmutableFiles makes each file and directory of a node immutable, and checks that the node starts
// with all those that CheckFiles accepts.
func TestCheckFilesFindsImmutableFiles(t *testing.T) {
	t.Parallel()
	m := newTestCluster(t, 1).machines[0]
	m.initCluster(m.initOptions("prod"))
	m.start()
	m.cluster.waitForVoters(1)
	m.crash()
	chattr := func(change, path string) {
		if out, err := exec.Command("chattr", change, path).CombinedOutput(); err != nil {
			t.Skipf("needs chattr, root and a file system that has the immutable attribute: %v: %s", err, out)
		}
	}
	refused := 0
	for _, path := range slices.Sorted(maps.Keys(m.describeFiles())) {
		if !strings.HasPrefix(path, m.paths.StateDir) {
			continue
		}
		chattr("+i", path)
		t.Cleanup(func() { chattr("-i", path) })
		if err := CheckFiles(m.paths); err != nil {
			if refused++; !strings.Contains(err.Error(), "chattr -ia "+path) {
				t.Errorf("the refusal does not say how to correct %s: %v", path, err)
			}
			chattr("-i", path)
		}
	}
	if err := m.tryStart(); err != nil || refused == 0 {
		t.Fatalf("CheckFiles refused %d paths, and the start with the others had the result %v", refused, err)
	}
	m.cluster.waitForVoters(1)
}

// damageFile overwrites or creates a file in place, and returns a function that undoes that.
func damageFile(t *testing.T, path string) (restore func()) {
	t.Helper()
	old, readErr := os.ReadFile(path)
	if err := os.WriteFile(path, []byte(`{"damaged":`), 0o600); err != nil {
		t.Fatal(err)
	}
	return func() {
		err := os.WriteFile(path, old, 0o600)
		if errors.Is(readErr, fs.ErrNotExist) {
			err = os.Remove(path)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// describeFiles returns the modification time and a hash of each of the machine's files and directories.
func (m *testMachine) describeFiles() map[string]string {
	files := map[string]string{}
	for _, root := range []string{m.paths.ConfigPath, m.paths.StateDir, m.runDir} {
		err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err == nil {
				b, _ := os.ReadFile(path)
				files[path] = fmt.Sprintf("%v %x", info.ModTime(), sha256.Sum256(b))
			}
			return err
		})
		if err != nil {
			m.t.Fatal(err)
		}
	}
	return files
}

// possibleFiles returns the paths of the machine's files. Many files exist only in some situations, so it adds
// every name of a JSON file that occurs in the source of the daemon, in both the state and the runtime directory.
func (m *testMachine) possibleFiles() []string {
	paths := m.describeFiles()
	literal := regexp.MustCompile(`"([\w.-]+\.(?:nd)?json)"`)
	for _, root := range []string{"../..", "../../../cmd/picket", "../../../consensus", "../../../fencing", "../../../heartbeat", "../../../resources"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, match := range literal.FindAllSubmatch(source, -1) {
				paths[filepath.Join(m.paths.StateDir, string(match[1]))] = ""
				paths[filepath.Join(filepath.Dir(m.paths.Socket), string(match[1]))] = ""
			}
			return err
		})
		if err != nil {
			m.t.Fatal(err)
		}
	}
	return slices.Sorted(maps.Keys(paths))
}
