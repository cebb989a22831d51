//go:build integration && slow

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

const containersPage = "../../docs/how-to/containers.md"

// prepareForPodman installs picket and its examples, and adapts Podman to a lab machine. The machine's root file system
// is an overlay, on which the overlay driver cannot store images, and its cgroup may have no controllers.
const prepareForPodman = `install -m 755 /packages/picket /usr/bin/picket
mkdir -p /usr/share/doc/picket /etc/picket
cp -r /packages/examples /usr/share/doc/picket
for node in node1 node2 node3; do (umask 077; echo ` + bmcPassword + ` >/etc/picket/$node.bmc); done
printf '[storage]\ndriver = "vfs"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n' >/etc/containers/storage.conf
printf '[containers]\npids_limit = 0\n' >/etc/containers/containers.conf`

// TestContainerRecipe follows docs/how-to/containers.md with the unit file on Debian 12. It uses runc, because that
// release's crun fails on a host that lacks CAP_SYS_RESOURCE.
func TestContainerRecipe(t *testing.T) {
	t.Parallel()
	s := newContainerCluster(t, "bookworm", "runc", "Install the unit")
	if s == nil {
		return
	}
	s.testContainerFailover()
	s.testFrozenContainer()
	s.testContainerOutsideUnit()
}

// TestQuadletRecipe follows docs/how-to/containers.md with the Quadlet file on Debian 13.
func TestQuadletRecipe(t *testing.T) {
	t.Parallel()
	if s := newContainerCluster(t, "trixie", "crun", "Use Quadlet"); s != nil {
		s.testContainerFailover()
	}
}

// newPodmanLab boots machines that have Podman and picket. Like newTestLab, it returns nil in the parent process.
func newPodmanLab(t *testing.T, release, runtime string) *lab {
	if os.Getuid() != 0 {
		t.Skip("needs root to boot Debian in namespaces")
	}
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return nil
	}
	tree := buildDebian(t, release, "picket-debian-podman-"+release, "--include=podman,busybox-static,"+runtime)
	dir := t.TempDir()
	if out, err := exec.Command("go", "build", "-ldflags", "-s -w", "-o", dir, "../../cmd/picket").CombinedOutput(); err != nil {
		t.Fatalf("build picket: %v\n%s", err, out)
	}
	if err := os.CopyFS(filepath.Join(dir, "examples"), os.DirFS("../../examples")); err != nil {
		t.Fatal(err)
	}
	s := newLab(t, tree, dir, nodeNames, func() string { return mountDisk(t) })
	for _, n := range s.nodes {
		n.mustRun("sh", "-ec", prepareForPodman)
	}
	return s
}

func (s *lab) formCluster() {
	s.runSteps(step{nodes: nodeNames[:1], command: "picket init --cluster demo"}, step{nodes: nodeNames[1:], command: "picket join 192.168.60.11"})
}

// newContainerCluster forms a cluster on a Debian release, installs the unit as the page describes under unitHeading, and
// applies the example. Like newTestLab, it returns nil in the parent process.
func newContainerCluster(t *testing.T, release, runtime, unitHeading string) *lab {
	s := newPodmanLab(t, release, runtime)
	if s == nil {
		return nil
	}
	s.runSteps(readSteps(t, containersPage, "Build the image")...)
	s.runSteps(readSteps(t, containersPage, unitHeading)...)
	s.formCluster()
	s.runSteps(readSteps(t, containersPage, "Apply the configuration")...)
	return s
}

