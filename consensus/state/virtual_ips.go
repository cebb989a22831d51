package state

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// VirtualIPsOf returns the addresses through which clients may reach a service of group g, in a stable order. They belong to that group,
// to its read groups, and to the groups that are colocated with it. The length of a subnet is known only for an ip resource.
func (c *Config) VirtualIPsOf(g ids.Group) (list []netip.Prefix) {
	related := []ids.Group{g}
	for i := 0; i < len(related); i++ {
		own := c.Group(related[i])
		if own == nil {
			continue
		}
		for j := range c.Groups {
			o := &c.Groups[j]
			isRelated := o.ReplicaOf != nil && o.ReplicaOf.Group == g || slices.Contains(o.With, own.Name) || slices.Contains(own.With, o.Name)
			if isRelated && !slices.Contains(related, o.Name) {
				related = append(related, o.Name)
			}
		}
		for j := range own.Resources {
			if p := own.Resources[j].virtualIP(); p.IsValid() {
				list = append(list, p)
			}
		}
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	return list
}

// virtualIP returns the address that a resource adds to an interface, or the zero value.
func (r *ResourceConfig) virtualIP() netip.Prefix {
	text := ""
	switch {
	case r.IP != nil:
		return r.IP.Prefix
	case r.OCF != nil && strings.HasPrefix(r.OCF.Agent, "IPaddr"):
		text = r.OCF.param("ip")
	case r.OCF != nil && r.OCF.Agent == "IPv6addr":
		text = r.OCF.param("ipv6addr")
	}
	a, _ := netip.ParseAddr(text)
	return netip.PrefixFrom(a, a.BitLen())
}
