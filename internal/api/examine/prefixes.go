package examine

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// prefixWarnings warns about each virtual IP whose prefix length or subnet contradicts its interface, given the responses to
// addInterfaceChecks.
func (e examineResults) prefixWarnings(c config.Cluster, old state.Config) (warnings []string) {
	vips := virtualIPs(c.Config, old)
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			if !r.AnnouncedWithARP() {
				continue
			}
			nodes, _ := e.attachedNodes(g, r.IP.Interface, vips)
			for _, n := range nodes {
				if text, fix := n.describeContradiction(r.IP); text != "" {
					at := c.DiagAtResource(r.ID)
					at.Text, at.Fix = text, fix
					warnings = append(warnings, at.OneLine())
					break
				}
			}
		}
	}
	return warnings
}

// describeContradiction returns the warning and the correction for a virtual IP that does not fit the node's interface. Both are "" if it fits.
func (n attachedNode) describeContradiction(r *state.IPResource) (text, fix string) {
	vip := r.Prefix
	if subnet := contradictedSubnet(vip, n.Addrs); subnet.IsValid() {
		fix = "check the address and its prefix length"
		if subnet.Contains(vip.Addr()) {
			fix = fmt.Sprintf("write %s/%d", vip.Addr(), subnet.Bits())
		}
		return fmt.Sprintf("the prefix length of %s contradicts the subnet %s of %s on %s, so the active node would get an extra route to %s",
			vip, subnet, r.Interface, n.name, vip.Masked()), fix
	}
	if other := n.otherInterfaceFor(vip); other != "" {
		return fmt.Sprintf("%s belongs to a subnet of %s on %s, but would be announced on %s, so clients could lose the address when it moves",
			vip.Addr(), other, n.name, r.Interface), fmt.Sprintf("write 'interface: %s', unless both interfaces are on the same Ethernet segment", other)
	}
	return "", ""
}

// otherInterfaceFor returns the interface that has the subnet of vip, or "" if there is none or the examined interface has it too.
// A subnet that is larger than that of vip does not count, because the route that vip adds takes precedence.
func (n attachedNode) otherInterfaceFor(vip netip.Prefix) string {
	if slices.ContainsFunc(n.Addrs, func(p netip.Prefix) bool { return p.Contains(vip.Addr()) }) {
		return ""
	}
	for _, subnet := range slices.SortedFunc(maps.Keys(n.OtherSubnets), netip.Prefix.Compare) {
		if subnet.Contains(vip.Addr()) && (vip.IsSingleIP() || subnet.Bits() >= vip.Bits()) {
			return n.OtherSubnets[subnet]
		}
	}
	return ""
}

// contradictedSubnet returns a subnet of the addresses own that overlaps that of vip without being the same, or the
// zero Prefix. A /32 or /128 does not identify a subnet.
func contradictedSubnet(vip netip.Prefix, own []netip.Prefix) (subnet netip.Prefix) {
	for _, p := range own {
		switch {
		case vip.IsSingleIP() || p.Masked() == vip.Masked():
			return netip.Prefix{}
		case !p.IsSingleIP() && p.Overlaps(vip) && !subnet.Contains(vip.Addr()):
			subnet = p.Masked()
		}
	}
	return subnet
}
