package vmlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/internal/atomicfile"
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
	modules, _ := filepath.Glob(filepath.Join(tree, "lib", "modules", "*"))
	if len(modules) == 0 {
		modules, _ = filepath.Glob(filepath.Join(tree, "usr", "lib", "modules", "*"))
	}
	if len(modules) != 1 {
		return Kernel{}, fmt.Errorf("%s has %d kernels", tree, len(modules))
	}
	k := Kernel{Version: filepath.Base(modules[0]), Image: filepath.Join(modules[0], "vmlinuz"), Modules: filepath.Join(modules[0], "kernel")}
	if _, err := os.Stat(k.Image); err != nil {
		k.Image = filepath.Join(tree, "boot", "vmlinuz-"+k.Version)
	}
	return k, nil
}

// kernelPartPattern matches the packages into which newer suites divide the kernel.
var kernelPartPattern = regexp.MustCompile(`linux-(base|binary|modules)-[0-9]\S*-amd64`)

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
	if depends, err = apt.run(ctx, "apt-cache", "depends", name); err != nil {
		return err
	}
	if _, err := apt.run(ctx, "apt-get", append([]string{"download", "-q", name}, kernelPartPattern.FindAllString(depends, -1)...)...); err != nil {
		return err
	}
	debs, _ := filepath.Glob(filepath.Join(dir, "*.deb"))
	for _, deb := range debs {
		if _, err := apt.run(ctx, "dpkg-deb", "-x", deb, "tree"); err != nil {
			return err
		}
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
	return b, atomicfile.Write(path, b, 0o644)
}

// isBuiltIn reports whether a module is part of the kernel's image.
func (k Kernel) isBuiltIn(name string) bool {
	list, _ := os.ReadFile(filepath.Join(filepath.Dir(k.Modules), "modules.builtin"))
	return strings.Contains(strings.ReplaceAll(string(list), "-", "_"), "/"+strings.ReplaceAll(name, "-", "_")+".ko\n")
}
