package vmlab

import (
	"context"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Distro is a small Debian with systemd, unpacked: the second root that a machine can have.
type Distro struct {
	Suite   string
	Systemd string // the version of its systemd package, e.g. 257.13-1~deb13u1
	Tree    string
}

// suites are asked for in this order: the first that Debian's archive offers has the newest systemd.
var suites = []string{"trixie", "bookworm-backports", "bookworm"}

// basePackages are what apt is asked for, and agentPackages what it is asked for besides where a machine shall run
// the OCF agents that need one of their own; it adds what they depend on.
var (
	basePackages  = []string{"systemd", "systemd-sysv", "dbus", "base-files"}
	agentPackages = []string{"resource-agents", "libpam-systemd", "nfs-kernel-server", "lvm2", "e2fsprogs", "iproute2",
		"procps", "sysvinit-utils",
		"bash", "coreutils", "debianutils", "findutils", "grep", "hostname", "sed", "util-linux"}
	iscsiPackages      = []string{"open-iscsi"} // what logs machines in to a storage server
	drbdPackages       = []string{"drbd-utils", "e2fsprogs"}
	fileServerPackages = []string{"nfs-kernel-server", "samba", "dmsetup", "e2fsprogs", "coreutils"}
)

// FindDistro returns the small Debian in the cache directory; where there is none it is fetched with apt-get from the
// archive that this machine's apt uses, with lists and a status of its own, and unpacked, some 40 s. Nothing is
// installed on this machine, and its own lists of packages stay as they are. A suite that is given is the only one
// tried. One with more packages than the usual ones is another tree.
func FindDistro(ctx context.Context, cache, suite string, extraPackages ...string) (Distro, error) {
	list := suites
	if suite != "" {
		list = []string{suite}
	}
	for _, s := range list {
		if d, err := cachedDistro(cache, s, extraPackages); err == nil {
			return d, nil
		}
	}
	for _, t := range []string{"apt-get", "dpkg-deb", "tar"} {
		if _, err := exec.LookPath(t); err != nil {
			return Distro{}, fmt.Errorf("%w: %s is not installed, and is required to download systemd", ErrUnavailable, t)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	archive, err := debianArchive(ctx)
	if err != nil {
		return Distro{}, err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return Distro{}, err
	}
	var errs []error
	for _, s := range list {
		err := fetchDistro(ctx, cache, archive, s, extraPackages)
		if err == nil {
			return cachedDistro(cache, s, extraPackages)
		}
		errs = append(errs, err)
	}
	return Distro{}, errors.Join(errs...)
}

// distroTreePath names the tree of a suite with those packages besides the usual ones.
func distroTreePath(cache, suite string, extraPackages []string) string {
	name := "debian-" + suite
	if len(extraPackages) > 0 {
		name += fmt.Sprintf("-%x", sha256.Sum256([]byte(strings.Join(extraPackages, " "))))[:9]
	}
	return filepath.Join(cache, name)
}

func cachedDistro(cache, suite string, extraPackages []string) (Distro, error) {
	tree := distroTreePath(cache, suite, extraPackages)
	b, err := os.ReadFile(filepath.Join(tree, "systemd-version"))
	if err != nil {
		return Distro{}, err
	}
	return Distro{Suite: suite, Systemd: strings.TrimSpace(string(b)), Tree: tree}, nil
}

// debianArchive is where this machine's apt has Debian from.
func debianArchive(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(ORIGIN) $(LABEL) $(COMPONENT) $(REPO_URI)", "Created-By: Packages").Output()
	if err != nil {
		return "", fmt.Errorf("%w: apt-get indextargets: %w", ErrUnavailable, err)
	}
	m := regexp.MustCompile(`(?m)^Debian Debian main (\S+)$`).FindSubmatch(out)
	if m == nil {
		return "", fmt.Errorf("%w: this machine's apt has no Debian (run apt-get update)", ErrUnavailable)
	}
	return string(m[1]), nil
}

// debianKeyring signs the archive; the package debian-archive-keyring has it.
const debianKeyring = "/usr/share/keyrings/debian-archive-keyring.gpg"

// fetchDistro unpacks one suite's systemd, and what that depends on, into the cache.
func fetchDistro(ctx context.Context, cache, archive, suite string, extraPackages []string) error {
	dir, err := os.MkdirTemp(cache, "fetch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil { // apt fetches as a user of its own
		return err
	}
	files := map[string]string{"status": "", "sources.list": fmt.Sprintf("deb [signed-by=%s] %s %s main\n", debianKeyring, archive, suite),
		"apt.conf": fmt.Sprintf(`Dir::Etc::sourcelist "%[1]s/sources.list"; Dir::Etc::sourceparts "%[1]s/none"; Dir::State::lists "%[1]s/lists";
Dir::State::status "%[1]s/status"; Dir::Cache "%[1]s/cache"; APT::Architecture "amd64"; APT::Install-Recommends "false"; Acquire::Languages "none";
Debug::NoLocking "true"; Acquire::IndexTargets::deb::DEP-11::DefaultEnabled "false"; DPkg::Post-Invoke {}; APT::Update::Post-Invoke {}; APT::Update::Post-Invoke-Success {};
`, dir)}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	for _, d := range []string{"lists/partial", "cache/archives/partial", "tree"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			return err
		}
	}
	for _, args := range [][]string{{"update", "-q"}, slices.Concat([]string{"install", "-qy", "--download-only"}, basePackages, extraPackages)} {
		cmd := exec.CommandContext(ctx, "apt-get", args...)
		cmd.Env = append(os.Environ(), "APT_CONFIG="+filepath.Join(dir, "apt.conf"), "LC_ALL=C")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: Debian %s: apt-get %s: %w: %s", ErrUnavailable, suite, args[0], err, lastLine(out))
		}
	}
	tree := filepath.Join(dir, "tree")
	version, err := unpackDebs(ctx, filepath.Join(dir, "cache", "archives"), tree)
	if err != nil {
		return fmt.Errorf("unpack Debian %s: %w", suite, err)
	}
	if err := os.WriteFile(filepath.Join(tree, "systemd-version"), []byte(version+"\n"), 0o644); err != nil {
		return err
	}
	if err := os.Rename(tree, distroTreePath(cache, suite, extraPackages)); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// left out of the tree: what a machine without people does not read.
var excludedPaths = []string{"./usr/share/doc", "./usr/share/man", "./usr/share/locale", "./usr/share/info", "./usr/share/lintian", "./usr/share/bug", "./usr/share/perl5",
	"./usr/lib/udev/hwdb.d", "./usr/lib/x86_64-linux-gnu/gconv", "./usr/share/zoneinfo"}

// unpackDebs unpacks every package below from and returns the version of systemd. No script of a package is run.
func unpackDebs(ctx context.Context, from, tree string) (version string, err error) {
	// Merged directories (file-hierarchy(7)), which an installer makes before the first package.
	for _, d := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(tree, "usr", d), 0o755), os.Symlink("usr/"+d, filepath.Join(tree, d))); err != nil {
			return "", err
		}
	}
	debs, _ := filepath.Glob(filepath.Join(from, "*.deb"))
	slices.Sort(debs)
	args := []string{"-xp", "--keep-directory-symlink", "--no-same-owner", "-C", tree}
	for _, p := range excludedPaths {
		args = append(args, "--exclude="+p)
	}
	for _, deb := range debs {
		if m := regexp.MustCompile(`^systemd_(.*)_amd64\.deb$`).FindStringSubmatch(filepath.Base(deb)); m != nil {
			version = m[1]
		}
		dump, untar := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", deb), exec.CommandContext(ctx, "tar", args...)
		if untar.Stdin, err = dump.StdoutPipe(); err != nil {
			return "", err
		}
		var stderr strings.Builder
		dump.Stderr, untar.Stderr = &stderr, &stderr
		if err := dump.Start(); err != nil {
			return "", err
		}
		if err := errors.Join(untar.Run(), dump.Wait()); err != nil {
			return "", fmt.Errorf("unpack %s: %w: %s", filepath.Base(deb), err, lastLine([]byte(stderr.String())))
		}
	}
	if version == "" {
		return "", fmt.Errorf("no systemd among %d packages", len(debs))
	}
	return version, nil
}

// ProgramFiles finds a program of the distribution, and the libraries that it loads, for machines that have busybox only:
// the Files of a lab.
func (d Distro) ProgramFiles(path string) (map[string]string, error) {
	const loader = "ld-linux-x86-64.so.2"
	libs := filepath.Join(d.Tree, "usr/lib/x86_64-linux-gnu")
	program := filepath.Join(d.Tree, path)
	out := map[string]string{"bin/" + filepath.Base(path): program, "lib64/" + loader: filepath.Join(libs, loader)}
	queue := []string{program}
	for len(queue) > 0 {
		f, err := elf.Open(queue[0])
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", queue[0], err)
		}
		names, err := f.ImportedLibraries()
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("read %s: %w", queue[0], err)
		}
		queue = queue[1:]
		for _, n := range names {
			if from := filepath.Join(libs, n); n != loader && out["lib/"+n] == "" {
				out["lib/"+n] = from
				queue = append(queue, from)
			}
		}
	}
	return out, nil
}
