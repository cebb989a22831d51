package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestIdentityDrill drills a fence device without a UUID while other things happen. The device controls the right machine,
// nothing, or the machine's switch. Only the first may count afterward, and must then permit a failover.
func TestIdentityDrill(t *testing.T) {
	disturbances := []struct {
		name string
		do   func(w *World, m *machine)
	}{
		{"nothing", func(*World, *machine) {}},
		{"daemon killed", func(w *World, m *machine) { m.killDaemon(); w.after(2*time.Second, m.startDaemon) }},
		{"all daemons restart", func(w *World, _ *machine) { w.restartAllDaemons(time.Second) }},
		{"daemon paused", func(w *World, m *machine) { w.pauseDaemon(m, 40*time.Second) }},
		{"hung disk", func(w *World, m *machine) { w.stallDisk(m, 40*time.Second) }},
		{"maintenance", func(w *World, m *machine) {
			w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
		}},
		{"rollback", func(w *World, _ *machine) {
			c := w.baseConfig()
			c.Groups[0].Failback = !c.Groups[0].Failback
			w.applyUnconfirmed(c, state.MinConfirmWithin)
		}},
	}
	for i, d := range disturbances {
		for j, controls := range []string{"machine", "nothing", "switch"} {
			t.Run(fmt.Sprint(d.name, ", ", controls), func(t *testing.T) {
				w := newWorld(uint64(3*i+j), Options{Groups: 1, Profile: "default"})
				m := w.machines[2]
				m.bmc.guid = ""
				w.start()
				w.run(10 * time.Second)
				w.submitOperatorCommand(state.NodeMode{Node: m.name, Standby: true, Operator: "root"})
				w.run(5 * time.Second)
				if controls != "machine" {
					m.bmc.lieMode = "off"
				}
				w.submitOperatorCommand(state.FenceIntent{Target: w.ledger.head.Node(m.name).Up, Operator: "root", Drill: deviceID, Identify: true})
				if controls == "switch" {
					for k := range m.nics {
						w.after(200*time.Millisecond, func() { m.setNIC(k, nic{inCut: true, outCut: true}) })
						w.after(time.Minute, func() { m.setNIC(k, nic{}) })
					}
				}
				w.after(50*time.Millisecond, func() { d.do(w, m) })
				w.run(4 * time.Minute)
				s := &w.ledger.head
				proven := s.IsDrilled(s.Node(m.name), s.Config.Node(m.name).Fence[0])
				if len(s.Fences) != 1 || !w.areAllNodesUp() || s.IsMarkedForFencing(m.name, m.boot) {
					w.violationf("the drill has not ended with a new boot")
				}
				if controls != "machine" && proven || controls == "machine" && i == 0 && !proven {
					w.violationf("the device is proven: %t", proven)
				}
				if len(w.violations) > 0 {
					t.Errorf("%s\n%s", strings.Join(w.violations, "\n"), strings.Join(w.trace, "\n"))
				}
			})
		}
	}
}
