//go:build integration && slow

package packages

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/integration/history"
)

const currentVersion, releasedVersion = "9.0.0", "0.2.0"

var packageCache = flag.String("package-cache", "", "keep the packages for the automation tests in this directory, and build only the missing ones")

// currentPackages returns the paths of a deb and an rpm of this source tree.
func currentPackages(t *testing.T) (deb, rpm string) {
	return cachedPackages(t, currentVersion, func(dir string) { buildPackages(t, dir, currentVersion) })
}

// releasedPackages returns the paths of a deb and an rpm of the release that has neither bootstrap nor drain.
func releasedPackages(t *testing.T) (deb, rpm string) {
	return cachedPackages(t, releasedVersion, func(dir string) {
		source := t.TempDir()
		if err := history.Extract(t.Context(), "31651f6", source); err != nil {
			t.Skip(err)
		}
		cmd := exec.CommandContext(t.Context(), "make", "-C", source, "packages", "OUT="+dir, "VERSION="+releasedVersion)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("make packages: %v\n%s", err, out)
		}
	})
}

func cachedPackages(t *testing.T, version string, build func(dir string)) (deb, rpm string) {
	dir := *packageCache
	if dir == "" {
		dir = t.TempDir()
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	pattern := filepath.Join(dir, "picket?"+version+`[_\-]*`)
	files, _ := filepath.Glob(pattern)
	if len(files) != 2 {
		build(dir)
		files, _ = filepath.Glob(pattern)
	}
	if len(files) != 2 {
		t.Fatalf("%s matches %q, want an rpm and a deb", pattern, files)
	}
	return files[1], files[0]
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
