package config

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// warnUnwatchedInterfaces warns if the virtual IPs use more interfaces than a node can report on. A node watches the
// first ones in the order of their names.
func (r *clusterReader) warnUnwatchedInterfaces() {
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
	r.warn(r.astNodes["id/"+string(firstUser[unwatched])], "use fewer interfaces, or see docs/reference/limits.md",
		"the virtual IPs use %d interfaces, but picket watches only %d, so a group does not move if %s or an interface "+
			"whose name sorts after it loses its carrier", len(firstUser), linkmon.MaxInterfaces, unwatched)
}
