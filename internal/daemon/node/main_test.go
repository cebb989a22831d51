//go:build integration

package node

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/resources/process"
)

// serviceNIC is the veth interface that carries the tests' virtual IPs. Its peer is serviceNIC + "p".
const serviceNIC = "svc0"

// errNoNamespaces is the reason why the tests do not run in their own namespaces, or nil if they do.
var errNoNamespaces error

// TestMain runs the tests in their own network and mount namespaces, because they add addresses and routes.
func TestMain(m *testing.M) {
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	if order := os.Getenv(killedJoinEnv); order != "" {
		os.Exit(runKilledJoin(order))
	}
	if errNoNamespaces = testns.ReexecMain(unix.CLONE_NEWNET | unix.CLONE_NEWNS); errNoNamespaces != nil {
		goleak.VerifyTestMain(m)
		return
	}
	dir, err := tempDirInMemory()
	if err = errors.Join(err, setUpInterfaces()); err != nil {
		fmt.Fprintln(os.Stderr, "the namespaces of the tests cannot be set up:", err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = unix.Unmount(dir, unix.MNT_DETACH)
		_ = os.Remove(dir)
		os.Exit(code)
	}))
}

// tempDirInMemory mounts a tmpfs and makes it the temporary directory. A leader steps down when its disk
// stalls, so nodes on the host's disk would hold elections whenever other programs write a lot.
func tempDirInMemory() (string, error) {
	dir, err := os.MkdirTemp("", "pk")
	if err != nil {
		return "", err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
		return "", errors.Join(fmt.Errorf("mount a tmpfs on %s: %w", dir, err), os.Remove(dir))
	}
	return dir, os.Setenv("TMPDIR", dir)
}

func setUpInterfaces() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: serviceNIC}, PeerName: serviceNIC + "p"}); err != nil {
		return err
	}
	for _, name := range []string{serviceNIC, serviceNIC + "p"} {
		l, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		if err := netlink.LinkSetUp(l); err != nil {
			return err
		}
	}
	return nil
}

// needNetns skips a test that would otherwise change the host's interfaces.
func needNetns(t *testing.T) {
	t.Helper()
	if errNoNamespaces != nil {
		t.Skip("needs a network namespace of its own: ", errNoNamespaces)
	}
}