// testContainerFailover checks the response to a crash of the container, a switchover and a crash of the active node.
func (s *lab) testContainerFailover() {
	node2, node3 := s.nodes["node2"], s.nodes["node3"]
	s.awaitContainerOnlyOn("node1")

	// picket must restart the container itself, even if the unit asks systemd to do so.
	node2.mustRun("sh", "-ec", `mkdir "$0"; printf '[Service]\nRestart=always\n' >"$0/restart.conf"; systemctl daemon-reload`,
		"/etc/systemd/system/web.service.d")
	node3.mustRun("picket", "group", "move", "web", "--to", "node2", "--wait")
	s.awaitContainerOnlyOn("node2")
	node2.mustRun("podman", "kill", "web")
	node3.awaitOutput("it will be restarted there", "picket events --json")
	s.awaitContainerOnlyOn("node2")
	node2.awaitOutput("Restart=no\nNRestarts=0", "systemctl show -p Restart -p NRestarts web.service")

	_ = node2.PowerOff()
	s.awaitContainerOnlyOn("node1")

	// The crash has left a container with the same name in Podman's storage.
	s.powerOnAndRejoin("node2")
	s.awaitContainerOnlyOn("node1")
	node3.mustRun("picket", "group", "move", "web", "--to", "node2", "--wait")
	s.awaitContainerOnlyOn("node2")
}

// testFrozenContainer checks that a container which does not react to SIGTERM is killed without fencing its node.
func (s *lab) testFrozenContainer() {
	s.nodes["node2"].mustRun("podman", "kill", "--signal", "STOP", "web")
	s.nodes["node3"].mustRun("picket", "group", "move", "web", "--to", "node3", "--wait")
	s.awaitContainerOnlyOn("node3")
	if !s.nodes["node2"].IsOn() {
		s.tb.Error("node2 was fenced")
	}
}

// testContainerOutsideUnit checks a container that does not react to SIGTERM, in a unit whose stop command fails. With
// --cgroups=split, a switchover still ends the container. Without that option, the container survives its unit, and
// picket reports the unit as unsafe.
func (s *lab) testContainerOutsideUnit() {
	const (
		unit            = "/etc/systemd/system/web.service"
		breakStop       = `sed -i '/^ExecStop/d; s/^TimeoutStopSec=.*/TimeoutStopSec=2\nExecStop=false/' ` + unit + "; systemctl daemon-reload; "
		freezeContainer = "podman kill --signal STOP web; "
	)
	node2, node3 := s.nodes["node2"], s.nodes["node3"]
	node3.mustRun("sh", "-ec", breakStop+freezeContainer+"picket group move web --to node1 --wait")
	s.awaitContainerOnlyOn("node1")

	node2.mustRun("sh", "-ec", "sed -i '/^ExecStart=/s/--cgroups=split//' "+unit+"; "+breakStop)
	if out := node2.mustRun("picket", "apply", "--dry-run", "/root/container/cluster.yaml"); !strings.Contains(out, "--cgroups=split") {
		s.tb.Errorf("picket apply does not say how to correct the unit:\n%s", out)
	}
	wait.Until(s.tb, 3*time.Minute, "the status reports the unit", func() bool {
		out, _ := node3.tryRun("picket", "status")
		return strings.Contains(out, "RESOURCE_UNSAFE")
	})
	node2.mustRun("sh", "-ec", "systemctl start web; "+freezeContainer+"systemctl stop web")
	node2.awaitOutput("node2", "curl --silent 127.0.0.1")
}

// awaitContainerOnlyOn waits until the named node serves the virtual IP, and checks that no other node has a process of
// the container.
func (s *lab) awaitContainerOnlyOn(name string) {
	s.tb.Helper()
	s.nodes[name].awaitOutput(name, "curl --silent --max-time 2 192.168.60.200")
	// awaitAllGroupsRunning would also require a healthy cluster, but a node may be off.
	s.nodes["node3"].awaitOutput("web", "picket status | grep -E '^web +started +running +"+name+"'")
	if server := s.awaitServer(""); server != name {
		s.tb.Fatalf("the server is %s, want %s", server, name)
	}
	for other, n := range s.nodes {
		if other == name || !n.IsOn() {
			continue
		}
		if out := n.mustRun("ps", "-e", "-o", "args"); strings.Contains(out, "httpd") {
			s.tb.Errorf("the container also runs on %s:\n%s", other, out)
		}
	}
}
