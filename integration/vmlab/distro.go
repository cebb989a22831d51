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

// A Distro is an unpacked minimal Debian system with systemd, which a machine can use as its root file system.
type Distro struct {
	Suite   string
	Systemd string // version of the systemd package, such as 257.13-1~deb13u1
	// Tree is the directory that holds the unpacked files.
	Tree string
}

// suites lists the Debian suites in the order in which they are tried, newest systemd first.
var suites = []string{"trixie", "bookworm-backports", "bookworm"}

// Every Distro has basePackages. The other lists are extra packages for particular tests, such as agentPackages
// for the OCF agents that need their own kernel. apt adds the dependencies.
var (
	basePackages  = []string{"systemd", "systemd-sysv", "dbus", "base-files"}
	agentPackages = []string{"resource-agents", "libpam-systemd", "nfs-kernel-server", "lvm2", "e2fsprogs", "iproute2",
		"procps", "sysvinit-utils",
		"bash", "coreutils", "debianutils", "findutils", "grep", "hostname", "sed", "util-linux"}
	iscsiPackages      = []string{"open-iscsi"} // the iSCSI initiator
	tgtPackages        = []string{"open-iscsi", "tgt"}
	drbdPackages       = []string{"drbd-utils", "e2fsprogs"}
	networkPackages    = []string{"network-manager", "nftables", "iproute2", "util-linux"}
	fileServerPackages = []string{"nfs-kernel-server", "samba", "dmsetup", "e2fsprogs", "coreutils"}
	storagePackages    = slices.Concat(agentPackages, iscsiPackages, []string{"multipath-tools", "targetcli-fb", "kmod", "mawk"})
	pacemakerPackages  = slices.Concat(storagePackages, []string{"pacemaker", "pacemaker-cli-utils", "corosync", "sbd", "fence-agents-sbd", "sg3-utils", "psmisc"})
)

// FindOrFetchDistro returns the minimal Debian system in the cache directory. If there is none, it downloads the
// packages from the archive that the host's apt uses and unpacks them, which takes about 40 s. It uses private
// package lists and a private status file, so it neither installs anything on the host nor changes the host's
// lists.
//
// If suite is not empty, no other suite is tried. Each list of extra packages is cached as a separate tree.
func FindOrFetchDistro(ctx context.Context, cache, suite string, extraPackages ...string) (Distro, error) {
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
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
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

// distroTreePath returns the directory in which a suite with the given extra packages is cached.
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

// debianArchive returns the URL of the Debian archive that the host's apt uses.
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

// debianKeyring holds the archive's signing keys. The package debian-archive-keyring provides it.
const debianKeyring = "/usr/share/keyrings/debian-archive-keyring.gpg"

// fetchDistro downloads the base and extra packages of a suite with their dependencies, and unpacks them into
// the cache.
func fetchDistro(ctx context.Context, cache, archive, suite string, extraPackages []string) error {
	dir, err := os.MkdirTemp(cache, "fetch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	apt := privateApt{dir, suite}
	if err := apt.prepare(ctx, archive); err != nil {
		return err
	}
	if _, err := apt.run(ctx, "apt-get", slices.Concat([]string{"install", "-qy", "--download-only"}, basePackages, extraPackages)...); err != nil {
		return err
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

// privateApt runs apt for one suite, with all of its state in dir.
type privateApt struct{ dir, suite string }

// prepare writes the configuration and downloads the package lists.
func (a privateApt) prepare(ctx context.Context, archive string) error {
	dir, suite := a.dir, a.suite
	if err := os.Chmod(dir, 0o755); err != nil { // apt downloads as an unprivileged user.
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
	_, err := a.run(ctx, "apt-get", "update", "-q")
	return err
}

func (a privateApt) run(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = a.dir, append(os.Environ(), "APT_CONFIG="+filepath.Join(a.dir, "apt.conf"), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: Debian %s: %s %s: %w: %s", ErrUnavailable, a.suite, program, args[0], err, lastLine(out))
	}
	return string(out), nil
}

// excludedPaths are not unpacked, because an unattended machine never reads them.
var excludedPaths = []string{"./usr/share/doc", "./usr/share/man", "./usr/share/locale", "./usr/share/info", "./usr/share/lintian", "./usr/share/bug", "./usr/share/perl5",
	"./usr/lib/udev/hwdb.d", "./usr/lib/x86_64-linux-gnu/gconv", "./usr/share/zoneinfo"}

// unpackDebs unpacks every package in the directory from into tree, and returns the version of systemd. It runs
// no maintainer scripts.
func unpackDebs(ctx context.Context, from, tree string) (version string, err error) {
	// Create the merged /usr layout (see file-hierarchy(7)), as an installer does before the first package.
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

// ProgramFiles returns a program of the distribution and the shared libraries that it needs, in the form of
// Options.Files. It makes the program available to machines that have only busybox.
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
