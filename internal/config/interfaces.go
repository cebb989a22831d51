package config

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// rejectUnwatchedInterfaces refuses virtual IPs on more interfaces than a node can report on. A node watches the
// first ones in the order of their names.
func (r *clusterReader) rejectUnwatchedInterfaces() {
	firstUser := map[string]ids.Resource{}
	for _, g := range r.cfg.Groups {
		for _, res := range g.Resources {
			if res.IP != nil && firstUser[res.IP.Interface] == "" {
				firstUser[res.IP.Interface] = res.ID
			}
		}
	}
	if len(firstUser) <= linkmon.MaxInterfaces {
		return
	}
	unwatched := slices.Sorted(maps.Keys(firstUser))[linkmon.MaxInterfaces]
	r.unsafe(r.nodeAt["id/"+string(firstUser[unwatched])], "move this virtual IP to another cluster, or use fewer interfaces",
		"the virtual IPs use %d interfaces, but picket watches only %d, so a group does not move if %s or an interface "+
			"whose name sorts after it loses its carrier", len(firstUser), linkmon.MaxInterfaces, unwatched)
}
