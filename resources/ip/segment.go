package ip

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// FindNeighbor sends neighborProbes probes and waits neighborProbeWait after each, because a frame may be lost.
const (
	neighborProbes    = 3
	neighborProbeWait = 100 * time.Millisecond
)

// Attachment describes how an interface is connected to the network. Comparing the attachments of several nodes shows
// whether an address that is announced with ARP can move between them.
type Attachment struct {
	// MAC is the hardware address.
	MAC string `json:"mac,omitempty"`
	// NoARP is set if the interface does not use ARP and neighbor discovery, such as lo or a tunnel.
	NoARP   bool `json:"no_arp,omitempty"`
	Carrier bool `json:"carrier,omitempty"`
	// Addrs lists the addresses other than link-local ones, sorted, with IPv4 first.
	Addrs []netip.Prefix `json:"addrs,omitempty"`
	// OtherSubnets maps the subnets of the machine's other interfaces to the name of such an interface.
	OtherSubnets map[netip.Prefix]string `json:"other_subnets,omitempty"`
}

// AttachmentOf describes an interface of this machine.
func AttachmentOf(name string) (Attachment, error) {
	s, err := openNamespace()
	if err != nil {
		return Attachment{}, err
	}
	defer func() { _ = s.unref() }()
	l, err := s.link(name, 0)
	if err != nil {
		return Attachment{}, err
	}
	all, err := s.cache.get(0)
	if err != nil {
		return Attachment{}, err
	}
	out := Attachment{MAC: l.hw.String(), NoARP: l.noARP, Carrier: l.carrier, OtherSubnets: map[netip.Prefix]string{}}
	for addr, same := range all {
		for _, f := range same {
			switch subnet := f.prefix().Masked(); {
			case addr.IsLinkLocalUnicast():
			case f.index == l.index:
				out.Addrs = append(out.Addrs, f.prefix())
			case !addr.IsLoopback() && !subnet.IsSingleIP() && out.OtherSubnets[subnet] == "":
				out.OtherSubnets[subnet] = s.linkName(f.index)
			}
		}
	}
	slices.SortFunc(out.Addrs, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	return out, nil
}

// FindNeighbor returns the hardware address of the machine that has addr on the Ethernet segment of an interface,
// or "" if no machine responds. It sends the same probe as a start, which needs no address in the neighbor's subnet
// and changes no machine's neighbor cache.
func FindNeighbor(ctx context.Context, name string, addr netip.Addr) (mac string, err error) {
	s, err := openNamespace()
	if err != nil {
		return "", err
	}
	defer func() { _ = s.unref() }()
	// New would register the neighbor's address as a virtual IP.
	a := &Address{opt: Options{Prefix: netip.PrefixFrom(addr, addr.BitLen()), Interface: name}, ns: s}
	v, err := a.newProber()
	if err != nil {
		return "", err
	}
	defer v.close()
	if v.socket == nil {
		return "", fmt.Errorf("%s is not an Ethernet interface", name)
	}
	request, err := v.protocol.probeFrame(v.link.hw, addr)
	if err != nil {
		return "", err
	}
	e, stop, err := v.startListening()
	if err != nil {
		return "", err
	}
	defer stop()
	for range neighborProbes {
		if resp, err := v.waitReply(ctx, e, request, neighborProbeWait); err != nil || resp.mac != nil {
			return resp.mac.String(), err
		}
	}
	return "", nil
}
