package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestServiceThatMovesToAFencedGroup puts a service that may run twice, and that cannot be stopped, into a group that relies on
// fencing. The judge of every start fails the test if that group then runs beside the old instance.
func TestServiceThatMovesToAFencedGroup(t *testing.T) {
	const seed = 1
	failOver := func(w *World) {
		w.submitOperatorCommand(state.Move{Group: "db", To: w.machines[1].name, Operator: "root"})
		w.runUntil("the group has a former owner", func() bool { return len(w.ledger.head.FormerOwners) > 0 })
	}
	for name, play := range map[string]func(w *World, owner *machine, fenced state.Config){
		"after a failover": func(w *World, _ *machine, fenced state.Config) {
			failOver(w)
			w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: fenced, Operator: "root"})
		},
		"after a failover, a restart of the daemon and maintenance mode": func(w *World, owner *machine, fenced state.Config) {
			failOver(w)
			owner.killDaemon()
			owner.startDaemon()
			w.submitOperatorCommand(state.NodeMaintenance{Node: owner.name, Operator: "root"})
			w.run(10 * time.Second)
			w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: fenced, Operator: "root"})
		},
		"before the owner's daemon dies": func(w *World, owner *machine, fenced state.Config) {
			w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: fenced, Operator: "root"})
			w.runUntil("the configuration is applied", func() bool { return w.ledger.head.Config.Group("app") != nil })
			owner.killDaemon()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, owner := newDeadlineWorld(t, seed, Options{Adjust: func(c *state.Config) {
				withCoveredServices(c)
				coverServices(c.Group("db"), false)
			}}, false)
			fenced := w.ledger.head.Config
			fenced.Groups = slices.Clone(fenced.Groups)
			db := fenced.Group("db")
			last := len(db.Resources) - 1
			service, app := db.Resources[last], *db
			service.Twice = false
			app.Name, app.Nodes, app.Resources = "app", db.Nodes[1:], []state.ResourceConfig{service}
			db.Resources = db.Resources[:last]
			fenced.Groups = slices.Insert(fenced.Groups, 0, app)

			owner.opFaults["stop "+string(service.ID)] = "fail"
			play(w, owner, fenced)
			w.run(time.Minute)
			clear(owner.opFaults)
			owner.startDaemon()
			w.run(time.Minute)
			if !slices.ContainsFunc(w.machines[1:], func(m *machine) bool { return m.running[service.ID] != nil }) {
				w.violationf("no other node runs the service")
			}
			w.reportViolations(t, seed)
		})
	}
}
