package linkmon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/netif"
)

const (
	// probeInterval is how often a NIC probes for other machines that use one of its addresses. The initial
	// probes are one second apart, as RFC 5227 section 2.1.1 specifies for a new address (PROBE_NUM,
	// PROBE_MIN), because a NIC that has just come up may lose some packets.
	probeInterval        = 10 * time.Second
	initialProbes        = 3
	initialProbeInterval = time.Second
	// retryInterval is the delay before another attempt to listen on a NIC that is absent or has failed.
	retryInterval = time.Second
	// maxProbedAddrs is the maximum number of addresses per NIC that are probed.
	maxProbedAddrs = 32
)

// Clash is an address conflict: another machine uses the IP address or the MAC address of a local NIC.
type Clash struct {
	Interface string
	// Addr is the local NIC's IP address that the other machine uses. If SameMAC is set, it is the other
	// machine's own IP address instead.
	Addr netip.Addr
	// MAC is the hardware address of the other machine.
	MAC string
	// SameMAC is set if the other machine has the same hardware address as the local NIC.
	SameMAC bool
	// AnswersProbes is set if the packet is the reply to a probe. The conflict is then reported every second while it lasts.
	AnswersProbes bool
}

// ClashOptions configures WatchAddrConflicts.
type ClashOptions struct {
	Interface string
	Logger    *slog.Logger
	// OnClash is called for every packet that reveals a conflict, and thus repeatedly while the conflict lasts.
	// It must not block.
	OnClash func(Clash)

	inNamespace func(func() error) error // lets tests use another network namespace
}

// WatchAddrConflicts detects IPv4 address conflicts on an interface until ctx is done, and then returns nil. It
// listens to ARP traffic (RFC 826) and probes for the interface's addresses every 10 seconds. If the interface
// is absent, it waits for it. It returns an error only if the process lacks permission to listen.
//
// IPv6 needs no equivalent, because the kernel performs duplicate address detection itself (RFC 4862).
func WatchAddrConflicts(ctx context.Context, o ClashOptions) error {
	if o.inNamespace == nil {
		o.inNamespace = func(f func() error) error { return f() }
	}
	for ctx.Err() == nil {
		err := o.listen(ctx)
		if errors.Is(err, unix.EPERM) {
			return fmt.Errorf("cannot listen for ARP on %s: %w: picket must run as root or with CAP_NET_RAW", o.Interface, err)
		}
		if err != nil {
			o.Logger.Debug("ARP monitoring is temporarily unavailable", "interface", o.Interface, "error", err)
		}
		bounded.Sleep(ctx, retryInterval)
	}
	return nil
}

// localAddrs is a snapshot of the addresses of the monitored NIC and of the whole machine.
//
// The machine's other addresses are needed to recognize its own packets. By default (arp_ignore and
// arp_announce 0), Linux answers ARP requests for all of its addresses on any NIC, and may use any of them as
// the sender. A machine therefore receives its own ARP packets if it has two NICs on one segment, or a VLAN,
// bridge or bond that shares a MAC address.
type localAddrs struct {
	index    int
	hw       net.HardwareAddr
	nicIPs   []netip.Addr // IPv4 addresses of this NIC
	hostMACs []string     // hardware addresses of all NICs
	hostIPs  []netip.Addr // IPv4 addresses of all NICs
}

func (o ClashOptions) readLocalAddrs() (localAddrs, error) {
	var out localAddrs
	err := o.inNamespace(func() error {
		nics, err := net.Interfaces()
		if err != nil {
			return err
		}
		var nic *net.Interface
		for i, x := range nics {
			if out.hostMACs = append(out.hostMACs, x.HardwareAddr.String()); x.Name == o.Interface {
				nic = &nics[i]
			}
		}
		if nic == nil { // o.Interface may be an alternative name
			if nic, err = netif.ByName(o.Interface); err != nil {
				return err
			}
		}
		out.index, out.hw = nic.Index, nic.HardwareAddr
		list, err := netlink.AddrList(nil, netlink.FAMILY_V4) // one request for all NICs, because this runs often
		for _, a := range list {
			if ip, ok := netip.AddrFromSlice(a.IP.To4()); ok {
				if out.hostIPs = append(out.hostIPs, ip); a.LinkIndex == out.index {
					out.nicIPs = append(out.nicIPs, ip)
				}
			}
		}
		return err
	})
	if err == nil && len(out.hw) != 6 {
		err = fmt.Errorf("interface %s does not use ARP", o.Interface)
	}
	return out, err
}

