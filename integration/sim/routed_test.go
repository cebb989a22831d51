package sim

import (
	"fmt"
	"testing"
	"time"
)

// TestRoutedNICIsJudgedByItsOwnPaths checks that on a routed network, where the addresses do not show which NICs belong
// together, a group leaves its node if the NIC of its virtual IP passes no traffic, and stays if the other NIC does.
func TestRoutedNICIsJudgedByItsOwnPaths(t *testing.T) {
	for failed, wantMove := range []bool{true, false} {
		for owner := range 3 {
			t.Run(fmt.Sprint(nicName(failed), "-", owner), func(t *testing.T) {
				t.Parallel()
				w := newWorld(1, Options{Groups: 3, Sound: true, Routed: true})
				w.start()
				w.run(5 * time.Second)
				for _, m := range w.machines {
					m.reportConnectivity(pingNodes...)
				}
				w.run(5 * time.Second)
				m := w.machines[owner]
				if len(m.running) == 0 {
					t.Fatalf("%s runs nothing", m.name)
				}
				m.setNIC(failed, nic{inCut: true, outCut: true})
				w.run(30 * time.Second)
				if moved := len(m.running) == 0; moved != wantMove || m.boots != 1 {
					t.Errorf("the group has moved: %v; %s has booted %d times", moved, m.name, m.boots)
				}
			})
		}
	}
}
