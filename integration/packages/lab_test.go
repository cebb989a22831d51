//go:build integration && slow

package packages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/smtptest"
	"github.com/picket-ha/picket/integration/testns"
)

const bmcUser, bmcPassword = "picket", "correct-horse"

func machineUUID(n int) string { return fmt.Sprintf("6c616200-7069-4b65-8174-0000000000%02x", n) }

// lab is the setup that docs/tutorials/quick-start.md assumes: machines on a switch, a gateway that also acts
// as the client, and BMCs behind the gateway.
type lab struct {
	tb             testing.TB
	tree, packages string
	lan            *testns.NS
	nodes          map[string]*node
	adminSession
}

// node represents a lab machine across reboots. It also serves as the chassis of the machine's simulated BMC,
// which can power it off but not on.
type node struct {
	machine
	number     int
	disk, port string
	on         atomic.Bool
}

func (n *node) IsOn() bool     { return n.on.Load() }
func (n *node) PowerOn() error { return errors.New("it stays off") }

func (n *node) PowerOff() error {
	if n.on.Load() {
		n.kill()
		n.on.Store(false)
	}
	return nil
}

var nodeNames = []string{"node1", "node2", "node3"}

// newLab boots the named machines from the Debian system in tree. It calls disk once for each, to get the directory for
// bootMachineWithDisk.
func newLab(tb testing.TB, tree, packages string, names []string, disk func() string) *lab {
	s := newEmptyLab(tb, tree, packages)
	for i, name := range names {
		n := &node{number: i + 1, disk: disk()}
		s.nodes[name] = n
		s.powerOn(name)
		n.mustRun("sh", "-ec", `mkdir -p "$0"; printf '[Service]\nEnvironment=PICKET_MACHINE_UUID=%s\n' $1 >"$0/uuid.conf"`,
			"/etc/systemd/system/picket.service.d", machineUUID(n.number)) // On real hardware, the firmware provides the UUID.
		s.startBMC(n)
	}
	return s
}

// newEmptyLab returns a lab that has a switch and a gateway, but no machines.
func newEmptyLab(tb testing.TB, tree, packages string) *lab {
	s := &lab{tb: tb, tree: tree, packages: packages, lan: testns.New(tb), nodes: map[string]*node{}}
	// Give the bridge a fixed MAC address. Otherwise it borrows that of a port, and changes it when that
	// machine goes down.
	attrs := netlink.LinkAttrs{Name: "lan", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
	if err := s.lan.Link.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
		tb.Fatal(err)
	}
	s.lan.AddrAdd(tb, "lan", "192.168.60.1/24")
	s.lan.Up(tb, "lan")
	return s
}

func (s *lab) startBMC(n *node) {
	addr := fmt.Sprintf("10.20.30.10%d", n.number)
	s.lan.AddrAdd(s.tb, "lan", addr+"/32")
	var conn net.PacketConn
	err := s.lan.Do(func() (err error) {
		conn, err = net.ListenPacket("udp4", addr+":623")
		return err
	})
	if err != nil {
		s.tb.Fatal(err)
	}
	bmc, err := bmcsim.New(bmcsim.Options{Conn: conn, User: bmcUser, Password: bmcPassword, GUID: machineUUID(n.number), Chassis: n})
	if err != nil {
		s.tb.Fatal(err)
	}
	s.tb.Cleanup(func() { _ = bmc.Close() })
}

func (s *lab) powerOn(name string) {
	n := s.nodes[name]
	n.machine = bootMachineWithDisk(s.tb, s.tree, n.disk, s.packages, n.number)
	n.port = fmt.Sprintf("port%d", bootCount.Load())
	connectToSwitch(s.tb, s.lan, n.machine, n.port)
	n.mustRun("ip", "route", "add", "default", "via", "192.168.60.1")
	n.startMailRelay()
	n.on.Store(true)
}

