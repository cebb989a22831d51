package pacemaker

import (
	"slices"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// convertUnfencedDRBD gives 'proof: replication' to the groups on DRBD that failed over with fencing switched off, and whose nodes have no
// fence device. The fence devices must have been converted.
func (im *importer) convertUnfencedDRBD(line int) {
	for _, u := range im.units {
		nodes := im.preferredNodes(u)
		isFenced := slices.ContainsFunc(nodes, func(n *node) bool { return len(n.fenceDevices) > 0 || n.watchdog })
		if isFenced || len(nodes) != 2 || im.isParallel(u) {
			continue
		}
		u.reliesOnDRBD = convert.DRBDCanProtect(u.resources())
		im.NoteUnfencedDRBD("", line, u.name, u.resources())
	}
}
