//go:build integration && slow

package packages

import (
	"bytes"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func runBash(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "bash", append([]string{"-eo", "pipefail", "-c", script, "bash"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func requireProgram(t *testing.T, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skipf("needs %s: make test-all provides it", program)
	}
}

// TestPolicy checks that the packages meet the requirements of a distribution, such as complete license notices
// and reproducible builds.
func TestPolicy(t *testing.T) {
	t.Parallel()
	requireProgram(t, "dpkg-deb")
	dir, root := t.TempDir(), t.TempDir()
	deb, rpm := buildPackages(t, dir, "9.0.0")
	runBash(t, `dpkg-deb -x "$1" "$2"`, filepath.Join(dir, deb), root)

	t.Run("lintian", func(t *testing.T) {
		requireProgram(t, "lintian")
		// The overrides and their reasons are in packaging/release/package/lintian-overrides.
		runBash(t, `lintian --display-info --pedantic --fail-on error,warning,info,pedantic "$1"`, filepath.Join(dir, deb))
	})

	t.Run("notices", func(t *testing.T) {
		info, err := buildinfo.ReadFile(root + "/usr/bin/picket")
		if err != nil {
			t.Fatal(err)
		}
		copyright := runBash(t, `cat "$1/usr/share/doc/picket/copyright"`, root)
		wanted := []string{info.GoVersion, "github.com/picket-ha/picket"}
		for _, m := range info.Deps {
			wanted = append(wanted, m.Path+" "+m.Version)
		}
		for _, name := range wanted {
			if !strings.Contains(copyright, name+"\nLicense: ") {
				t.Errorf("the copyright file lacks %s", name)
			}
		}
		if n := strings.Count(copyright, "\nLicense: "); n != len(wanted) {
			t.Errorf("the copyright file lists %d components, want %d as in the binary", n, len(wanted))
		}
	})

	t.Run("rpm", func(t *testing.T) {
		requireProgram(t, "rpm")
		for query, want := range map[string]string{
			"--licensefiles": "/usr/share/licenses/picket/NOTICES\n",
			"--docfiles":     "/usr/share/man/man8/picket.8.gz\n",
			"--changelog":    " - 9.0.0-1\n- ",
			"--info":         "MIT AND MPL-2.0\n",
		} {
			if got := runBash(t, `rpm -qp "$1" "$2"`, query, filepath.Join(dir, rpm)); !strings.Contains(got, want) {
				t.Errorf("the output of rpm %s does not contain %q: %s", query, want, got)
			}
		}
	})

	// This verifies a claim in docs/reference/dependencies.md. A Go binary contains the name of every linked
	// function.
	t.Run("no code of the archived bolt", func(t *testing.T) {
		program, err := os.ReadFile(root + "/usr/bin/picket")
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(program, []byte("go.etcd.io/bbolt.Open")) {
			t.Fatal("the binary lacks the symbol go.etcd.io/bbolt.Open, so a search for symbols proves nothing")
		}
		for _, name := range regexp.MustCompile(`github\.com/boltdb/bolt\.[\w(*).]+`).FindAll(program, -1) {
			if string(name) != "github.com/boltdb/bolt.init" {
				t.Errorf("the binary contains %s from the archived boltdb/bolt", name)
			}
		}
	})

	// Build again at a later time, in another directory, with different settings and, if possible, under
	// another host name.
	t.Run("the same bytes", func(t *testing.T) {
		if exec.Command("git", "rev-parse", "HEAD").Run() != nil {
			t.Skip("needs a Git clone: package timestamps come from the commit")
		}
		other := t.TempDir()
		runBash(t, `cd ../..
			export GIT_DIR=$(git rev-parse --absolute-git-dir)
			umask 077
			mkdir "$1/tree" "$1/tmp"
			chmod g+s "$1/tmp"
			git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$1/tree"
			cd "$1/tree"
			export TZ=XXX-14 LC_ALL=C.UTF-8 TMPDIR=$1/tmp
			make=(make packages VERSION=9.0.0 OUT="$1")
			! unshare --uts true || exec unshare --uts sh -c 'echo elsewhere >/proc/sys/kernel/hostname; exec "$@"' sh "${make[@]}"
			"${make[@]}"`, other)
		for _, file := range []string{deb, rpm} {
			runBash(t, `cmp "$1" "$2"`, filepath.Join(dir, file), filepath.Join(other, file))
		}
	})
}
