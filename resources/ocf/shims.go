package ocf

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// shimScript is the shell script that replaces the Pacemaker tools which agents call.
//
//go:embed shim.sh
var shimScript string

// shimNames lists the tools that shimScript replaces.
var shimNames = []string{"crm_node", "crm_attribute", "crm_master", "attrd_updater", "ocf_attribute", "crm_resource", "crm_mon", "cibadmin"}

// sbinDir is the subdirectory of the shim directory that HA_SBIN_DIR points to. Agents look there both for
// Pacemaker's tools and for system programs (nfsnotify for sm-notify, clvm for clvmd), so it contains links to
// all of them.
const sbinDir = "sbin"

// programDirs lists the directories whose programs are linked into HA_SBIN_DIR. Earlier directories take
// precedence.
var programDirs = []string{"/usr/local/sbin", "/usr/sbin", "/sbin"}

// InstallShims writes the replacements for Pacemaker's tools into dir, which becomes the first entry of the
// agents' PATH. The directory must not be on a file system that is mounted noexec, as /run is on Debian.
func InstallShims(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, sbinDir), 0o755); err != nil {
		return fmt.Errorf("cannot create the directory of helper programs for agents: %w", err)
	}
	const scriptName = "picket-shim"
	// Each daemon process rewrites the script, so it does not need to be synced.
	if err := atomicfile.WriteUnsynced(filepath.Join(dir, scriptName), []byte(shimScript), 0o755); err != nil {
		return fmt.Errorf("cannot write the helper programs for agents: %w", err)
	}
	for _, n := range shimNames {
		err := errors.Join(ensureSymlink(scriptName, filepath.Join(dir, n)), ensureSymlink("../"+scriptName, filepath.Join(dir, sbinDir, n)))
		if err != nil {
			return err
		}
	}
	return linkSystemPrograms(dir)
}

// linkSystemPrograms adds links to all installed system programs to HA_SBIN_DIR. A program that has been removed
// leaves a dangling link, which agents treat as a missing program.
func linkSystemPrograms(dir string) error {
	done := map[string]bool{}
	for _, from := range programDirs {
		list, err := os.ReadDir(from)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("cannot list the programs for agents: %w", err)
		}
		for _, e := range list {
			if slices.Contains(shimNames, e.Name()) || e.IsDir() || done[e.Name()] {
				continue
			}
			done[e.Name()] = true
			if err := ensureSymlink(filepath.Join(from, e.Name()), filepath.Join(dir, sbinDir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// ensureSymlink makes path a symbolic link to target. It tolerates a concurrent call that does the same.
func ensureSymlink(target, path string) error {
	if old, err := os.Readlink(path); err == nil && old == target {
		return nil
	}
	err := os.Symlink(target, path)
	if errors.Is(err, os.ErrExist) {
		err = errors.Join(os.Remove(path), os.Symlink(target, path))
	}
	if err != nil && !errors.Is(err, os.ErrExist) && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot write the helper programs for agents: %w", err)
	}
	return nil
}
