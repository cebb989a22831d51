package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// checkDrilledIdentity checks that a drill counts as proof only if the node's own device has really ended its boot (rule 11).
func (w *World) checkDrilledIdentity(old, st state.State, index uint64, cmd state.NodeUp) {
	before, nc := old.Node(cmd.Node), st.Config.Node(cmd.Node)
	if before == nil || nc == nil {
		return
	}
	for _, d := range nc.Fence {
		if st.IsDrilled(st.Node(cmd.Node), d) && !old.IsDrilled(before, d) && !slices.Contains(w.machine(cmd.Node).bootsCutByDevice, before.Up.Boot) {
			w.violationf("[%d] %s counts as the device of %s, but has never cut its power", index, d.ID, cmd.Node)
		}
	}
}
