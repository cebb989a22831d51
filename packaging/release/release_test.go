//go:build integration

package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// fakeMake is a fast stand-in for make. It logs its arguments, and writes a package file that contains only the
// version.
const fakeMake = `#!/bin/sh
echo "$GOARCH $*" >>"$MADE"
[ ! -e "$MADE.fails" ] || exit 1
for a; do case $a in OUT=*) cat packaging/VERSION >"${a#OUT=}/picket_$GOARCH.deb" ;; esac; done
`

// newReleaseRepo creates a Git repository that is ready for a release, with the release scripts, a version and
// a changelog. It returns the directory and a function that runs commands in it.
func newReleaseRepo(t *testing.T) (dir string, run func(name string, args ...string) (string, error)) {
	t.Helper()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git: apt-get install git")
	}
	top := t.TempDir()
	dir = filepath.Join(top, "repo")
	run = func(name string, args ...string) (string, error) {
		cmd := exec.Command(name, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+top+":"+os.Getenv("PATH"), "MADE="+filepath.Join(top, "made"), "HOME="+top,
			"GNUPGHOME="+top, "SSH_AUTH_SOCK=", "XDG_CONFIG_HOME=", "GIT_CONFIG_NOSYSTEM=1", "OUT=", "NEXT=",
			"URL=", "SITE=", "KEY=", "TO=")
		out, err := cmd.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	files := map[string]string{"make": fakeMake, "repo/.gitignore": "/out/\n",
		"repo/packaging/VERSION": "1.2.3-dev\n", "repo/CHANGELOG.md": "# Changes\n\n## 1.2.3 (unreleased)\n\n* [FIX] a\n* [FEATURE] b\n\n## 1.2.2\n\n* old\n",
		"repo/integration/history/history.go": "var Releases = []string{\"a\"}\nvar Formats = map[string]int{\"a\": 7}\n",
		"repo/consensus/state/format.go":      "const Format = 8\nconst ReleasedFormat, ReleasedKind = 7, 40\n",
		"repo/consensus/state/commands.go":    "\t40: kindOf[Alerted](7),\n\t41: kindOf[GroupNote](8),\n"}
	for _, name := range []string{"release.sh", "site.sh", "site.html", "install.sh", "publish.sh"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files["repo/packaging/release/"+name] = string(text)
	}
	for name, text := range files {
		path := filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{{"init", "-q", "-b", "main"}, {"config", "user.name", "a"}, {"config", "user.email", "a@b.example"},
		{"add", "-A"}, {"commit", "-qm", "a"}} {
		if out, err := run("git", args...); err != nil {
			t.Fatalf("git %q: %v: %s", args, err, out)
		}
	}
	return dir, run
}

// TestRelease checks that release.sh builds and tags the release version, takes the release notes from the
// changelog, and advances main to the next development version.
func TestRelease(t *testing.T) {
	dir, run := newReleaseRepo(t)
	if out, err := run("packaging/release/release.sh"); err != nil || !strings.Contains(out, "SHA256SUMS is NOT signed") {
		t.Fatalf("%v: %s", err, out)
	}
	commit, err := run("git", "rev-parse", "--short=12", "v1.2.3^{commit}")
	if err != nil {
		t.Fatalf("%v: %s", err, commit)
	}
	history := strings.ReplaceAll(`var Releases = []string{"a", "NEW"}
var Formats = map[string]int{"a": 7, "NEW": 8}`, "NEW", commit)
	for command, want := range map[string]string{
		"git show v1.2.3:packaging/VERSION":               "1.2.3",
		"cat packaging/VERSION":                           "1.3.0-dev",
		"cat consensus/state/format.go":                   "const Format = 8\nconst ReleasedFormat, ReleasedKind = 8, 41",
		"cat integration/history/history.go":              history,
		"git cat-file -t v1.2.3":                          "tag",
		"git for-each-ref --format=%(contents) refs/tags": "picket 1.2.3\n\n* [FIX] a\n* [FEATURE] b",
		"git status --porcelain":                          "",
		"git log --format=%s":                             "Work on 1.3.0\nRelease 1.2.3\na",
		"cat ../made":                                     strings.ReplaceAll("release-check\namd64 ARGS\narm64 ARGS\nppc64le ARGS\ns390x ARGS", "ARGS", "--no-print-directory packages VERSION=1.2.3 OUT="),
		"cat out/picket-1.2.3/picket_arm64.deb":           "1.2.3",
		"tar -xzOf out/picket-1.2.3/picket-1.2.3.tar.gz picket-1.2.3/packaging/VERSION": "1.2.3",
	} {
		f := strings.Fields(command)
		out, err := run(f[0], f[1:]...)
		if i := strings.Index(out, "OUT=/"); i > 0 { // Remove the output directory, which differs in each run.
			for _, l := range strings.Split(out, "\n") {
				if k := strings.Index(l, "OUT=/"); k > 0 {
					out = strings.Replace(out, l[k+4:], "", 1)
				}
			}
		}
		if err != nil || strings.TrimSpace(out) != want {
			t.Errorf("%s: %v: %q, want %q", command, err, out, want)
		}
	}
	if out, err := run("git", "show", "v1.2.3:CHANGELOG.md"); err != nil || !strings.Contains(out, "\n## 1.2.3\n") {
		t.Errorf("the tagged changelog has no section for 1.2.3: %v: %s", err, out)
	}
	check := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
	check.Dir = filepath.Join(dir, "out/picket-1.2.3")
	if out, err := check.CombinedOutput(); err != nil || strings.Count(string(out), "OK") != 5 {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := run("packaging/release/release.sh"); err == nil || !strings.Contains(out, "CHANGELOG.md has no notes for this release; add a section '## 1.3.0 (unreleased)'") {
		t.Errorf("second release = %v, want an error about missing release notes: %s", err, out)
	}
}

// TestReleaseSignatures checks that the verification commands in docs/how-to/install.md accept a genuine
// download, and detect a modified file, modified checksums and a different key.
func TestReleaseSignatures(t *testing.T) {
	page, err := os.ReadFile("../../docs/how-to/install.md")
	if err != nil {
		t.Fatal(err)
	}
	const (
		gpgKey = `key() { gpg -q --batch --passphrase '' --quick-generate-key "$1" ed25519 && gpg --armor --export "$1" >"$2.asc"; }
			key 'a <a@b.example>' ../releaser; key other@b.example ../other; `
		sshKey = `for k in releaser other; do ssh-keygen -q -t ed25519 -N '' -f ../$k; done; git config gpg.format ssh; `
	)
	for name, c := range map[string]struct{ with, needs, setUp, release string }{
		"gpg":           {"gpg", "gpg gpgv gpg-agent", gpgKey + "git config user.signingKey a@b.example", ""},
		"gpg by name":   {"gpg", "gpg gpgv gpg-agent", gpgKey + "git config tag.gpgSign true", ""},
		"ssh":           {"ssh", "ssh-keygen", sshKey + "git config user.signingKey '~/releaser.pub'", ""},
		"ssh and agent": {"ssh", "ssh-keygen ssh-agent", sshKey + `git config user.signingKey "key::$(cat ../releaser.pub)"`, "ssh-add -q ../releaser && "},
	} {
		t.Run(name, func(t *testing.T) {
			requireTools(t, c.needs)
			_, run := newReleaseRepo(t)
			t.Cleanup(func() { _, _ = run("gpgconf", "--kill", "gpg-agent") }) // only the agent of this test's GNUPGHOME
			if out, err := run("sh", "-ec", c.setUp); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			release := []string{"sh", "-c", c.release + "packaging/release/release.sh"}
			if c.release != "" {
				release = append([]string{"ssh-agent"}, release...)
			}
			if out, err := run(release[0], release[1:]...); err != nil || strings.Contains(out, "NOT signed") {
				t.Fatalf("%v: %s", err, out)
			}

			lines := regexp.MustCompile(`With ` + c.with + `:\n\n((?:    \$ .*\n)+)`).FindSubmatch(page)
			if lines == nil {
				t.Fatal("docs/how-to/install.md has no commands for verifying this kind of signature")
			}
			check := strings.ReplaceAll(string(lines[1]), "    $ ", "")
			for change, good := range map[string]bool{
				"rm picket_arm64.deb":                                         true,
				"echo x >>picket_amd64.deb":                                   false,
				"echo x >>picket_amd64.deb; sha256sum picket* >SHA256SUMS":    false,
				"for k in ../other.*; do cp $k releaser.${k#../other.}; done": false,
			} {
				download := "rm -rf ../download; cp -r out/picket-1.2.3 ../download; cd ../download; cp ../releaser.* .\n"
				out, err := run("sh", "-ec", download+change+"\n"+check)
				if good != (err == nil) || good != strings.Contains(out, "picket_amd64.deb: OK") {
					t.Errorf("after %s: %v: %s", change, err, out)
				}
			}
		})
	}
}

// TestReleaseRefusals checks that release.sh explains why it refuses a repository that is not ready, and that a
// failed release leaves nothing behind.
func TestReleaseRefusals(t *testing.T) {
	for name, c := range map[string]struct{ before, want string }{
		"no version":     {"echo 1.2 >packaging/VERSION; git commit -qam b", "must contain the version to release"},
		"another branch": {"git switch -qc topic", "the current branch is not main"},
		"changes":        {"touch new", "uncommitted changes"},
		"a tag":          {"git tag v1.2.3", "v1.2.3 already exists"},
		"no notes":       {"printf '## 1.2.3\\n\\n## 1.2.2\\n\\nold\\n' >CHANGELOG.md; git commit -qam b", "add a section '## 1.2.3 (unreleased)'"},
		"a lost key":     {"git config gpg.format ssh; git config user.signingKey ../lost", "cannot sign with the key"},
		"checks fail":    {"touch ../made.fails", "the tests did not pass"},
		"shallow clone":  {"git rev-parse HEAD >.git/shallow", "git fetch --unshallow"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, run := newReleaseRepo(t)
			if out, err := run("sh", "-ec", c.before); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			state := func() string {
				out, _ := run("sh", "-c", "git rev-parse HEAD; git tag; git status --porcelain")
				return out
			}
			before := state()
			out, err := run("packaging/release/release.sh")
			if err == nil || !strings.Contains(out, c.want) {
				t.Errorf("%v: %s", err, out)
			}
			if _, err := os.Stat(filepath.Join(dir, "out")); err == nil || state() != before {
				t.Errorf("the refused release left output or changed the repository: %s", state())
			}
		})
	}
}
