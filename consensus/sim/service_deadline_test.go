package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// coverServices sets 'deadline_covers' of g to services if that is wanted and possible, and otherwise to addresses.
func coverServices(g *state.GroupConfig, wanted bool) {
	lifetime := g.Proof().Lifetime
	g.Resources = slices.Clone(g.Resources)
	for i := range g.Resources {
		r := &g.Resources[i]
		r.NetworkLife = 0
		if wanted && r.IsService() {
			r.NetworkLife = lifetime
		}
	}
}

// withCoveredServices adds a service with a deadline to every group that expires.
func withCoveredServices(c *state.Config) {
	for i := range c.Groups {
		if g := &c.Groups[i]; !g.Proof().NeedsFencing() {
			g.Resources = append(slices.Clip(g.Resources), unitResource(g))
			g.Resources[len(g.Resources)-1].Twice = true
			coverServices(g, true)
		}
	}
}

// TestDeadlineSilencesAServiceThatCannotStop follows a former owner through a restart of its daemon to the end of its stop.
func TestDeadlineSilencesAServiceThatCannotStop(t *testing.T) {
	const seed = 1
	w, m := newDeadlineWorld(t, seed, Options{Adjust: withCoveredServices}, false)
	for range 10 { // A start can fail to attach the filter.
		if !w.ledger.head.Group("db").VerifiedCoverage().Covered {
			w.submitOperatorCommand(state.GroupRestart{Group: "db", Operator: "root"})
			w.run(3 * time.Second)
		}
	}
	service := unitResource(w.ledger.head.Config.Group("db")).ID
	m.opFaults["stop "+string(service)] = "fail"
	w.submitOperatorCommand(state.Move{Group: "db", To: w.machines[1].name, Operator: "root"})
	w.runUntil("the former owner counts as silenced", func() bool {
		return len(w.ledger.head.FormerOwners) > 0 && w.ledger.head.FormerOwners[0].Silenced
	})
	m.killDaemon()
	m.startDaemon()
	w.run(time.Minute)
	if m.running[service] == nil || !m.isSilenced(service) {
		w.violationf("the service is not both running and silent")
	}
	m.killDaemon()
	m.runRecord, m.hasRunRecord = nil, false // as after "systemctl stop picket"
	m.startDaemon()
	clear(m.opFaults)
	w.runUntil("the deadline is lifted", func() bool { return len(m.serviceFilters) == 0 })
	w.reportViolations(t, seed)
}

// TestDeadlineOutlastsTheAddress checks that an isolated node keeps dropping translated packets from an address that it has given up, also
// after a restart of its daemon, and that it stops doing so when it is back. A planned move retires the address for a while too.
func TestDeadlineOutlastsTheAddress(t *testing.T) {
	const seed = 1
	w, m := newDeadlineWorld(t, seed, Options{}, false)
	isolate := func(isolated bool) {
		for _, o := range w.machines[1:] {
			w.setBlocked(m.name, o.name, isolated)
			w.setBlocked(o.name, m.name, isolated)
		}
	}
	expectRetired := func(when string, x *machine, want bool) {
		if len(x.running) > 0 || (len(x.addrs.retired) > 0) != want {
			w.violationf("%s: %s runs %v, and has retired %v", when, x.name, x.runningResources(), x.addrs.retired)
		}
	}
	isolate(true)
	w.run(time.Minute)
	expectRetired("while it is isolated", m, true)
	m.killDaemon()
	m.startDaemon()
	w.run(time.Minute)
	expectRetired("after a restart", m, true)
	isolate(false)
	w.run(15 * time.Second)
	expectRetired("before every client has had an announcement", m, true)
	w.run(15 * time.Second)
	expectRetired("after it has rejoined", m, false)

	next := w.machine(w.ledger.head.Group("db").Owner.Node)
	w.submitOperatorCommand(state.Move{Group: "db", To: m.name, Operator: "root"})
	w.runUntil("the group is back", m.answersForAddress)
	expectRetired("after a planned move", next, true)
	w.run(30 * time.Second)
	expectRetired("long after a planned move", next, false)
	w.reportViolations(t, seed)
}
