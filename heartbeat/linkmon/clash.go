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
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/netif"
)

const (
	// probeInterval is how often a NIC asks whether another machine has one of its addresses. The first probes come
	// a second apart, as RFC 5227 section 2.1.1 has it before an address is used (PROBE_NUM, PROBE_MIN): a card that
	// has just come up loses some.
	probeInterval        = 10 * time.Second
	initialProbes        = 3
	initialProbeInterval = time.Second
	// retryInterval is the pause before a NIC that is not there, or was lost, is tried again.
	retryInterval = time.Second
	// maxProbedAddrs bounds the addresses of a NIC that are asked for.
	maxProbedAddrs = 32
)

// Clash is another machine that uses what belongs to a NIC of this one.
type Clash struct {
	Interface string
	// Addr is the address of this NIC that the other machine uses; or, with SameMAC, the other
	// machine's own address.
	Addr netip.Addr
	// MAC is the hardware address of the other machine.
	MAC string
	// SameMAC says that the other machine has the hardware address of this NIC.
	SameMAC bool
}

// ClashOptions is what WatchClashes needs.
type ClashOptions struct {
	Interface string
	Logger    *slog.Logger
	// OnClash hears of every packet that shows a clash: many times while it lasts. It must not block.
	OnClash func(Clash)

	inNamespace func(func() error) error // for tests: another network namespace
}

// WatchClashes listens to ARP (RFC 826) on an interface until ctx ends, and asks every 10 s whether
// somebody else has an address of it. It waits for an interface that is not there. IPv6 needs none of
// this: the kernel's own duplicate detection (RFC 4862) does it. It returns nil; an error means that
// this process may not listen.
func WatchClashes(ctx context.Context, o ClashOptions) error {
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
		select {
		case <-ctx.Done():
		case <-time.After(retryInterval):
		}
	}
	return nil
}

// localAddrs is what a NIC has now, and what the machine has besides. Linux answers on any NIC for all of its addresses, and
// asks in the name of any (arp_ignore and arp_announce 0): with two NICs on one segment, or a VLAN, bridge or bond that
// shares a MAC, a machine hears itself.
type localAddrs struct {
	index    int
	hw       net.HardwareAddr
	nicIPs   []netip.Addr // IPv4
	hostMACs []string     // of all NICs
	hostIPs  []netip.Addr // IPv4, of all NICs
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
		if nic == nil { // it may have another name
			if nic, err = netif.ByName(o.Interface); err != nil {
				return err
			}
		}
		out.index, out.hw = nic.Index, nic.HardwareAddr
		list, err := netlink.AddrList(nil, netlink.FAMILY_V4) // all at once: this is asked again and again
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

// listen watches one life of the interface.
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
	buf, next, probes := make([]byte, 256), time.Now(), 0 // next is also when a changed NIC is noticed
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
			// A service address may have moved this very moment: what counts is what the NIC has now.
			if local, err = o.readLocalAddrs(); err != nil {
				return err
			}
			if c, ok = detectClash(buf[:n], local); ok {
				c.Interface = o.Interface
				o.OnClash(c)
			}
		}
	}
	return nil
}

// sendProbes sends one probe for each address. A probe names no sender, so that it changes nobody's tables
// (RFC 5227 section 1.1).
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

// detectClash says what one received frame shows: another machine that uses an address of ours, or one with our hardware
// address. Nothing authenticates such a frame, so it is only reported to people.
func detectClash(frame []byte, local localAddrs) (Clash, bool) {
	var f ethernet.Frame
	var p arp.Packet
	if f.UnmarshalBinary(frame) != nil || f.EtherType != ethernet.EtherTypeARP || p.UnmarshalBinary(f.Payload) != nil || !p.SenderIP.Is4() {
		return Clash{}, false
	}
	ownIP, ownMAC := slices.Contains(local.nicIPs, p.SenderIP), bytes.Equal(p.SenderHardwareAddr, local.hw)
	if slices.Contains(local.hostMACs, p.SenderHardwareAddr.String()) && slices.Contains(local.hostIPs, p.SenderIP) {
		return Clash{}, false // this machine, by whichever NIC
	}
	switch {
	case ownIP && !ownMAC:
		return Clash{Addr: p.SenderIP, MAC: p.SenderHardwareAddr.String()}, true
	case ownMAC && !ownIP && !p.SenderIP.IsUnspecified():
		return Clash{Addr: p.SenderIP, MAC: p.SenderHardwareAddr.String(), SameMAC: true}, true
	}
	return Clash{}, false
}
