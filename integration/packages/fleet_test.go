//go:build integration && slow

package packages

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/wait"
)

const virtualIP = "192.168.60.200"

// A fleet is a lab for unattended operation. Its machines have sshd, Python, cloud-init and HAProxy, but not picket.
// They are connected to the switch while they boot, and their disks survive a reboot.
//
// Only the test's own goroutine may boot machines, so a fleet cannot be used in subtests.
type fleet struct {
	*lab
	t         *testing.T
	addresses *addressWatch
}

func newFleet(t *testing.T, names ...string) *fleet {
	if os.Getuid() != 0 {
		t.Skip("needs root to boot Debian in namespaces")
	}
	hook, err := filepath.Abs("testdata/automation-image.sh")
	if err != nil {
		t.Fatal(err)
	}
	tree := buildDebian(t, "trixie", "picket-debian-automation",
		"--include=haproxy,openssh-server,sudo,python3,python3-apt,cloud-init,dnf,rpm", "--customize-hook="+hook)

	// The disks are mounted in a namespace that belongs to this thread, which exits with the test. Unlike
	// testns.ReexecTest, this does not hold back the output until the test has ended.
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skipf("needs a mount namespace: %v", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}

	f := &fleet{lab: newEmptyLab(t, tree, t.TempDir()), t: t, addresses: newAddressWatch(t)}
	for i, name := range names {
		n := &node{number: i + 1, disk: t.TempDir()}
		f.nodes[name] = n
		t.Cleanup(func() { _ = unix.Unmount(n.disk, unix.MNT_DETACH) })
		f.eraseDisk(name)
		f.startBMC(n)
	}
	return f
}

// eraseDisk gives a machine that is off a clean system.
func (f *fleet) eraseDisk(name string) {
	n := f.nodes[name]
	_ = unix.Unmount(n.disk, unix.MNT_DETACH) // A new machine has no disk yet.
	if err := unix.Mount("tmpfs", n.disk, "tmpfs", 0, ""); err != nil {
		f.t.Fatal(err)
	}
	// On real hardware, the firmware provides the UUID.
	f.writeToDisk(name, "/etc/systemd/system/picket.service.d/uuid.conf", "[Service]\nEnvironment=PICKET_MACHINE_UUID="+machineUUID(n.number)+"\n")
}

// writeToDisk creates a file on a machine that is off.
func (f *fleet) writeToDisk(name, path, content string) {
	writeFile(f.t, filepath.Join(f.nodes[name].disk, "upper", path), content)
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// boot powers the machines on together, and waits until all of them have booted.
func (f *fleet) boot(names ...string) {
	for _, name := range names {
		f.start(name)
	}
	for _, name := range names {
		f.nodes[name].awaitBoot()
	}
}

// start powers a machine on, and connects it to the switch as soon as its interface has an address.
func (f *fleet) start(name string) {
	n := f.nodes[name]
	m := startMachine(f.t, f.tree, n.disk, f.packages, n.number)
	ns, err := netns.GetFromPid(m.pid)
	if err != nil {
		f.t.Fatal(err)
	}
	defer ns.Close()
	handle, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		f.t.Fatal(err)
	}
	defer handle.Close()
	wait.Until(f.t, time.Minute, name+" has a network", func() bool {
		return handle.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 168, 60, 1)}) == nil
	})
	// A real machine keeps its MAC address, so that its neighbors' ARP entries stay valid.
	eth0, err := handle.LinkByName("eth0")
	if err == nil {
		err = handle.LinkSetHardwareAddr(eth0, net.HardwareAddr{2, 0, 0, 0, 1, byte(n.number)})
	}
	if err != nil {
		f.t.Fatal(err)
	}
	port := fmt.Sprintf("port%d", bootCount.Load())
	connectToSwitch(f.t, f.lan, m, port)
	unwatch, kill := f.addresses.watch(name, ns), m.kill
	m.kill = func() {
		kill()
		// The kernel would keep answering ARP requests until it has destroyed the namespace.
		if link, err := f.lan.Link.LinkByName(port); err == nil {
			_ = f.lan.Link.LinkDel(link)
		}
		unwatch()
	}
	n.machine, n.port = m, port
	n.on.Store(true)
	f.t.Cleanup(func() {
		if f.t.Failed() && !m.hasShutDown() {
			// The test's context has been canceled, so tryRun cannot be used.
			out, _ := m.command(context.Background(), "sh", "-c",
				"picket status; journalctl --no-pager -o short-precise -n 80 -u 'picket*' -u 'cloud-*'").CombinedOutput()
			f.t.Logf("%s:\n%s", name, out)
		}
		unwatch()
	})
}

// hasShutDown reports whether the machine's systemd has exited, which it does at the end of a reboot.
func (m machine) hasShutDown() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}

// client returns a client of the daemon on this boot of the machine.
func (m machine) client() *control.Client {
	return control.NewClient(fmt.Sprintf("/proc/%d/root/run/picket/picket.sock", m.pid))
}

func (f *fleet) status(name string) control.Status {
	f.t.Helper()
	status, err := f.nodes[name].client().Status(f.t.Context())
	if err != nil {
		f.t.Fatalf("status of %s: %v", name, err)
	}
	return status
}

// assertOneCluster checks that the named machines, and no others, are the nodes of one healthy cluster.
func (f *fleet) assertOneCluster(names ...string) {
	f.t.Helper()
	id := f.status(names[0]).ClusterID
	for _, name := range names {
		f.nodes[name].mustRun("picket", "wait", "healthy", "--timeout", "2m")
		if s := f.status(name); s.ClusterID != id || len(s.Nodes) != len(names) {
			f.t.Fatalf("%s is in cluster %s with %d nodes, want %s with %d", name, s.ClusterID, len(s.Nodes), id, len(names))
		}
	}
}

func (f *fleet) assertNoFencing() {
	f.t.Helper()
	if history, err := f.nodes["node1"].client().FenceHistory(f.t.Context()); err != nil || len(history) > 0 {
		f.t.Errorf("fence history: %+v, %v", history, err)
	}
}
