//go:build integration && slow

package release_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// smallPackagesMake is a stand-in for make that builds small but real deb and rpm packages. Each contains the
// file /opt/picket, which holds its version.
const smallPackagesMake = `#!/bin/sh -e
for a; do case $a in OUT=*) out=${a#OUT=} ;; VERSION=*) v=${a#VERSION=} ;; esac; done
[ -n "$out" ] || exit 0
d=$(mktemp -d) && cd "$d" && trap 'rm -rf "$d"' EXIT
mkdir -p deb/DEBIAN deb/opt && chmod -R 755 deb && echo "$v" >deb/opt/picket
printf 'Package: picket\nVersion: %s\nArchitecture: %s\nMaintainer: a <a@b.example>\nDescription: a\n' "$v" "$(echo "$GOARCH" | sed s/ppc64le/ppc64el/)" >deb/DEBIAN/control
dpkg-deb -Znone --root-owner-group --build deb "$out" >/dev/null
printf 'Name: picket\nVersion: %s\nRelease: 1\nSummary: a\nLicense: a\n%%description\na\n%%install\ncp -r %s/deb/opt %%{buildroot}\n%%files\n/opt/picket\n' "$v" "$d" >spec
rpmbuild --quiet -bb --target "$(echo "$GOARCH" | sed 's/amd64/x86_64/; s/arm64/aarch64/')" --define "_topdir $d" spec >/dev/null
cp RPMS/*/*.rpm "$out"
`