// startMailRelay gives the machine the mail server to which the examples and the tutorials send their alerts.
func (n *node) startMailRelay() {
	n.mustRun("sh", "-c", "echo 127.0.0.1 mail.example.org >>/etc/hosts")
	handle, err := netns.GetFromPid(n.pid)
	if err != nil {
		n.t.Fatal(err)
	}
	defer handle.Close()
	var listener net.Listener
	if err := (&testns.NS{Handle: handle}).Do(func() (err error) {
		listener, err = net.Listen("tcp", "127.0.0.1:25")
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	go new(smtptest.Server).Serve(listener)
	kill := n.kill
	n.kill = func() { _ = listener.Close(); kill() } // The socket would keep the machine's network interfaces alive.
	n.t.Cleanup(n.kill)
}

// connectToSwitch moves the far end of a machine's veth pair into lan and attaches it to the bridge under the
// name port.
func connectToSwitch(tb testing.TB, lan *testns.NS, m machine, port string) {
	tb.Helper()
	machineNS, err := netns.GetFromPid(m.pid)
	if err != nil {
		tb.Fatal(err)
	}
	defer machineNS.Close()
	handle, err := netlink.NewHandleAt(machineNS, unix.NETLINK_ROUTE)
	if err != nil {
		tb.Fatal(err)
	}
	defer handle.Close()
	plug, err := handle.LinkByName("switch")
	if err == nil {
		err = errors.Join(handle.LinkSetDown(plug), handle.LinkSetName(plug, port), handle.LinkSetNsFd(plug, int(lan.Handle)))
	}
	if err != nil {
		tb.Fatal(err)
	}
	bridge, err := lan.Link.LinkByName("lan")
	if err == nil {
		if plug, err = lan.Link.LinkByName(port); err == nil {
			err = errors.Join(lan.Link.LinkSetMaster(plug, bridge), lan.Link.LinkSetUp(plug))
		}
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// awaitServer polls the web server at the virtual IP until it responds with the name of a machine other than
// except, and returns that name.
func (s *lab) awaitServer(except string) (server string) {
	s.tb.Helper()
	client := http.Client{Timeout: 200 * time.Millisecond, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(_ context.Context, network, addr string) (conn net.Conn, err error) {
			err = s.lan.Do(func() (err error) {
				conn, err = net.DialTimeout(network, addr, 200*time.Millisecond)
				return err
			})
			return conn, err
		},
	}}
	for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		res, err := client.Get("http://192.168.60.200")
		if err != nil {
			continue
		}
		body, _ := io.ReadAll(res.Body)
		_ = res.Body.Close()
		if server = strings.TrimSpace(string(body)); server != except && s.nodes[server] != nil {
			return server
		}
	}
	s.tb.Fatalf("the VIP is not served; the last response was %q", server)
	return ""
}

// debianWithApt returns the root directory of a standard Debian system, which mmdebstrap builds on first use.
// The machines cannot reach an archive, so the packages that the tests install are already in apt's cache.
func debianWithApt(tb testing.TB) (tree string) {
	tb.Helper()
	const fetch = `for p in haproxy keepalived pcs pacemaker postgresql; do
		APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install -qy --download-only -o APT::Install-Recommends=true $p || exit; done`
	return buildDebian(tb, "trixie", "picket-debian-apt", "--skip=cleanup/apt", "--customize-hook="+fetch)
}

// debianTrees keeps two tests from building the same tree.
var debianTrees sync.Mutex

// buildDebian returns the root directory of the Debian system that is cached under name. On first use, it runs
// mmdebstrap with the given release and options.
func buildDebian(tb testing.TB, release, name string, options ...string) (tree string) {
	tb.Helper()
	debianTrees.Lock()
	defer debianTrees.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	tree = filepath.Join(cache, name)
	if _, err := os.Stat(tree); err == nil {
		return tree
	}
	if _, err := exec.LookPath("mmdebstrap"); err != nil {
		tb.Skip("needs mmdebstrap to build a Debian tree with apt: apt-get install mmdebstrap")
	}
	if err := os.RemoveAll(tree + ".new"); err != nil {
		tb.Fatal(err)
	}
	args := append([]string{"--variant=important", "--include=systemd-sysv,dbus,iproute2,procps,curl"}, options...)
	out, err := exec.CommandContext(tb.Context(), "mmdebstrap", append(args, release, tree+".new")...).CombinedOutput()
	if err == nil {
		err = os.Rename(tree+".new", tree)
	}
	if err != nil {
		tb.Skipf("mmdebstrap: %v: %s", err, out[max(0, len(out)-500):])
	}
	return tree
}
