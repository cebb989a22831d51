package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// coverServices gives the services of g their deadline if that is wanted and possible, and otherwise leaves them without one, as 0.4.0 did.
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
			g.Resources[len(g.Resources)-1].MayRunTwice = true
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

// withReservedService replaces the resources of db with an address, a reserved disk and a service on that disk, which has no deadline.
func withReservedService(c *state.Config) {
	g := &c.Groups[0]
	disk, service := filesystemResource("/srv/db", diskDeviceName(1, 0)), unitResource(g)
	disk.Filesystem.Reserve, disk.Filesystem.ReserveLife, service.MayRunTwice = true, c.Timing.AddressLifetime(), true
	g.Resources = []state.ResourceConfig{g.Resources[0], disk, service}
}

// changeDB applies the current configuration with a change to the group db.
func (w *World) changeDB(change func(*state.GroupConfig)) {
	c := w.ledger.head.Config
	c.Groups = slices.Clone(c.Groups)
	c.Groups[0].Resources = slices.Clone(c.Groups[0].Resources)
	change(&c.Groups[0])
	w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: c, Operator: "root"})
	w.run(5 * time.Second)
}

// TestDeadlineIsGainedInPlace checks that a configuration which only adds the deadline does not restart a stateless service.
func TestDeadlineIsGainedInPlace(t *testing.T) {
	for seed := range uint64(5) {
		w, m := newDeadlineWorld(t, seed+1, Options{Adjust: func(c *state.Config) {
			withCoveredServices(c)
			coverServices(&c.Groups[0], false)
		}}, false)
		service := unitResource(w.ledger.head.Config.Group("db")).ID
		m.opFaults["stop "+string(service)] = "fail"
		w.changeDB(func(g *state.GroupConfig) { coverServices(g, true) })
		g := w.ledger.head.Group("db")
		_, attached := m.serviceFilters[service]
		if c := g.VerifiedCoverage(); g.Phase != state.PhaseStarted || len(g.Dropped) > 0 || c.At == 0 || c.Covered != attached {
			w.violationf("the service was stopped, or has not been checked: %+v", g)
		}
		w.reportViolations(t, seed+1)
	}
}

// TestDeadlineEscapeNeedsFencing checks that a group whose service would keep serving its data waits for its frozen owner, whatever
// happens between the report and the fault.
func TestDeadlineEscapeNeedsFencing(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(w *World, m *machine)
		failsOver bool
	}{
		"nothing": {event: func(*World, *machine) {}},
		"a reload in maintenance mode": {event: func(w *World, m *machine) {
			w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
			w.run(time.Second)
			m.killDaemon()
			m.startDaemon()
			w.run(5 * time.Second)
			m.proc.pause()
			w.submitOperatorCommand(state.NodeMode{Node: m.name, Operator: "root"})
		}},
		"a restart whose stop hangs": {event: func(w *World, m *machine) {
			m.opFaults["stop db"] = "hang"
			w.submitOperatorCommand(state.GroupRestart{Group: "db", Operator: "root"})
			w.run(time.Second)
		}},
		"a rollback to a configuration without the deadline, which the owner cannot apply": {event: func(w *World, m *machine) {
			m.proc.pause()
			w.changeDB(func(g *state.GroupConfig) { coverServices(g, false) })
		}},
		"the operator accepts the escape": {failsOver: true, event: func(w *World, _ *machine) {
			w.changeDB(func(g *state.GroupConfig) { g.Resources[2].MayEscape = true })
		}},
	} {
		const seed = 1
		w := newSettledWorld(t, seed, Options{Groups: 1, Expiry: true, NoFence: true, Adjust: withReservedService})
		w.run(5 * time.Second)
		m := w.machine(w.ledger.head.Group("db").Owner.Node)
		service := unitResource(w.ledger.head.Config.Group("db")).ID
		w.changeDB(func(g *state.GroupConfig) { coverServices(g, true) })
		for range 100 { // A start can fail to attach the filter.
			if _, attached := m.serviceFilters[service]; attached {
				w.submitOperatorCommand(state.GroupRestart{Group: "db", Resource: service, Operator: "root"})
				w.run(3 * time.Second)
			}
		}
		c.event(w, m)
		m.proc.pause()
		w.run(time.Minute)
		runsElsewhere := slices.ContainsFunc(w.machines, func(o *machine) bool { return o != m && o.running[service] != nil })
		if m.running[service] == nil || runsElsewhere != c.failsOver {
			w.violationf("after %s, the service runs on another node: %t, want %t", name, runsElsewhere, c.failsOver)
		}
		w.reportViolations(t, seed)
	}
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
