package vmlab

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// ErrUnavailable is wrapped by every error which means that the host cannot run the lab, for example because a
// tool or the kernel package is missing. Tests skip with the error as the reason.
var ErrUnavailable = errors.New("virtual machines are not available here")

// A Kernel is an unpacked Debian kernel package. It is not installed on the host.
type Kernel struct {
	Version string // such as 6.1.0-56-amd64
	// Image is normally the path of vmlinux, which QEMU boots directly through PVH. A bzImage would take seconds to
	// decompress under TCG.
	Image   string
	Modules string // the "kernel" directory of the module tree
}

// FindOrFetchKernel returns the kernel in the cache directory. If there is none, it downloads and unpacks the kernel
// that Debian's linux-image-amd64 package depends on, which takes about 15 s.
func FindOrFetchKernel(ctx context.Context, cache string) (Kernel, error) {
	if k, err := cachedKernel(cache); err == nil {
		return k, nil
	}
	for _, t := range []string{"apt-get", "apt-cache", "dpkg-deb", "xz"} {
		if _, err := exec.LookPath(t); err != nil {
			return Kernel{}, fmt.Errorf("%w: %s is not installed, and is required to download Debian's kernel", ErrUnavailable, t)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	name, err := newestKernelPackage(ctx)
	if err != nil && os.Geteuid() == 0 {
		// A fresh host has no package lists yet.
		if out, updateErr := exec.CommandContext(ctx, "apt-get", "update", "-q").CombinedOutput(); updateErr != nil {
			return Kernel{}, fmt.Errorf("%w; apt-get update: %w: %s", err, updateErr, lastLine(out))
		}
		name, err = newestKernelPackage(ctx)
	}
	if err != nil {
		return Kernel{}, err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return Kernel{}, err
	}
	dir, err := os.MkdirTemp(cache, "fetch-")
	if err != nil {
		return Kernel{}, err
	}
	defer os.RemoveAll(dir)
	get := exec.CommandContext(ctx, "apt-get", "download", "-q", name)
	get.Dir = dir
	if out, err := get.CombinedOutput(); err != nil {
		return Kernel{}, fmt.Errorf("%w: apt-get download %s: %w: %s", ErrUnavailable, name, err, lastLine(out))
	}
	debs, _ := filepath.Glob(filepath.Join(dir, "*.deb"))
	if len(debs) != 1 {
		return Kernel{}, fmt.Errorf("apt-get download %s left %d packages", name, len(debs))
	}
	tree := filepath.Join(dir, "tree")
	if out, err := exec.CommandContext(ctx, "dpkg-deb", "-x", debs[0], tree).CombinedOutput(); err != nil {
		return Kernel{}, fmt.Errorf("unpack %s: %w: %s", debs[0], err, lastLine(out))
	}
	if err := extractKernelELF(ctx, tree); err != nil {
		return Kernel{}, err
	}
	// The rename is atomic, so an interrupted download leaves no partial kernel in the cache.
	if err := os.Rename(tree, filepath.Join(cache, name)); err != nil && !errors.Is(err, os.ErrExist) {
		return Kernel{}, err
	}
	return cachedKernel(cache)
}

var kernelPackagePattern = regexp.MustCompile(`linux-image-[0-9][^\s]*-amd64`)

// newestKernelPackage returns the name of the kernel package that linux-image-amd64 depends on.
func newestKernelPackage(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "apt-cache", "depends", "linux-image-amd64").Output()
	if err != nil {
		return "", fmt.Errorf("%w: apt-cache depends linux-image-amd64: %w", ErrUnavailable, err)
	}
	name := kernelPackagePattern.FindString(string(out))
	if name == "" {
		return "", fmt.Errorf("%w: apt cannot find linux-image-amd64: run apt-get update", ErrUnavailable)
	}
	return name, nil
}

// cachedKernel returns the newest complete kernel in the cache.
func cachedKernel(cache string) (Kernel, error) {
	images, _ := filepath.Glob(filepath.Join(cache, "linux-image-*", "vmlinux"))
	slices.Sort(images)
	for _, image := range slices.Backward(images) {
		mods, _ := filepath.Glob(filepath.Join(filepath.Dir(image), "lib", "modules", "*", "kernel"))
		if len(mods) == 1 {
			return Kernel{Version: filepath.Base(filepath.Dir(mods[0])), Image: image, Modules: mods[0]}, nil
		}
	}
	return Kernel{}, os.ErrNotExist
}

// extractKernelELF extracts the ELF image from the bzImage in tree. The setup header gives its position: setup_sects
// is at 0x1f1, and payload_offset and payload_length start at 0x248 (see the kernel's
// Documentation/arch/x86/boot.rst).
func extractKernelELF(ctx context.Context, tree string) error {
	found, _ := filepath.Glob(filepath.Join(tree, "boot", "vmlinuz-*"))
	if len(found) != 1 {
		return fmt.Errorf("the kernel's package has %d images", len(found))
	}
	b, err := os.ReadFile(found[0])
	if err != nil {
		return err
	}
	payload, err := bzImagePayload(b)
	if err != nil {
		return fmt.Errorf("%s: %w", found[0], err)
	}
	if !bytes.HasPrefix(payload, []byte("\xfd7zXZ\x00")) {
		return fmt.Errorf("%w: %s is not packed with xz", ErrUnavailable, found[0])
	}
	out, err := os.Create(filepath.Join(tree, "vmlinux"))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "xz", "-dc", "--single-stream")
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(payload), out, &stderr
	if err := errors.Join(cmd.Run(), out.Close()); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", found[0], err, lastLine(stderr.Bytes()))
	}
	return nil
}

