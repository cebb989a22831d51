//go:build integration && slow

package packages

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCloudInit boots three clean machines together with the example user data, and waits until the virtual IP answers.
func TestCloudInit(t *testing.T) {
	t.Parallel()
	const seedDir = "/var/lib/cloud/seed/nocloud/"
	f := newFleet(t, nodeNames...)
	example, secret := readFile(t, "../../packaging/cloud-init/user-data.yaml"), newSecret()
	writeFile(t, filepath.Join(f.packages, "example.yaml"), example)
	userData := strings.NewReplacer(
		"REPLACE-WITH-THE-CONTENTS-OF-picket.asc", strings.ReplaceAll(strings.TrimSpace(f.publishRepository()), "\n", "\n      "),
		"REPLACE-WITH-THE-REPOSITORY-URL", repositoryURL,
		"REPLACE-WITH-THE-SECRET", secret).Replace(example)
	// The image restricts cloud-init to the NoCloud datasource, which reads seedDir.
	for _, name := range nodeNames {
		f.writeToDisk(name, seedDir+"user-data", userData)
		f.writeToDisk(name, seedDir+"meta-data", "instance-id: "+name+"\nlocal-hostname: "+name+"\n")
		f.hideFile(name, "/etc/cloud/cloud-init.disabled")
	}

	began := time.Now()
	for _, name := range nodeNames {
		f.start(name)
	}
	server := f.awaitServer("")
	t.Logf("%s answered at the virtual IP %v after the machines were powered on", server, time.Since(began).Round(100*time.Millisecond))

	f.assertOneCluster(nodeNames...)
	for name, n := range f.nodes {
		n.mustRun("cloud-init", "status", "--wait")
		n.awaitOutput("DataSourceNoCloud", "cat /run/cloud-init/result.json")
		if logs := n.mustRun("sh", "-c", "journalctl --no-pager --all; cat /var/log/cloud-init*.log"); strings.Contains(logs, secret) {
			t.Errorf("the logs of %s contain the secret", name)
		}
	}
	node1 := f.nodes["node1"]
	t.Log(node1.mustRun("sh", "-c", "cloud-init --version; cloud-init analyze blame | head -n 6; journalctl -o short-precise -u picket-bootstrap"))
	t.Log(node1.mustRun("cloud-init", "schema", "--config-file", "/packages/example.yaml"))
	if out, err := node1.tryRun("sh", "-c", "sed s/^runcmd/run_cmd/ /packages/example.yaml >/tmp/wrong; cloud-init schema --config-file /tmp/wrong"); err == nil {
		t.Errorf("cloud-init accepts a misspelled key, so its validation shows nothing:\n%s", out)
	}

	// A node does not need the secret after it has joined.
	node1.mustRun("picket", "bootstrap", "revoke")
	node3 := f.nodes["node3"]
	_, _ = node3.tryRun("systemctl", "reboot") // The shutdown may kill the command.
	wait.Until(t, 3*time.Minute, "node3 has shut down", node3.hasShutDown)
	node3.kill()
	f.boot("node3")
	f.assertOneCluster(nodeNames...)
	if failed := node3.mustRun("systemctl", "list-units", "--failed", "--no-legend", "picket*"); failed != "" {
		t.Errorf("units failed after the reboot:\n%s", failed)
	}
}

// hideFile deletes a file of the image from a machine that is off, by creating an overlayfs whiteout.
func (f *fleet) hideFile(name, path string) {
	path = filepath.Join(f.nodes[name].disk, "upper", path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), unix.Mknod(path, unix.S_IFCHR, 0)); err != nil {
		f.t.Fatal(err)
	}
}