// listen monitors the interface until ctx is done, an error occurs, or the interface is recreated.
func (o ClashOptions) listen(ctx context.Context) error {
	local, err := o.readLocalAddrs()
	if err != nil {
		return err
	}
	var conn *packet.Conn
	err = o.inNamespace(func() (err error) {
		conn, err = packet.Listen(&net.Interface{Index: local.index, Name: o.Interface, HardwareAddr: local.hw}, packet.Raw, unix.ETH_P_ARP, nil)
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := attachFilter(conn, local); err != nil {
		return err
	}
	buf, next, probes := make([]byte, 256), time.Now(), 0 // the NIC is also reread at next
	for ctx.Err() == nil {
		if !time.Now().Before(next) {
			current, err := o.readLocalAddrs()
			if err != nil || current.index != local.index {
				return err
			}
			if err := attachFilter(conn, current); err != nil {
				return err
			}
			local, next = current, time.Now().Add(probeInterval)
			if probes++; probes < initialProbes {
				next = time.Now().Add(initialProbeInterval)
			}
			o.sendProbes(conn, local)
		}
		if err := conn.SetReadDeadline(next); err != nil {
			return err
		}
		n, _, err := conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			return err
		}
		if c, ok := detectClash(buf[:n], local); ok {
			// A virtual IP may have just moved, so check again with the NIC's current addresses.
			if local, err = o.readLocalAddrs(); err != nil {
				return err
			}
			if c, ok = detectClash(buf[:n], local); ok && !o.isProxyReply(buf[:n], local) {
				p, _ := parseARP(buf[:n])
				c.Interface, c.AnswersProbes = o.Interface, !c.SameMAC && p.Operation == arp.OperationReply && p.TargetIP.IsUnspecified()
				if c.AnswersProbes { // Repeat the initial probes, so that the end of the conflict is noticed soon.
					probes, next = 0, time.Now().Add(min(time.Until(next), initialProbeInterval))
				}
				o.OnClash(c)
			}
		}
	}
	return nil
}

// isProxyReply reports whether a frame is an ARP reply from a gateway of the interface. With proxy ARP, which is common where
// machines have /32 addresses, a router answers for addresses that it does not have. A router that really has the address
// is still detected by its requests.
func (o ClashOptions) isProxyReply(frame []byte, local localAddrs) (isGateway bool) {
	p, ok := parseARP(frame)
	if !ok || p.Operation != arp.OperationReply {
		return false
	}
	_ = o.inNamespace(func() error {
		addrs := netif.AddrsForMAC(p.SenderHardwareAddr.String())
		filter := &netlink.Route{LinkIndex: local.index, Table: unix.RT_TABLE_UNSPEC}
		return netlink.RouteListFilteredIter(netlink.FAMILY_V4, filter, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
			isGateway = slices.Contains(addrs, r.Gw.String())
			return !isGateway
		})
	})
	return isGateway
}

// parseARP decodes a frame, and reports whether it is an ARP packet for IPv4.
func parseARP(frame []byte) (p arp.Packet, ok bool) {
	var f ethernet.Frame
	ok = f.UnmarshalBinary(frame) == nil && f.EtherType == ethernet.EtherTypeARP && p.UnmarshalBinary(f.Payload) == nil && p.SenderIP.Is4()
	return p, ok
}

