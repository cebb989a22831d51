package plan

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// diskSpaceExclusion says that the disk of a node keeps a group from it, or nothing. A disk that is short of room keeps away what is
// not there yet, a full one what is there, too: the next entries of the log go into a reserve, and without that the
// daemon ends. Where nobody else may own the group, it stays, or comes all the same (lastResort).
func (x *nodeView) diskSpaceExclusion(g *state.Group) reason.Reason {
	if x.fact.DiskFull || x.fact.DiskShort && (g.Epoch == 0 || g.Owner.Node != x.node.Name) {
		return reason.New(reason.NoRoom, "node", string(x.node.Name))
	}
	return reason.Reason{}
}
