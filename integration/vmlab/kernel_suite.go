package vmlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// FindOrFetchSuiteKernel is like FindOrFetchKernel, but returns the kernel of a given Debian suite, whatever the host
// runs. Its image stays compressed.
func FindOrFetchSuiteKernel(ctx context.Context, cache, suite string) (Kernel, error) {
	tree := filepath.Join(cache, "kernel-"+suite)
	if _, err := os.Stat(tree); err != nil {
		if err := fetchSuiteKernel(ctx, cache, suite, tree); err != nil {
			return Kernel{}, err
		}
	}
	images, _ := filepath.Glob(filepath.Join(tree, "boot", "vmlinuz-*"))
	if len(images) != 1 {
		return Kernel{}, fmt.Errorf("%s has %d kernel images", tree, len(images))
	}
	version := strings.TrimPrefix(filepath.Base(images[0]), "vmlinuz-")
	if _, err := os.Stat(filepath.Join(tree, "lib")); err != nil {
		tree = filepath.Join(tree, "usr")
	}
	return Kernel{Version: version, Image: images[0], Modules: filepath.Join(tree, "lib", "modules", version, "kernel")}, nil
}

func fetchSuiteKernel(ctx context.Context, cache, suite, tree string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	archive, err := debianArchive(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(cache, "fetch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	apt := privateApt{dir, suite}
	if err := apt.prepare(ctx, archive); err != nil {
		return err
	}
	depends, err := apt.run(ctx, "apt-cache", "depends", "linux-image-amd64")
	if err != nil {
		return err
	}
	name := kernelPackagePattern.FindString(depends)
	if _, err := apt.run(ctx, "apt-get", "download", "-q", name); err != nil {
		return err
	}
	debs, _ := filepath.Glob(filepath.Join(dir, "*.deb"))
	if len(debs) != 1 {
		return fmt.Errorf("apt-get download %s left %d packages", name, len(debs))
	}
	if _, err := apt.run(ctx, "dpkg-deb", "-x", debs[0], "tree"); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(dir, "tree"), tree); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// readModule reads a kernel module. If only its compressed file exists, it first creates the uncompressed one.
func readModule(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if !errors.Is(err, os.ErrNotExist) {
		return b, err
	}
	if b, err = exec.Command("xz", "-dc", path+".xz").Output(); err != nil {
		return nil, fmt.Errorf("unpack %s.xz: %w", path, err)
	}
	if err := os.WriteFile(path+".new", b, 0o644); err != nil {
		return nil, err
	}
	return b, os.Rename(path+".new", path)
}

// isBuiltIn reports whether a module is part of the kernel's image.
func (k Kernel) isBuiltIn(name string) bool {
	list, _ := os.ReadFile(filepath.Join(filepath.Dir(k.Modules), "modules.builtin"))
	return strings.Contains(strings.ReplaceAll(string(list), "-", "_"), "/"+strings.ReplaceAll(name, "-", "_")+".ko\n")
}
