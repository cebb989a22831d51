package operate

import (
	"fmt"
	"net/netip"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/state"
)

// prefixWarnings warns about each virtual IP whose prefix length contradicts its interface, given the responses to
// addInterfaceChecks.
func (e examineResults) prefixWarnings(c config.Cluster, old state.Config) (warnings []string) {
	vips := virtualIPs(c.Config, old)
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			if !r.AnnouncedWithARP() {
				continue
			}
			vip := r.IP.Prefix
			nodes, _ := e.attachedNodes(g, r.IP.Interface, vips)
			for _, n := range nodes {
				subnet := contradictedSubnet(vip, n.Addrs)
				if !subnet.IsValid() {
					continue
				}
				at := c.DiagAtResource(r.ID)
				at.Text = fmt.Sprintf("the prefix length of %s contradicts the subnet %s of %s on %s, so the active node would get an extra route to %s",
					vip, subnet, r.IP.Interface, n.name, vip.Masked())
				at.Fix = "check the address and its prefix length"
				if subnet.Contains(vip.Addr()) {
					at.Fix = fmt.Sprintf("write %s/%d", vip.Addr(), subnet.Bits())
				}
				warnings = append(warnings, at.OneLine())
				break
			}
		}
	}
	return warnings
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
