package core

import (
	"net/netip"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// VirtualIPs holds the addresses through which clients reach a replicated service.
type VirtualIPs struct {
	// Own belong to the service's group and to its read groups.
	Own []netip.Prefix
	// All adds those of the colocated groups, but only if the service's group has no virtual IP.
	All []netip.Prefix
	// Primary is the part of All that follows the primary.
	Primary []netip.Prefix
}

// VirtualIPsOf returns the addresses of a replicated service in group g.
func VirtualIPsOf(c *state.Config, g ids.Group) VirtualIPs {
	without := func(omit func(*state.GroupConfig) bool) []netip.Prefix {
		var part state.Config
		for i := range c.Groups {
			if !omit(&c.Groups[i]) {
				part.Groups = append(part.Groups, c.Groups[i])
			}
		}
		return part.VirtualIPsOf(g)
	}
	reads := func(o *state.GroupConfig) bool { return o.ReplicaOf != nil && o.ReplicaOf.Group == g }
	own := without(func(o *state.GroupConfig) bool { return o.Name != g && !reads(o) })
	if primary := without(func(o *state.GroupConfig) bool { return o.Name != g }); len(primary) > 0 {
		return VirtualIPs{Own: own, All: own, Primary: primary}
	}
	return VirtualIPs{Own: own, All: c.VirtualIPsOf(g), Primary: without(reads)}
}
