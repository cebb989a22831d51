package sim

import (
	"testing"
	"time"
)

// TestFailbackWaitsForTheNetwork checks that a group does not fail back until the preferred node has reported
// its connectivity, however long that takes.
func TestFailbackWaitsForTheNetwork(t *testing.T) {
	w := newSettledWorld(t, 1, Options{Groups: 1, Failback: true, Inspects: true})
	preferred := w.machines[0]
	owns := func() bool { return w.ledger.head.Groups[0].Owner.Node == preferred.name }
	preferred.reset("it reboots")
	w.run(5 * time.Minute)
	if owns() || preferred.proc == nil {
		w.violationf("%s owns the group before it has reported on its network, or has not returned", preferred.name)
	}
	preferred.reportConnectivity()
	w.run(30 * time.Second)
	if !owns() {
		w.violationf("the group did not fail back to %s", preferred.name)
	}
	w.reportViolations(t, 1)
}
