package netlab

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// hostCapabilities act on the whole host. A user namespace makes them ineffective, and a lab without one drops them.
var hostCapabilities = []uintptr{
	unix.CAP_SYS_MODULE, unix.CAP_SYS_TIME, unix.CAP_SYS_RAWIO, unix.CAP_MKNOD, unix.CAP_SYSLOG,
	unix.CAP_SYS_NICE, unix.CAP_IPC_LOCK, unix.CAP_SYS_RESOURCE,
}

// startWithoutHostCapabilities starts cmd such that neither it nor its descendants can have hostCapabilities.
func startWithoutHostCapabilities(cmd *exec.Cmd) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the bounding set belongs to the thread, which is discarded with this goroutine
		for _, c := range hostCapabilities {
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil {
				result <- fmt.Errorf("drop capability %d: %w", c, err)
				return
			}
		}
		result <- cmd.Start()
	}()
	return <-result
}

// PublicHost returns the addresses of node i on the public network.
func (o Options) PublicHost(i int) check.Host {
	mac, _ := net.ParseMAC(MAC(i, LinkPublic)) // MAC returns a valid address
	return check.Host{MAC: mac, IPv4: o.Addr(i, LinkPublic), IPv6: o.Addr6(i, LinkPublic)}
}

// openPortProber returns a prober on the switch port of the node's public link. It uses a free address of the node's
// subnet. The caller must close its socket.
func (m *machine) openPortProber() (*check.DirectProber, error) {
	socket, mac, err := check.OpenProbeSocket(portName(m.name, LinkPublic))
	if err != nil {
		return nil, err
	}
	node := m.lab.opt.PublicHost(m.index)
	v4, v6 := node.IPv4.As4(), node.IPv6.As16()
	v4[3], v6[14], v6[15] = 252, 0x02, 0x52
	from := check.Host{MAC: mac, IPv4: netip.AddrFrom4(v4), IPv6: netip.AddrFrom16(v6)}
	return &check.DirectProber{Socket: socket, From: from, To: node, Timeout: 20 * time.Millisecond}, nil
}
