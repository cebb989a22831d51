package config

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// MaxLinks is the maximum number of links of one node.
const MaxLinks = 8

// maxInterfaceLength is the maximum length of an interface name: IFNAMSIZ minus the terminating NUL. See
// netdevice(7).
const maxInterfaceLength = 15

// Link is a network interface that carries heartbeats, together with this node's address on it.
type Link struct {
	Interface string
	Addr      netip.Addr // unicast IPv4 or IPv6; not IPv4-mapped, IPv6 link-local or zoned
}

// String returns the link in its command-line form, INTERFACE=ADDRESS.
func (l Link) String() string { return l.Interface + "=" + l.Addr.String() }

// LinksError reports links that do not match this machine's network interfaces.
type LinksError struct {
	Text string
	// Given holds the links as specified, and Right holds the corrected link at each index. Both are nil if the
	// correction is unknown.
	Given, Right []Link
}

// Error describes the problem with each link.
func (e *LinksError) Error() string { return e.Text }

// ParseLinks parses the values of the --link flag, each of the form INTERFACE=ADDRESS, and validates them with
// [CheckLinks].
func ParseLinks(args []string) ([]Link, error) {
	if len(args) == 0 {
		return nil, fmt.Errorf("no link was given: specify each network interface that carries heartbeats, for example --link eth0=192.168.60.11")
	}
	var links []Link
	for _, a := range args {
		l, err := ParseLink(a)
		if err != nil {
			return nil, err
		}
		links = append(links, l)
	}
	return links, CheckLinks(links)
}

// ParseLink parses and validates one link of the form INTERFACE=ADDRESS.
func ParseLink(s string) (Link, error) {
	ifc, addr, ok := strings.Cut(s, "=")
	if !ok {
		return Link{}, fmt.Errorf("link %q has no '=': write INTERFACE=ADDRESS, for example eth0=192.168.60.11", clip(s))
	}
	if strings.Contains(addr, "/") {
		return Link{}, fmt.Errorf("link %q has a prefix length: write it as %s=%s", clip(s), clip(ifc),
			strings.SplitN(clip(addr), "/", 2)[0])
	}
	a, err := netip.ParseAddr(addr)
	if err != nil {
		return Link{}, fmt.Errorf("link %q: %q is not an IP address: write INTERFACE=ADDRESS, for example eth0=192.168.60.11", clip(s), clip(addr))
	}
	l := Link{Interface: ifc, Addr: a.Unmap()}
	return l, checkLink(l)
}

// CheckLinks returns an error unless there are 1 to [MaxLinks] valid links with distinct interfaces and
// addresses.
func CheckLinks(links []Link) error {
	switch {
	case len(links) == 0:
		return fmt.Errorf("the node has no links: at least one network interface must carry heartbeats")
	case len(links) > MaxLinks:
		return fmt.Errorf("%d links were given, but the maximum is %d", len(links), MaxLinks)
	}
	for i, l := range links {
		if err := checkLink(l); err != nil {
			return err
		}
		for _, o := range links[:i] {
			switch {
			case o.Interface == l.Interface:
				return fmt.Errorf("interface %s is given twice: each interface can have only one link", l.Interface)
			case o.Addr == l.Addr:
				return fmt.Errorf("address %s is given twice, on %s and on %s", l.Addr, o.Interface, l.Interface)
			}
		}
	}
	return nil
}

func checkLink(l Link) error {
	if err := CheckInterfaceName(l.Interface); err != nil {
		return err
	}
	if !l.Addr.IsValid() {
		return fmt.Errorf("link %s has no address", l.Interface)
	}
	if err := CheckPeerAddr(l.Addr); err != nil {
		return fmt.Errorf("link %s: %w", l.Interface, err)
	}
	return nil
}

