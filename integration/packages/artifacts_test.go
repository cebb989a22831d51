//go:build integration && slow

package packages

import (
	"flag"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/picket-ha/picket/integration/history"
)

const currentVersion, releasedVersion = "9.0.0", "8.0.0"

// builtEnv names the directory with the packages that the tests share, including those that run in a process of their own. Each version
// is built once, into a directory with its name.
const builtEnv = "PICKET_TEST_PACKAGES"

func TestMain(m *testing.M) {
	// Ansible and the package managers keep a processor busy for most of a test, with pauses that make the machine look idle.
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(runtime.NumCPU())); err != nil {
		log.Fatal(err)
	}
	if os.Getenv(builtEnv) == "" {
		dir, err := os.MkdirTemp("", "picket-packages-")
		if err != nil {
			log.Fatal(err)
		}
		defer os.RemoveAll(dir)
		os.Setenv(builtEnv, dir)
	}
	m.Run()
}

// sharedPackages returns the paths of a deb and an rpm, which it builds from the directory that source returns.
func sharedPackages(t testing.TB, version string, source func() string) (deb, rpm string) {
	t.Helper()
	dir := filepath.Join(os.Getenv(builtEnv), version)
	lock, err := os.Create(dir + ".lock")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if files, _ := filepath.Glob(dir + "/picket*"); len(files) == 0 {
		cmd := exec.CommandContext(t.Context(), "make", "-C", source(), "packages", "OUT="+dir, "VERSION="+version)
		if out, err := cmd.CombinedOutput(); err != nil {
			if strings.Contains(string(out), "nfpm") && strings.Contains(string(out), "dial tcp") {
				t.Skipf("nfpm cannot be fetched: %s", out)
			}
			t.Fatalf("make packages: %v\n%s", err, out)
		}
	}
	debs, _ := filepath.Glob(filepath.Join(dir, "picket_"+version+"_*.deb"))
	rpms, _ := filepath.Glob(filepath.Join(dir, "picket-"+version+"-*.rpm"))
	if len(debs) != 1 || len(rpms) != 1 {
		t.Fatalf("version %s: %q, %q", version, debs, rpms)
	}
	return debs[0], rpms[0]
}

func workingTree() string { return "../.." }

// currentPackages returns the paths of a deb and an rpm of this source tree.
func currentPackages(t *testing.T) (deb, rpm string) {
	return sharedPackages(t, currentVersion, workingTree)
}

// packagesOfCommit returns the paths of a deb and an rpm that a commit's own Makefile has built.
func packagesOfCommit(t *testing.T, commit, version string) (deb, rpm string) {
	return sharedPackages(t, version, func() string {
		source := t.TempDir()
		if err := history.Extract(t.Context(), commit, source); err != nil {
			t.Skip(err)
		}
		return source
	})
}

// buildPackages puts a deb and an rpm of this source tree into dir, and returns their file names.
func buildPackages(t testing.TB, dir, version string) (deb, rpm string) {
	t.Helper()
	deb, rpm = sharedPackages(t, version, workingTree)
	return copyInto(t, dir, deb), copyInto(t, dir, rpm)
}

// copyInto copies a file into dir, and returns its name.
func copyInto(t testing.TB, dir, file string) string {
	t.Helper()
	if out, err := exec.Command("cp", file, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Base(file)
}

// repositoryURL is where the machines find the site that publishRepository creates.
const repositoryURL = "file:///packages/site"

// publishRepository creates signed apt and dnf repositories with the current packages, and returns their public key.
func (f *fleet) publishRepository() (key string) {
	requirePrograms(f.t, "gpg", "gpg-agent", "apt-ftparchive", "createrepo_c", "rpmsign")
	deb, rpm := currentPackages(f.t)
	home, site := f.t.TempDir(), filepath.Join(f.packages, "site")
	cmd := exec.CommandContext(f.t.Context(), "sh", "-ec", `
		trap 'gpgconf --kill gpg-agent' EXIT
		gpg -q --batch --passphrase '' --quick-generate-key "$KEY" rsa2048
		(cd "$0"; cp "$1" "$2" .; sha256sum picket* >SHA256SUMS; echo "picket $3" >NOTES.md)
		../../packaging/release/site.sh "$0"`, f.t.TempDir(), deb, rpm, currentVersion)
	cmd.Env = append(os.Environ(), "GNUPGHOME="+home, "KEY=lab@picket.example", "URL="+repositoryURL, "SITE="+site)
	if err := os.Chmod(home, 0o700); err != nil {
		f.t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("site.sh: %v\n%s", err, out)
	}
	return readFile(f.t, filepath.Join(site, "picket.asc"))
}

func requirePrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s: make slow provides it", program)
		}
	}
}
