package ocf

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// shimScript replaces the tools of Pacemaker that agents call.
//
//go:embed shim.sh
var shimScript string

// shimNames are the tools that are replaced.
var shimNames = []string{"crm_node", "crm_attribute", "crm_master", "attrd_updater", "ocf_attribute", "crm_resource", "crm_mon", "cibadmin"}

// sbinDir is what HA_SBIN_DIR names, below the directory of the shims. Agents look there for Pacemaker's tools and for the
// system's own programs (nfsnotify: sm-notify; clvm: clvmd), so it has links to all of both.
const sbinDir = "sbin"

// programDirs are the directories whose programs an agent may look for in HA_SBIN_DIR, the first one before the others.
var programDirs = []string{"/usr/local/sbin", "/usr/sbin", "/sbin"}

// InstallShims writes the tools into a directory, which agents get as the first of their PATH. It must not be on a file
// system that is mounted noexec, as /run is on Debian.
func InstallShims(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, sbinDir), 0o755); err != nil {
		return fmt.Errorf("cannot create the directory of helper programs for agents: %w", err)
	}
	const scriptName = "picket-shim"
	// Written anew by each daemon.
	if err := atomicfile.WriteUnsynced(filepath.Join(dir, scriptName), []byte(shimScript), 0o755); err != nil {
		return fmt.Errorf("cannot write the helper programs for agents: %w", err)
	}
	for _, n := range shimNames {
		err := errors.Join(ensureSymlink(scriptName, filepath.Join(dir, n)), ensureSymlink("../"+scriptName, filepath.Join(dir, sbinDir, n)))
		if err != nil {
			return err
		}
	}
	return linkPrograms(dir)
}

// linkPrograms brings HA_SBIN_DIR up to date with what is installed. A program that is gone leaves a link that leads
// nowhere, which agents take for none.
func linkPrograms(dir string) error {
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

// ensureSymlink makes a symbolic link, also beside somebody who does the same.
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