// TestSite makes two releases and publishes them to a web server. It checks that install.sh can install either
// one with the real apt, dnf and zypper, and that it installs nothing that was tampered with on the server.
func TestSite(t *testing.T) {
	requireTools(t, "gpg gpg-agent apt-ftparchive createrepo_c rpmsign rpmbuild dpkg-deb rsync curl")
	dir, run := newReleaseRepo(t)
	top := filepath.Dir(dir)
	t.Cleanup(func() { _, _ = run("gpgconf", "--kill", "gpg-agent") }) // only the agent of this test's GNUPGHOME
	if err := os.WriteFile(filepath.Join(top, "make"), []byte(smallPackagesMake), 0o755); err != nil {
		t.Fatal(err)
	}
	// The server ignores If-Modified-Since, because two versions of a file may have been written in the same
	// second.
	files := http.FileServer(http.Dir(filepath.Join(top, "www")))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("If-Modified-Since")
		files.ServeHTTP(w, r)
	}))
	defer server.Close()
	sh := func(script string) (string, error) {
		return run("bash", "-ec", "export no_proxy='*' URL="+server.URL+"/\n"+script)
	}
	must := func(t *testing.T, script string) string {
		t.Helper()
		out, err := sh(script)
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return out
	}
	must(t, `for k in a other; do gpg -q --batch --passphrase '' --quick-generate-key $k@b.example rsa2048; done
		git config user.signingKey '<a@b.example>'; git init -q --bare ../origin; git remote add origin ../origin
		packaging/release/release.sh; TO=../www packaging/release/publish.sh; cp -a ../www ../first
		printf '## 1.3.0\n\n* c\n' >CHANGELOG.md; git commit -qam c
		packaging/release/release.sh; TO=../www packaging/release/publish.sh; cp -a ../www ../whole
		cp -a out/site ../forged; rm -r ../forged/picket.asc ../forged/rpm/* ../forged/releases/*; git tag -d v1.2.3 v1.3.0
		KEY=other@b.example SITE=../forged packaging/release/site.sh out/picket-*; git fetch -q --tags origin`)
	if tags := must(t, "git -C ../origin tag"); tags != "v1.2.3\nv1.3.0" {
		t.Errorf("origin has the tags %q, want v1.2.3 and v1.3.0", tags)
	}
	must(t, "for a in amd64 arm64 ppc64el s390x; do grep -qx \"Architecture: $a\" ../whole/deb/dists/stable/main/binary-$a/Packages; done")
	serve := func(t *testing.T, change string) { must(t, "cd ..; rm -rf www; cp -a whole www; cd www; "+change) }

	t.Run("the lines of the page", func(t *testing.T) {
		page := must(t, "cat ../www/index.html")
		lines := strings.NewReplacer("&amp;", "&", "sudo sh", "echo would run").Replace(regexp.MustCompile(`(?s)<pre>(.*)</pre>`).FindStringSubmatch(page)[1])
		if key := regexp.MustCompile(`[0-9A-F]{40}`).FindString(must(t, "git cat-file tag v1.3.0")); key == "" || !strings.Contains(lines, key) {
			t.Errorf("the tag's key %q is empty or missing from the page:\n%s", key, lines)
		}
		for change, good := range map[string]bool{":": true, "echo >>install.sh": false, "cp ../forged/{install.sh*,picket.asc} .": false} {
			serve(t, change)
			if out, _ := sh("cd $(mktemp -d -p ..)\n" + lines); good != strings.Contains(out, "would run install.sh") {
				t.Errorf("after %s: %s", change, out)
			}
		}
		for _, link := range regexp.MustCompile(`href="(releases/[^"]+)"`).FindAllStringSubmatch(page, -1) {
			must(t, "test -s ../www/"+link[1])
		}
	})
	t.Run("shellcheck", func(t *testing.T) {
		requireTools(t, "shellcheck")
		must(t, "shellcheck ../whole/install.sh")
	})
	t.Run("refusals", func(t *testing.T) {
		for script, want := range map[string]string{
			"URL='https://a.example/$(b)' packaging/release/site.sh":  "invalid URL",
			"KEY=other@b.example packaging/release/site.sh":           "trust only the key",
			"KEY=nobody@b.example packaging/release/site.sh":          "cannot sign with the key",
			"SITE=../lost packaging/release/site.sh out/picket-1.3.0": "v1.2.3 was released at",
			"packaging/release/site.sh packaging":                     "is not a release directory",
			"packaging/release/publish.sh":                            "make publish TO=",
			"cp -r out/picket-1.3.0 ../again; (cd ../again; echo >>picket_1.3.0_amd64.deb; sha256sum picket* >SHA256SUMS); packaging/release/site.sh ../again": "different files for 1.3.0",
		} {
			if out, err := sh(script); err == nil || !strings.Contains(out, want) {
				t.Errorf("%s: %v: %s", script, err, out)
			}
		}
		must(t, "diff -r out/site ../whole")
	})

	for _, c := range []struct {
		tool, setUp, upgrade, source string
		changes                      map[string]string // changes on the server, and the error that each must cause
	}{
		{"apt-get", "touch /etc/debian_version", "apt-get update && apt-get -y upgrade", "/etc/apt/sources.list.d/picket.sources", map[string]string{
			"sed -i 's/1[.]3[.]0$/6.6.6/' deb/pool/*":                                                   "Hash Sum mismatch",
			"find deb/dists/stable/main -type f | xargs truncate -s -1":                                 "Failed to fetch",
			"sed -i 's/^Label: picket/Label: other/' deb/dists/*/InRelease":                             "BADSIG",
			"rm -r deb; cp -r ../forged/deb .":                                                          "NO_PUBKEY",
			"gpg -o deb/dists/stable/Release deb/dists/stable/InRelease; rm deb/dists/stable/InRelease": "is not signed",
		}},
		{"dnf", "mkdir /etc/dnf/vars; echo 9 >/etc/dnf/vars/releasever", "dnf -y --refresh upgrade", "/etc/yum.repos.d/picket.repo", map[string]string{
			"for f in rpm/*.rpm; do printf x | dd of=$f bs=1 seek=$(($(stat -c %s $f) - 9)) conv=notrunc; done": "checksum doesn't match",
			"echo >>rpm/repodata/repomd.xml":   "Bad GPG signature",
			"rm -r rpm; cp -r ../forged/rpm .": "Bad GPG signature",
			"cp releases/*/*.rpm rpm; createrepo_c rpm; gpg --yes -u '<a@b.example>' -ab rpm/repodata/repomd.xml": "is not signed",
		}},
		// Debian's rpm keeps its database in the home directory, where zypper does not look for keys.
		{"zypper", "mkdir -p /etc/zypp/repos.d /var/run; echo '%_dbpath /var/lib/rpm' >~/.rpmmacros", "zypper -n refresh && zypper -n update", "/etc/zypp/repos.d/picket.repo", map[string]string{
			"for f in rpm/*.rpm; do printf x | dd of=$f bs=1 seek=$(($(stat -c %s $f) - 9)) conv=notrunc; done": "Signature verification failed",
			"echo >>rpm/repodata/repomd.xml": "Signature verification failed",
			"rm rpm/repodata/repomd.xml.asc": "is unsigned",
			"rm -r rpm; cp -r ../forged/rpm .; cp ../forged/picket.asc rpm/repodata/repomd.xml.key":               "Signature verification failed",
			"cp releases/*/*.rpm rpm; createrepo_c rpm; gpg --yes -u '<a@b.example>' -ab rpm/repodata/repomd.xml": "is unsigned",
		}},
	} {
		t.Run(c.tool, func(t *testing.T) {
			requireTools(t, c.tool)
			requireNamespaces(t)
			newSandbox := func() string {
				m := t.TempDir()
				must(t, "cp ../whole/install.sh "+m)
				if out, err := runInSandbox(m, c.setUp); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				return m
			}
			expectVersion := func(m, script, version string) {
				t.Helper()
				if out, err := runInSandbox(m, script+"\necho has $(cat /opt/picket)"); err != nil || !strings.HasSuffix(out, "has "+version+"\n") {
					t.Errorf("%s: %v: %s", script, err, out)
				}
			}
			m := newSandbox()
			serve(t, "rm -r *; cp -a ../first/* .")
			expectVersion(m, "sh install.sh", "1.2.3")
			serve(t, ":")
			expectVersion(m, c.upgrade, "1.3.0")
			expectVersion(m, "if sh install.sh 9.9.9; then exit 1; fi; test -s "+c.source, "1.3.0")
			expectVersion(newSandbox(), "sh install.sh 1.2.3", "1.2.3")
			for change, want := range c.changes {
				serve(t, change)
				out, err := runInSandbox(newSandbox(), "if sh install.sh; then exit 1; fi; test ! -e /opt/picket; test ! -e "+c.source)
				if err != nil || !strings.Contains(out, want) {
					t.Errorf("after %s: %v: %s", change, err, out)
				}
			}
		})
	}
}
