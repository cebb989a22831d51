package vmlab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A virtualNetwork consists of the switch, which lives in the process's own network namespace, and the hosts
// that are not virtual machines, such as the BMCs and the observers.
type virtualNetwork struct {
	log   *slog.Logger
	mu    sync.Mutex
	hosts map[string]*netHost
	taps  []string
}

// A netHost is a network namespace that is connected to the switch. An open file keeps it alive.
type netHost struct {
	file *os.File
	port string // its port on the switch
}

func bridgeName(net string) string {
	return map[string]string{Public: "pub", Heartbeat: "hb", Mgmt: "mgmt"}[net]
}

// tapName returns the name of the switch port for a machine's interface. Interface names are limited to 15
// bytes.
func tapName(machine, net string) string { return machine + "-" + net }

func newVirtualNetwork(log *slog.Logger) (*virtualNetwork, error) {
	vn := &virtualNetwork{log: log, hosts: map[string]*netHost{}}
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0o644); err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("keep IPv6 off the switch: %w", err)
	}
	lines := []string{"link set lo up"}
	for _, n := range networks {
		lines = append(lines, "link add "+bridgeName(n)+" type bridge stp_state 0 forward_delay 0 mcast_snooping 0", "link set "+bridgeName(n)+" up")
	}
	if err := vn.runIP(lines...); err != nil {
		return nil, err
	}
	return vn, vn.runTool("nft", `table bridge lab {
	set mute { type ifname; }
	set deaf { type ifname; }
	chain forward {
		type filter hook forward priority 0; policy accept;
		iifname @mute counter drop
		oifname @deaf counter drop
	}
}
`, "-f", "-")
}

func (vn *virtualNetwork) addTap(name, bridge string) error {
	if len(name) > 15 {
		return fmt.Errorf("port %s: the machine's name is too long for a network interface", name)
	}
	vn.taps = append(vn.taps, name)
	return vn.runIP("tuntap add dev "+name+" mode tap", "link set "+name+" master "+bridge, "link set "+name+" up")
}

// addHost creates a host whose only interface, eth0, is connected to a bridge.
func (vn *virtualNetwork) addHost(name, bridge, addr string) (*netHost, error) {
	c := make(chan *os.File, 1)
	errs := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // The thread is never unlocked, so it exits with the goroutine.
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			errs <- err
			return
		}
		f, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			errs <- err
			return
		}
		c <- f
	}()
	var host *netHost
	select {
	case f := <-c:
		host = &netHost{file: f}
	case err := <-errs:
		return nil, fmt.Errorf("make the host %s: %w", name, err)
	}
	port := "p-" + name
	if len(port) > 15 {
		port = port[:15]
	}
	host.port = port
	err := vn.runIP(fmt.Sprintf("link add %s type veth peer name eth0 netns /proc/%d/fd/%d", port, os.Getpid(), host.file.Fd()),
		fmt.Sprintf("link set %s master %s", port, bridge), fmt.Sprintf("link set %s up", port))
	if err == nil {
		err = host.runInNamespace(func() error {
			return vn.runIP("link set lo up", "addr add "+addr+"/24 brd + dev eth0", "link set eth0 up")
		})
	}
	if err != nil {
		host.file.Close()
		return nil, fmt.Errorf("make the host %s: %w", name, err)
	}
	vn.mu.Lock()
	defer vn.mu.Unlock()
	vn.hosts[name] = host
	return host, nil
}

// removeHost disconnects a host immediately. Its namespace disappears when the last process in it exits.
func (vn *virtualNetwork) removeHost(name string) {
	vn.mu.Lock()
	defer vn.mu.Unlock()
	if host := vn.hosts[name]; host != nil {
		if err := vn.runIP("link del " + host.port); err != nil {
			vn.log.Error("a cable was not taken away", "host", name, "err", err)
		}
		host.file.Close()
		delete(vn.hosts, name)
	}
}

// runInNamespace calls f in the host's network namespace. Goroutines that f starts do not run in that
// namespace.
func (h *netHost) runInNamespace(f func() error) error {
	c := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if err := unix.Setns(int(h.file.Fd()), unix.CLONE_NEWNET); err != nil {
			c <- err
			return
		}
		c <- f()
	}()
	return <-c
}

// setDroppedPorts replaces the sets of ports from which and to which the switch drops packets.
func (vn *virtualNetwork) setDroppedPorts(dropFrom, dropTo []string) error {
	var b strings.Builder
	b.WriteString("flush set bridge lab mute\nflush set bridge lab deaf\n")
	for name, list := range map[string][]string{"mute": dropFrom, "deaf": dropTo} {
		for _, t := range list {
			fmt.Fprintf(&b, "add element bridge lab %s { %q }\n", name, t)
		}
	}
	return vn.runTool("nft", b.String(), "-f", "-")
}

func (vn *virtualNetwork) runIP(lines ...string) error {
	return vn.runTool("ip", strings.Join(lines, "\n")+"\n", "-batch", "-")
}

func (vn *virtualNetwork) runTool(name, stdin string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s (%s)", name, err, strings.TrimSpace(string(out)), strings.ReplaceAll(strings.TrimSpace(stdin), "\n", "; "))
	}
	return nil
}

// close removes the switch and its hosts, so that the process can create another network.
func (vn *virtualNetwork) close() error {
	vn.mu.Lock()
	defer vn.mu.Unlock()
	var lines []string
	for n, host := range vn.hosts {
		lines = append(lines, "link del "+host.port)
		defer host.file.Close()
		delete(vn.hosts, n)
	}
	for _, t := range vn.taps {
		lines = append(lines, "link del "+t)
	}
	for _, n := range networks {
		lines = append(lines, "link del "+bridgeName(n))
	}
	return errors.Join(vn.runIP(lines...), vn.runTool("nft", "delete table bridge lab\n", "-f", "-"))
}

// inBandPort is the TCP port on which each ipmi_sim, in its own namespace, accepts its machine's in-band
// connection (see "serial" in ipmi_lan(5)).
const inBandPort = "9002"

// inBandModules are the kernel modules that expose the interface from kcsQEMUArgs as /dev/ipmi0.
var inBandModules = []string{"ipmi_devintf", "ipmi_si"}

// kcsQEMUArgs returns the QEMU arguments that give the machine a KCS interface to its BMC, as physical servers
// have.
func (m *Machine) kcsQEMUArgs() []string {
	return []string{"-chardev", "socket,id=kcs,server=on,wait=off,path=" + filepath.Join(m.dir, "kcs"),
		"-device", "ipmi-bmc-extern,id=bmc,chardev=kcs", "-device", "isa-ipmi-kcs,bmc=bmc"}
}

// proxyKCS connects the machine's KCS interface to the BMC on host whenever the machine has power. It returns
// after exited is closed.
func (m *Machine) proxyKCS(host *netHost, exited <-chan struct{}) {
	for {
		select {
		case <-exited:
			return
		case <-time.After(50 * time.Millisecond):
		}
		machine, err := net.Dial("unix", filepath.Join(m.dir, "kcs"))
		if err != nil {
			continue
		}
		var bmc net.Conn
		if host.runInNamespace(func() (err error) { bmc, err = net.Dial("tcp4", "127.0.0.1:"+inBandPort); return err }) == nil {
			go func() { _, _ = io.Copy(bmc, machine); bmc.Close() }()
			_, _ = io.Copy(machine, bmc)
		}
		machine.Close()
	}
}