// explainLinkLocal returns the message that rejects an IPv6 address that is link-local (fe80::/10) or has a
// zone.
//
// A link-local address is unusable for two reasons. picket identifies a peer's link by the subnet of its
// address, and fe80::/64 exists on every link (RFC 4291, section 2.5.6). Also, the address cannot be shared
// between nodes, because its zone names an interface of the machine that uses it (RFC 4007, section 11).
func explainLinkLocal(a netip.Addr) string {
	if !a.IsLinkLocalUnicast() {
		return fmt.Sprintf("%s has a zone, which only link-local addresses need: write %s", a, a.WithZone(""))
	}
	return fmt.Sprintf("%s is a link-local address: fe80::/64 exists on every interface, so it does not identify a network; give the interfaces on that network global or unique local addresses (RFC 4193), such as fd00:60::11",
		a)
}

// CheckInterfaceName returns an error if name is not a valid network interface name. As in the kernel's
// dev_valid_name, a name has 1 to 15 bytes, is not "." or "..", and contains no space, '/' or ':'. Control
// characters, non-ASCII characters, '=', '@' and '%' are rejected as well.
func CheckInterfaceName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("the interface name is empty: specify an interface such as eth0")
	case len(name) > maxInterfaceLength:
		return fmt.Errorf("interface name %q is %d bytes long, but the kernel allows only %d", clip(name), len(name), maxInterfaceLength)
	case name == "." || name == "..":
		return fmt.Errorf("interface name %q is not allowed", name)
	}
	for _, c := range name {
		if c <= ' ' || c >= 0x7f || c == '/' || c == ':' || c == '=' || c == '@' || c == '%' {
			return fmt.Errorf("interface name %q contains %q: only letters, digits, '.', '-' and '_' are allowed", clip(name), c)
		}
	}
	return nil
}

// MaxJoinAddrs is the maximum number of addresses that one join attempts to contact.
const MaxJoinAddrs = 16

// ParseJoinAddrs parses a comma-separated list of ADDRESS[:PORT]. Addresses without a port get the given port.
// An IPv6 address may be in brackets, and must be if it has a port (RFC 3986, section 3.2.2): fd00:60::11,
// [fd00:60::11] and [fd00:60::11]:6940 are all valid.
func ParseJoinAddrs(s string, port int) ([]netip.AddrPort, error) {
	parts := strings.Split(s, ",")
	if len(parts) > MaxJoinAddrs {
		return nil, fmt.Errorf("%d addresses were given, but the maximum is %d", len(parts), MaxJoinAddrs)
	}
	var out []netip.AddrPort
	for _, p := range parts {
		p = strings.TrimSpace(p)
		if p == "" {
			return nil, fmt.Errorf("%q contains an empty address: write ADDRESS[,ADDRESS...], for example 192.168.60.11,10.10.10.11", clip(s))
		}
		ap, err := parseJoinAddr(p, uint16(port))
		if err != nil {
			return nil, err
		}
		out = append(out, ap)
	}
	return out, nil
}

func parseJoinAddr(s string, port uint16) (netip.AddrPort, error) {
	bare := s
	if in, ok := strings.CutPrefix(s, "["); ok && strings.HasSuffix(in, "]") && strings.Contains(in, ":") {
		bare = strings.TrimSuffix(in, "]")
	}
	a, err := netip.ParseAddr(bare)
	if err != nil {
		ap, err := netip.ParseAddrPort(s)
		if err != nil || ap.Port() == 0 {
			return netip.AddrPort{}, fmt.Errorf("%q is not an IP address: write ADDRESS or ADDRESS:PORT, for example 192.168.60.11, fd00:60::11 or [fd00:60::11]:%d",
				clip(s), port)
		}
		a, port = ap.Addr(), ap.Port()
	}
	a = a.Unmap()
	if a.Is6() && (a.IsLinkLocalUnicast() || a.Zone() != "") {
		return netip.AddrPort{}, fmt.Errorf("%s is link-local, and nodes do not listen on such addresses: use an address that picket status shows for a node, such as fd00:60::11",
			a)
	}
	return netip.AddrPortFrom(a, port), nil
}

// CheckPort returns an error unless p is between 1 and 65535.
func CheckPort(p int) error {
	if p < 1 || p > 65535 {
		return fmt.Errorf("invalid port %s: it must be between 1 and 65535", strconv.Itoa(p))
	}
	return nil
}
