package members

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/netif"
)

// nic describes a network interface of this machine, as reported by the kernel.
type nic struct {
	name       string
	altNames   []string // alternative names (ip link property)
	addrs      []netip.Addr
	candidates []linkCandidate // the addresses that other machines can currently reach
	loopback   bool
}

// hasAddr reports whether the NIC has the address a. The loopback interface has all of 127.0.0.0/8, although
// the kernel does not list those addresses.
func (n nic) hasAddr(a netip.Addr) bool {
	return slices.Contains(n.addrs, a) || n.loopback && a.IsLoopback()
}

// hasName reports whether name is the NIC's name or one of its alternative names.
func (n nic) hasName(name string) bool { return n.name == name || slices.Contains(n.altNames, name) }

func (n nic) String() string {
	var list []string
	for _, a := range n.addrs {
		if !a.IsLinkLocalUnicast() {
			list = append(list, a.String())
		}
	}
	if len(list) == 0 {
		return n.name
	}
	return n.name + " (" + strings.Join(list, ", ") + ")"
}

// maxDumpAttempts limits the attempts to list the interfaces and their addresses. The kernel interrupts a
// netlink dump if they change while it is in progress.
const maxDumpAttempts = 10

// readNICs lists the network interfaces of this machine.
func readNICs() (list []nic, err error) {
	for range maxDumpAttempts {
		if list, err = dumpNICs(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return list, err
}

func dumpNICs() ([]nic, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	var out []nic
	for _, l := range links {
		a := l.Attrs()
		x := nic{name: a.Name, altNames: a.AltNames, loopback: a.Flags&net.FlagLoopback != 0}
		addrs, err := netlink.AddrList(l, netlink.FAMILY_ALL)
		if err != nil {
			return nil, fmt.Errorf("read the addresses of %s: %w", a.Name, err)
		}
		for _, addr := range addrs {
			ip, ok := netip.AddrFromSlice(addr.IP)
			if !ok {
				continue
			}
			ip = ip.Unmap()
			x.addrs = append(x.addrs, ip)
			if bits, _ := addr.Mask.Size(); ip.IsGlobalUnicast() && !x.loopback && a.Flags&net.FlagUp != 0 {
				x.candidates = append(x.candidates, linkCandidate{
					Link:    config.Link{Interface: a.Name, Addr: ip},
					subnet:  netip.PrefixFrom(ip, bits),
					dynamic: addr.Flags&unix.IFA_F_PERMANENT == 0,
				})
			}
		}
		out = append(out, x)
	}
	return out, nil
}

// checkLinks verifies that the address of each link is on the NIC that the link names. It returns the links
// with the kernel's primary interface names, and notes for the operator, such as one for each alternative name.
//
// An address that no NIC has is accepted only if it is in confirmed. The network may come up later, but the
// cause is usually a typo, and a node that waits for such an address looks like a broken cluster.
func checkLinks(links []config.Link, confirmed []netip.Addr, nics []nic) ([]config.Link, []string, error) {
	out, corrected := slices.Clone(links), slices.Clone(links)
	var notes, problems []string
	correctable := true // corrected fixes every problem found so far
	for i, l := range links {
		byName := slices.IndexFunc(nics, func(n nic) bool { return n.hasName(l.Interface) })
		byAddr := slices.IndexFunc(nics, func(n nic) bool { return n.hasAddr(l.Addr) })
		absent := "this machine has no interface " + l.Interface + ": it has " + formatNICs(nics)
		switch {
		case byName >= 0 && nics[byName].hasAddr(l.Addr):
			if out[i].Interface = nics[byName].name; nics[byName].name != l.Interface {
				notes = append(notes,
					fmt.Sprintf("%s is an alternative name of %s, so the node configuration uses %s", l.Interface, nics[byName].name, nics[byName].name))
			}
		case l.Addr.IsLoopback() && byName >= 0 && !nics[byName].loopback:
			correctable, problems = false, append(problems, fmt.Sprintf("%s is a loopback address (/etc/hosts often maps the host name to one), which other machines cannot reach: use an address from %s", l.Addr, formatNICs(nics)))
		case byAddr >= 0:
			corrected[i].Interface = nics[byAddr].name
			text := fmt.Sprintf("%s is on %s, not on %s", l.Addr, nics[byAddr].name, l.Interface)
			if byName < 0 {
				text += ", which this machine does not have"
			}
			problems = append(problems, text)
		case slices.Contains(confirmed, l.Addr) && byName >= 0:
			out[i].Interface = nics[byName].name
			notes = append(notes, fmt.Sprintf("%s does not currently have the address %s; the daemon will wait for it", nics[byName].name, l.Addr))
		case slices.Contains(confirmed, l.Addr):
			notes = append(notes, absent+"; the daemon will wait for it")
		case byName < 0:
			correctable, problems = false, append(problems, fmt.Sprintf("%s (%s)", absent, confirmAddressHint(l)))
		default:
			correctable, problems = false, append(problems,
				fmt.Sprintf("no interface on this machine has the address %s: it has %s (%s)", l.Addr, formatNICs(nics), confirmAddressHint(l)))
		}
	}
	if len(problems) == 0 {
		if err := config.CheckLinks(out); err != nil { // catches two names for the same NIC
			return nil, nil, &config.LinksError{Text: err.Error()}
		}
		return out, notes, nil
	}
	err := &config.LinksError{Text: strings.Join(problems, "; ")}
	if correctable && config.CheckLinks(corrected) == nil {
		err.Given, err.Right = links, corrected
	}
	return nil, nil, err
}

// confirmAddressHint tells the operator how to confirm an address that this machine does not have yet.
func confirmAddressHint(l config.Link) string {
	return fmt.Sprintf("if %s will be configured later, add --allow-missing %s", l, l.Addr)
}

// formatNICs returns the names and addresses of the NICs that could carry heartbeats, for use in a message.
func formatNICs(nics []nic) string {
	var out []string
	for _, n := range nics {
		if !n.loopback {
			out = append(out, n.String())
		}
	}
	if len(out) == 0 {
		return "only lo"
	}
	return strings.Join(out, ", ")
}

// resolveLinks validates links against this machine's NICs, or selects links if none are given. cluster holds
// the addresses that were passed to "picket join", and is nil for "picket init".
func resolveLinks(links []config.Link, confirmed []netip.Addr, cluster []netip.AddrPort) ([]config.Link, []string, error) {
	nics, err := readNICs()
	if err != nil {
		return nil, nil, err
	}
	if len(links) == 0 {
		return autoSelectLinks(cluster, nics, netif.SourceFor)
	}
	return checkLinks(links, confirmed, nics)
}

// ExplainUnusableLinks returns an explanation for each link that cannot currently be used, because this machine lacks
// its interface or its address.
func ExplainUnusableLinks(links []config.Link) []string {
	nics, err := readNICs()
	if err != nil {
		return []string{err.Error()}
	}
	var out []string
	for _, l := range links {
		byName := slices.IndexFunc(nics, func(n nic) bool { return n.hasName(l.Interface) })
		switch {
		case byName >= 0 && nics[byName].hasAddr(l.Addr):
		case byName >= 0:
			out = append(out, fmt.Sprintf("%s does not currently have the address %s: this machine has %s", l.Interface, l.Addr, formatNICs(nics)))
		default:
			out = append(out, fmt.Sprintf("this machine currently has no interface %s: it has %s", l.Interface, formatNICs(nics)))
		}
	}
	return out
}
