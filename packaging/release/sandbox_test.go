//go:build integration

package release_test

import (
	"os/exec"
	"strings"
	"testing"
)

// sandboxScript runs the script $2 as root on a simulated machine without packages, whose /etc, /var and /opt
// are in the directory $1.
const sandboxScript = `set -e
cd "$1"
if [ ! -d etc ]; then
	mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d etc/dnf opt var/tmp var/log/apt var/lib/dpkg var/lib/apt/lists/partial var/cache/apt/archives/partial
	cp -a /etc/passwd /etc/group /etc/alternatives /etc/ld.so.cache etc
	touch var/lib/dpkg/status
	echo 'APT::Sandbox::User "root"; Acquire::Retries "0";' >etc/apt/apt.conf.d/only-root
	printf '[main]\nretries=1\n' >etc/dnf/dnf.conf
fi
for d in etc var opt; do mount --bind $d /$d; done
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/var/tmp LC_ALL=C.UTF-8 sh -ec "$2"`

func requireTools(t *testing.T, tools string) {
	t.Helper()
	for tool := range strings.FieldsSeq(tools) {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s: make test provides it", tool)
		}
	}
}

func requireNamespaces(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("unshare", "--map-root-user", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("needs namespaces: %v: %s", err, out)
	}
}

func runInSandbox(dir, script string) (string, error) {
	out, err := exec.Command("unshare", "--map-root-user", "--mount", "sh", "-c", sandboxScript, "sh", dir, script).CombinedOutput()
	return string(out), err
}
