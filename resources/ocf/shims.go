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

// shim replaces the tools of Pacemaker that agents call.
//
//go:embed shim.sh
var shim string

// shimNames are the tools that are replaced.
var shimNames = []string{"crm_node", "crm_attribute", "crm_master", "attrd_updater", "ocf_attribute", "crm_resource", "crm_mon", "cibadmin"}

// sbin is what HA_SBIN_DIR names, below the directory of the shims. Agents look there for Pacemaker's tools and for the
// system's own programs (nfsnotify: sm-notify; clvm: clvmd), so it has links to all of both.
const sbin = "sbin"

// programs are the directories whose programs an agent may look for in HA_SBIN_DIR, the first one before the others.
var programs = []string{"/usr/local/sbin", "/usr/sbin", "/sbin"}

// InstallShims writes the tools into a directory, which agents get as the first of their PATH. It must not be on a file
// system that is mounted noexec, as /run is on Debian.
func InstallShims(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, sbin), 0o755); err != nil {
		return fmt.Errorf("cannot create the directory of helper programs for agents: %w", err)
	}
	const text = "picket-shim"
	// Written anew by each daemon.
	if err := atomicfile.WriteUnsynced(filepath.Join(dir, text), []byte(shim), 0o755); err != nil {
		return fmt.Errorf("cannot write the helper programs for agents: %w", err)
	}
	for _, n := range shimNames {
		err := errors.Join(link(text, filepath.Join(dir, n)), link("../"+text, filepath.Join(dir, sbin, n)))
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
	for _, from := range programs {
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
			if err := link(filepath.Join(from, e.Name()), filepath.Join(dir, sbin, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// link makes a symbolic link, also beside somebody who does the same.
func link(to, path string) error {
	if old, err := os.Readlink(path); err == nil && old == to {
		return nil
	}
	err := os.Symlink(to, path)
	if errors.Is(err, os.ErrExist) {
		err = errors.Join(os.Remove(path), os.Symlink(to, path))
	}
	if err != nil && !errors.Is(err, os.ErrExist) && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot write the helper programs for agents: %w", err)
	}
	return nil
}
