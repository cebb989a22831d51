package doctor

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/netif"
)

// probeLink reads the kernel's state of one link from node.yaml.
func probeLink(l config.Link) LinkFacts {
	out := LinkFacts{Interface: l.Interface, RxDelay: -1}
	i, err := netif.ByName(l.Interface)
	if err != nil {
		return out
	}
	out.There, out.Up, out.Carrier, out.MTU = true, i.Flags&net.FlagUp != 0, i.Flags&net.FlagRunning != 0, i.MTU
	if p, err := netif.FindPrefix(i, l.Addr); err == nil && p.IsValid() {
		out.Prefix = netip.PrefixFrom(l.Addr, p.Bits())
	}
	if k, err := netlink.LinkByIndex(i.Index); err == nil && k.Type() == "vlan" && k.Attrs().ParentIndex > 0 {
		if p, err := net.InterfaceByIndex(k.Attrs().ParentIndex); err == nil {
			out.Parent = p.Name
		}
	}
	if all, err := netlink.LinkList(); err == nil {
		out.BondPorts = countBondPorts(all, cmp.Or(out.Parent, i.Name))
	}
	out.RPFilter = linkmon.RPFilter(i.Name)
	out.NoARP = len(i.HardwareAddr) == 0 && i.Flags&net.FlagLoopback == 0
	out.LRO, out.RxDelay = queryEthtool(i.Name)
	return out
}

// countBondPorts returns how many ports of the named bond or team have a carrier. It returns 0 for any other interface.
func countBondPorts(all []netlink.Link, name string) (n int) {
	i := slices.IndexFunc(all, func(l netlink.Link) bool { return l.Attrs().Name == name })
	if i < 0 || all[i].Type() != "bond" && all[i].Type() != "team" {
		return 0
	}
	for _, l := range all {
		if l.Attrs().MasterIndex == all[i].Attrs().Index && l.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 {
			n++
		}
	}
	return n
}

// routeInterface returns the interface of the best route from a local address to another address, or "" if there is no
// such route or it has several next hops.
func routeInterface(from, to netip.Addr) string {
	routes, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{SrcAddr: from.AsSlice(), FIBMatch: true})
	if err != nil || len(routes) == 0 || len(routes[0].MultiPath) > 0 {
		return ""
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return ""
	}
	return link.Attrs().Name
}

// Constants for the ethtool ioctl, from include/uapi/linux/ethtool.h.
const (
	ethtoolGCoalesce = 0x0000000e
	ethtoolGFlags    = 0x00000025
	ethFlagLRO       = 1 << 15
)

// queryEthtool returns whether large receive offload is enabled on iface, and its interrupt coalescing delay
// (rx-usecs). The delay is -1 if the driver does not report it.
func queryEthtool(iface string) (lro bool, rx int) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false, -1
	}
	defer unix.Close(fd)
	call := func(data unsafe.Pointer) bool {
		var r struct {
			name [unix.IFNAMSIZ]byte
			data unsafe.Pointer
			_    [16]byte
		}
		copy(r.name[:unix.IFNAMSIZ-1], iface)
		r.data = data
		_, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&r)))
		return e == 0
	}
	flags := struct{ cmd, data uint32 }{cmd: ethtoolGFlags}
	lro = call(unsafe.Pointer(&flags)) && flags.data&ethFlagLRO != 0
	coalesce := struct {
		cmd, rxUsecs uint32
		_            [21]uint32
	}{cmd: ethtoolGCoalesce}
	if !call(unsafe.Pointer(&coalesce)) {
		return lro, -1
	}
	return lro, int(coalesce.rxUsecs)
}