// sendProbes sends one ARP probe for each address of the NIC. A probe has no sender IP address, so it does not
// change the ARP caches of other machines (RFC 5227 section 1.1).
func (o ClashOptions) sendProbes(conn *packet.Conn, local localAddrs) {
	for _, a := range local.nicIPs[:min(len(local.nicIPs), maxProbedAddrs)] {
		p, err := arp.NewPacket(arp.OperationRequest, local.hw, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), a)
		if err != nil {
			continue
		}
		pb, err := p.MarshalBinary()
		if err != nil {
			continue
		}
		f, err := (&ethernet.Frame{Destination: ethernet.Broadcast, Source: local.hw, EtherType: ethernet.EtherTypeARP, Payload: pb}).MarshalBinary()
		if err == nil {
			_, err = conn.WriteTo(f, &packet.Addr{HardwareAddr: ethernet.Broadcast})
		}
		if err != nil {
			o.Logger.Debug("failed to send an ARP probe", "interface", o.Interface, "error", err)
			return
		}
	}
}

// detectClash reports whether a received frame shows that another machine uses one of the NIC's IP addresses or
// its hardware address. ARP frames are not authenticated, so the result must be used only to inform operators.
func detectClash(frame []byte, local localAddrs) (Clash, bool) {
	p, ok := parseARP(frame)
	if !ok {
		return Clash{}, false
	}
	ownIP, ownMAC := slices.Contains(local.nicIPs, p.SenderIP), bytes.Equal(p.SenderHardwareAddr, local.hw)
	if slices.Contains(local.hostMACs, p.SenderHardwareAddr.String()) && slices.Contains(local.hostIPs, p.SenderIP) {
		return Clash{}, false // sent by one of this machine's NICs
	}
	switch {
	case ownIP && !ownMAC:
		return Clash{Addr: p.SenderIP, MAC: p.SenderHardwareAddr.String()}, true
	case ownMAC && !ownIP && !p.SenderIP.IsUnspecified():
		return Clash{Addr: p.SenderIP, MAC: p.SenderHardwareAddr.String(), SameMAC: true}, true
	}
	return Clash{}, false
}

// maxFilteredAddrs is the maximum number of addresses in a filter. It keeps the program within the kernel's
// limit of 4096 instructions (BPF_MAXINSNS).
const maxFilteredAddrs = 512

// Offsets of the ARP sender fields in a frame, which starts with a 14-byte Ethernet header (RFC 826).
const (
	senderMACOffset = 14 + 8
	senderIPOffset  = 14 + 14
)

// buildFilter returns a BPF program that accepts only frames whose sender has the NIC's hardware address or one
// of its IP addresses. Without it, every ARP request on a network with thousands of machines would wake the
// daemon. If the NIC has more than maxFilteredAddrs addresses, the program accepts all frames.
func buildFilter(local localAddrs) ([]bpf.RawInstruction, error) {
	const acceptAll = 1 << 16
	if len(local.nicIPs) > maxFilteredAddrs {
		return bpf.Assemble([]bpf.Instruction{bpf.RetConstant{Val: acceptAll}})
	}
	f := []bpf.Instruction{
		bpf.LoadAbsolute{Off: senderMACOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(local.hw[:4]), SkipTrue: 3},
		bpf.LoadAbsolute{Off: senderMACOffset + 4, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(local.hw[4:6]), SkipTrue: 1},
		bpf.RetConstant{Val: acceptAll},
		bpf.LoadAbsolute{Off: senderIPOffset, Size: 4},
	}
	for _, a := range local.nicIPs {
		b := a.As4()
		f = append(f, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(b[:]), SkipTrue: 1}, bpf.RetConstant{Val: acceptAll})
	}
	return bpf.Assemble(append(f, bpf.RetConstant{Val: 0}))
}

// bigEndian decodes up to four bytes in network byte order.
func bigEndian(b []byte) uint32 {
	n := uint32(0)
	for _, x := range b {
		n = n<<8 | uint32(x)
	}
	return n
}

// attachFilter attaches the program from buildFilter to conn.
func attachFilter(conn interface {
	SetBPF([]bpf.RawInstruction) error
}, local localAddrs) error {
	f, err := buildFilter(local)
	if err != nil {
		return err
	}
	return conn.SetBPF(f)
}
