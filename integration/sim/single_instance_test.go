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
		"by an automatic rollback after a failover and a reload": func(w *World, owner *machine, fenced state.Config) {
			expiring, faults := w.ledger.head.Config, owner.opFaults
			owner.opFaults = nil
			w.applyConfig(fenced)
			w.run(10 * time.Second)
			w.applyUnconfirmed(expiring, 30*time.Second)
			w.run(10 * time.Second)
			owner.opFaults = faults
			failOver(w)
			w.reload(owner, nil)
		},
		"before the owner's daemon dies": func(w *World, owner *machine, fenced state.Config) {
			w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: fenced, Operator: "root"})
			w.runUntil("the configuration is applied", func() bool { return w.ledger.head.Config.Group("app") != nil })
			owner.killDaemon()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, owner := newDeadlineWorld(t, seed, Options{Confirm: true, Adjust: func(c *state.Config) {
				withCoveredServices(c)
				coverServices(c.Group("db"), false)
			}}, false)
			fenced := w.ledger.head.Config
			fenced.Groups = slices.Clone(fenced.Groups)
			db := fenced.Group("db")
			last := len(db.Resources) - 1
			service, app := db.Resources[last], *db
			service.MayRunTwice = false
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

// TestRollbackBesideManualInstance renames a group without confirming that, and runs its service by hand on another node while picket must
// leave it alone. The judge of every start fails the test if the rollback starts it again.
func TestRollbackBesideManualInstance(t *testing.T) {
	const renamed, by = "db-new", "root"
	for seed, mode := range [][2]state.Command{
		{state.GroupManage{Group: renamed, Unmanaged: true, Operator: by}, state.GroupManage{Group: renamed, Operator: by}},
		{state.GroupMode{Group: renamed, Stopped: true, Operator: by}, state.GroupMode{Group: renamed, Operator: by}},
		{state.NodeMaintenance{Node: "node1", Operator: by}, state.NodeMode{Node: "node1", Operator: by}},
	} {
		w := newSettledWorld(t, 1, Options{Confirm: true, Orders: true, Adjust: func(c *state.Config) { shapeGroup(&c.Groups[0], 0, 0, c.Timing) }})
		c := w.ledger.head.Config
		service, owner, other := unitResource(&c.Groups[0]).ID, w.machines[0], w.machines[2]
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Name = renamed
		w.applyUnconfirmed(c, 20*time.Second)
		w.runUntil("the renamed group runs", func() bool { return owner.answers200(renamed) })
		w.submitOperatorCommand(mode[0])
		w.run(3 * time.Second)
		delete(owner.running, service)
		other.running[service] = &runningResource{byHand: true}
		w.reload(owner, nil)
		w.run(time.Minute)

		delete(other.running, service)
		w.submitOperatorCommand(mode[1])
		w.runUntil("the rollback has started the group", func() bool { return owner.answers200("db") })
		w.reportViolations(t, uint64(seed))
	}
}

// TestPromiseThatIsWithdrawn cuts an owner off while its group needs fencing, and lets a rollback end that need. The owner
// must not answer 200 when the group has failed over by expiry.
func TestPromiseThatIsWithdrawn(t *testing.T) {
	const seed = 1
	w, owner := newDeadlineWorld(t, seed, Options{Confirm: true, Adjust: func(c *state.Config) {
		withCoveredServices(c)
		coverServices(c.Group("db"), false)
	}}, false)
	expiring, fenced := w.ledger.head.Config, w.ledger.head.Config
	fenced.Groups = slices.Clone(fenced.Groups)
	fenced.Groups[0].Name = "app"
	setExpiry(&fenced.Groups[0], 0)
	w.applyConfig(fenced)
	for end := w.now + time.Second; !owner.proc.raft.st.Group("db").HoldsPromisedResource() && w.now < end; {
		w.run(10 * time.Microsecond)
	}
	if !owner.answers200("db") {
		w.violationf("the owner has learned of the revocation too")
	}
	owner.setNIC(0, nic{outCut: true, inCut: true})
	owner.setNIC(1, nic{outCut: true, inCut: true})
	w.applyConfig(expiring)
	w.runUntil("the group has failed over", func() bool { return w.machines[1].answers200("db") })
	w.reportViolations(t, seed)
}