func bzImagePayload(b []byte) ([]byte, error) {
	if len(b) < 0x250 || string(b[0x202:0x206]) != "HdrS" {
		return nil, errors.New("the file is not a Linux bzImage")
	}
	setup := int(b[0x1f1])
	if setup == 0 {
		setup = 4
	}
	from := (setup+1)*512 + int(binary.LittleEndian.Uint32(b[0x248:]))
	n := int(binary.LittleEndian.Uint32(b[0x24c:]))
	// The last four bytes follow the compressed stream and hold the uncompressed size.
	if from < 0 || n < 4 || from+n > len(b) || from+n < from {
		return nil, fmt.Errorf("the payload (%d bytes at %d) lies outside of the image", n, from)
	}
	return b[from : from+n-4], nil
}

// resolveModules returns the paths of the named modules and their dependencies, in load order. It reads each
// module's "depends=" field (see modinfo(8)), because an unpacked package has no modules.dep.
func (k Kernel) resolveModules(names []string) ([]string, error) {
	paths := map[string]string{}
	err := filepath.WalkDir(k.Modules, func(path string, d os.DirEntry, err error) error {
		if path = strings.TrimSuffix(path, ".xz"); err == nil && strings.HasSuffix(path, ".ko") {
			paths[strings.ReplaceAll(strings.TrimSuffix(filepath.Base(path), ".ko"), "-", "_")] = path
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var order []string
	var visit func(name string, depth int) error
	visit = func(name string, depth int) error {
		path := paths[strings.ReplaceAll(name, "-", "_")]
		if path == "" && (k.isBuiltIn(name) || name == "crc32c_generic") { // Newer kernels have that code in their core.
			return nil
		}
		if path == "" || depth > 16 {
			return fmt.Errorf("kernel %s has no module %s", k.Version, name)
		}
		if slices.Contains(order, path) {
			return nil
		}
		b, err := readModule(path)
		if err != nil {
			return err
		}
		for _, m := range regexp.MustCompile(`\x00depends=([^\x00]*)\x00`).FindAllSubmatch(b, -1) {
			for _, dep := range strings.FieldsFunc(string(m[1]), func(r rune) bool { return r == ',' }) {
				if err := visit(dep, depth+1); err != nil {
					return err
				}
			}
		}
		order = append(order, path)
		return nil
	}
	for _, n := range names {
		if err := visit(n, 0); err != nil {
			return nil, err
		}
	}
	return order, nil
}

func lastLine(b []byte) string {
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[len(lines)-1]
}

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
