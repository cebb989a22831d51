package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// This file builds the random worlds of TestAvailability. Unlike those of Run, their faults and operator modes last until a later
// event ends them, so that the cluster must serve its groups in spite of them.

// lastingWorld is a world whose faults come in bursts, each of which is followed by a quiet period.
type lastingWorld struct {
	*availabilityJudge
	repairs []func() // one for each fault or mode that is in effect
	// victim is the machine that the latest fault has hit. Later events favor it, because many outages need several faults on one
	// node, and then a group that comes to that node.
	victim *machine
	// leaving is the machine that the operator is removing or has removed.
	leaving       *machine
	hasJudgedPage bool // whether an outage has lasted until its page was due
}

// lastingOptions derives a cluster from a seed. Each group has a kind of proof of its own.
func lastingOptions(seed uint64, minGroups int) Options {
	rng := rand.New(rand.NewPCG(seed, 1))
	oneIn := func(n int) bool { return rng.IntN(n) == 0 }
	o := Options{Groups: max(minGroups, 1+rng.IntN(3)), Expiry: true, Orders: true, Sound: true, Confirm: true, Relay: true}
	o.Witness, o.Failback, o.Deadline, o.NoFence, o.Replicas = oneIn(5), oneIn(3), oneIn(2), oneIn(2), oneIn(3)
	o.Watchdog, o.Detach = !o.NoFence && oneIn(4), o.Replicas && !oneIn(4)
	if oneIn(3) {
		o.Profile = "default"
	}
	kinds, keeps := make([]int, o.Groups), oneIn(2)
	for i := range kinds {
		kinds[i] = rng.IntN(8)
	}
	covers := oneIn(2)
	if oneIn(5) {
		o.Pair, o.Witness, o.Relay = defaultStore, false, false
		if !o.NoFence && oneIn(3) {
			o.Pair = vote.BMC
		}
	}
	if o.Balancers = oneIn(2); o.Balancers && oneIn(2) {
		o.ConnectionDrain = 2 * time.Second
	}
	o.Adjust = func(c *state.Config) {
		for i := range c.Groups {
			if i > 0 || !o.Replicas {
				shapeGroup(&c.Groups[i], i, kinds[i], c.Timing)
				keepIfPossible(c, &c.Groups[i], keeps)
			}
			coverServices(&c.Groups[i], covers)
		}
	}
	return o
}

// shapeGroup gives group number i an address and, depending on kind, a service or a disk, and a proof.
func shapeGroup(g *state.GroupConfig, i, kind int, t state.Timing) {
	address, service := g.Resources[0], unitResource(g)
	disk := filesystemResource("/srv/"+string(g.Name), diskDeviceName(i+1, i))
	lifetime := t.AddressLifetime()
	switch kind {
	case 0:
		g.Resources, lifetime = []state.ResourceConfig{address, service}, 0
	case 1:
		g.Resources, lifetime = []state.ResourceConfig{disk, service, address}, 0
	case 2:
		disk.Filesystem.Reserve = true
		g.Resources = []state.ResourceConfig{disk, service, address}
	case 3:
		g.Resources = []state.ResourceConfig{address}
	case 4:
		g.Resources = []state.ResourceConfig{service, address}
	default:
		g.Resources = []state.ResourceConfig{address, service}
	}
	setExpiry(g, lifetime)
}

func unitResource(g *state.GroupConfig) state.ResourceConfig {
	unit := string(g.Name) + ".service"
	return state.ResourceConfig{ID: ids.Resource("systemd:" + unit), Monitor: time.Second, Systemd: &state.SystemdResource{Unit: unit}}
}

// keepIfPossible sets 'on_quorum_loss' of g to keep if that is wanted and allowed, and otherwise to stop.
func keepIfPossible(c *state.Config, g *state.GroupConfig, wanted bool) {
	obstacle, _ := c.KeepObstacle(g)
	g.KeepWithoutQuorum = wanted && obstacle == ""
}

// setExpiry gives a group 'proof: expiry' with the given lifetime, or 'proof: fencing' if that is 0.
func setExpiry(g *state.GroupConfig, lifetime time.Duration) {
	g.Resources = slices.Clone(g.Resources)
	for i := range g.Resources {
		switch r := &g.Resources[i]; {
		case r.IP != nil:
			r.IP = new(*r.IP)
			r.IP.Lifetime = lifetime
		case r.Filesystem != nil:
			r.Filesystem = new(*r.Filesystem)
			r.Filesystem.ReserveLife = lifetime
		default:
			r.MayRunTwice, r.NetworkLife = lifetime > 0, 0
		}
	}
}

// runLastingWorld runs the world with the given seed under the availability, alert and status judges.
func runLastingWorld(t *testing.T, seed uint64, o Options) (w *lastingWorld) {
	shape := o.Adjust
	o.Adjust = func(c *state.Config) {
		if c.Alerts = pagerTargets; shape != nil {
			shape(c)
		}
	}
	w = &lastingWorld{availabilityJudge: newAvailabilityJudge(newWorld(seed, o))}
	synctest.Test(t, func(*testing.T) {
		reports := newReportJudges(w)
		defer reports.close()
		w.play()
		w.violations, w.hasJudgedPage = append(w.violations, reports.violations...), reports.verified != 0
	})
	return w
}

func (w *lastingWorld) play() {
	w.start()
	w.check()
	w.runUntilQuiet()
	followsOutage := w.chance(15)
	for range 6 {
		for range 1 + w.rng.IntN(3) {
			w.run(w.randomDuration(0, []time.Duration{50 * time.Millisecond, time.Second, 6 * time.Second}[w.rng.IntN(3)]))
			w.disturb()
		}
		w.runUntilQuiet()
		if followsOutage && len(w.unservedGroups()) > 0 && w.chance(50) {
			followsOutage = w.runUntilServed(lastingPageBound+5*time.Second, func() {}) // One that lasts is enough.
		}
		w.checkPreferences()
	}
	for len(w.repairs) > 0 {
		w.repairOne()
	}
	w.runUntilQuiet()
	if !w.runUntilServed(recoveryBound, w.endModes) && !w.shouldStop() {
		name := w.unservedGroups()[0].Name
		w.violationf("NOT RECOVERED: group %s is down although all faults have ended (%s)", name, w.describePlan(name))
	}
	w.checkPreferences()
}

// recoveryBound allows for the longest delay after a failed start.
const recoveryBound = 6 * time.Minute

// runUntilServed runs the world, and calls act each second, until every wanted group is served. It reports whether that has happened
// within the limit.
func (w *lastingWorld) runUntilServed(limit time.Duration, act func()) bool {
	for end := w.now + limit; len(w.unservedGroups()) > 0; w.run(time.Second) {
		if w.now >= end || w.shouldStop() {
			return false
		}
		act()
	}
	return true
}

// endModes repeats the commands that were lost for lack of a leader, lifts the group limits, and powers on the machines that the status names.
func (w *lastingWorld) endModes() {
	st, by := &w.ledger.head, "root"
	var commands []state.Command
	for _, n := range st.Nodes {
		if n.Standby || n.Maintenance {
			commands = append(commands, state.NodeMode{Node: n.Name, Operator: by})
		}
	}
	for _, g := range st.Groups {
		if g.Unmanaged {
			commands = append(commands, state.GroupManage{Group: g.Name, Operator: by})
		}
		if len(g.Bans) > 0 {
			commands = append(commands, state.GroupBan{Group: g.Name, Lift: true, Operator: by})
		}
		if g.Stopped {
			commands = append(commands, state.GroupMode{Group: g.Name, Operator: by})
		}
	}
	for _, cmd := range commands {
		if w.submitOperatorCommand(cmd) {
			w.noteDisturbance()
		}
	}
	w.liftLimits()
	w.powerOnAsAdvised()
}

// liftLimits removes the constraints that may leave a group without a node, because a running group does not move to make room for it.
func (w *lastingWorld) liftLimits() {
	c, isLimited := w.ledger.head.Config, false
	c.Nodes, c.Groups = slices.Clone(c.Nodes), slices.Clone(c.Groups)
	for i := range c.Nodes {
		isLimited, c.Nodes[i].MaxGroups = isLimited || c.Nodes[i].MaxGroups > 0, 0
	}
	for i := range c.Groups {
		if w.leaving != nil && c.Groups[i].Apart != nil {
			isLimited, c.Groups[i].Apart = true, nil
		}
	}
	if isLimited {
		w.applyConfig(c)
	}
}

// runUntilQuiet runs the world until no group has been down without an excuse for longer than an address lives.
func (w *lastingWorld) runUntilQuiet() {
	for w.now < w.lastUnexcusedAt+w.timing().AddressLifetime()+3*time.Second && !w.shouldStop() {
		w.run(time.Second)
	}
}

// disturb repairs something, or adds a fault, a mode or a change. Most events concern the owner of a group, or the victim.
func (w *lastingWorld) disturb() {
	w.noteDisturbance()
	if w.chance(12 * len(w.repairs)) {
		w.repairOne()
		return
	}
	st := &w.ledger.head
	if st.Revision == 0 {
		return
	}
	gc := &st.Config.Groups[w.rng.IntN(len(st.Config.Groups))]
	m := w.randomMachine()
	if owner := w.machine(st.Group(gc.Name).Owner.Node); owner != nil && w.chance(70) {
		m = owner
	}
	if w.victim != nil && w.chance(30) {
		m = w.victim
	}
	events := []func(*machine, *state.GroupConfig){w.breakNode, w.breakNode, w.breakNodeBriefly, w.breakResource, w.breakResource,
		w.setMode, w.setMode, w.reload, w.reconfigure, w.moveOrRestart, w.moveToVictim,
		w.breakDisk, w.breakDisk, w.blockHeartbeats, w.impairNetwork, w.impairNetwork, w.replaceService}
	if w.chance(15) {
		events = append(events, w.removeNode)
	}
	if w.opt.Pair == defaultStore {
		events = append(events, w.breakWitnessStore)
	}
	if w.opt.Durability {
		events = append(events, w.restoreSnapshots, w.restoreSnapshots, w.changeMinStandbys, w.changeMinStandbys)
	}
	if slices.ContainsFunc(st.Config.Groups, func(g state.GroupConfig) bool { return g.Resources[0].IsDisk() }) {
		events = append(events, w.changeStacks, w.changeStacks, w.changeStacks)
	}
	if w.opt.SecondSite {
		events = append(events, w.makeAsync, w.makeAsync, w.makeAsync, w.breakSecondSite, w.breakSecondSite)
	}
	events[w.rng.IntN(len(events))](m, gc)
}

// until registers the repair of the fault or mode that the caller has just caused.
func (w *lastingWorld) until(what string, repair func()) {
	w.tracef("begins: %s", what)
	w.repairs = append(w.repairs, func() {
		w.tracef("ends: %s", what)
		repair()
	})
}

func (w *lastingWorld) repairOne() { w.repair(w.rng.IntN(len(w.repairs))) }

func (w *lastingWorld) repair(i int) {
	w.noteDisturbance()
	repair := w.repairs[i]
	w.repairs = slices.Delete(w.repairs, i, i+1)
	repair()
}

// breakNodeBriefly repairs its fault at about the time at which the node's lease ends, while all other faults last.
func (w *lastingWorld) breakNodeBriefly(m *machine, gc *state.GroupConfig) {
	earlier := len(w.repairs)
	w.breakNode(m, gc)
	if len(w.repairs) > earlier {
		w.run(w.randomDuration(0, 3*w.timing().Lease))
		w.repair(earlier)
	}
}

func (w *lastingWorld) breakNode(m *machine, gc *state.GroupConfig) {
	p, name := m.proc, string(m.name)
	if p == nil {
		return
	}
	w.victim = m
	switch w.rng.IntN(11) {
	case 9, 10:
		if groups := w.ledger.head.Config.Groups; gc.KeepWithoutQuorum && w.chance(60) { // A neighbor may be unable to stop.
			neighbor := &groups[w.rng.IntN(len(groups))]
			w.submitOperatorCommand(state.Move{Group: neighbor.Name, To: m.name, Operator: "root"})
			w.run(time.Second)
			w.breakResource(m, neighbor)
			w.noteDisturbance()
		}
		others := slices.DeleteFunc(slices.Clone(w.machines), func(o *machine) bool { return o == m })
		for _, o := range others {
			o.pluggedIn = false
			o.powerOff("cord pulled")
		}
		if gc.KeepWithoutQuorum && w.chance(40) {
			w.hangService(m, gc)
		}
		w.until("only "+name+" has power", func() {
			for _, o := range others {
				o.pluggedIn = true
				o.powerOn(w.randomDuration(0, 3*time.Second))
			}
		})
	case 0:
		m.powerOff("power cut")
		w.until(name+" has crashed", func() { m.powerOn(0) })
	case 1, 2:
		m.pluggedIn = false
		m.powerOff("cord pulled")
		w.until(name+" is unplugged", func() { m.pluggedIn = true; m.powerOn(0) })
	case 3, 4:
		setNICs := func(n nic) { m.setNIC(0, n); m.setNIC(1, n) }
		setNICs(nic{outCut: true, inCut: true})
		w.until(name+" is cut off", func() { setNICs(nic{}) })
	case 5:
		m.killDaemon()
		w.until("picket is dead on "+name, m.startDaemon)
	case 6:
		p.pause()
		w.until("picket is paused on "+name, p.resume)
	case 7:
		p.stopViaServiceManager()
		w.recordHistory() // The daemon may have exited by the next check.
		w.until("picket is stopped on "+name, m.startDaemon)
	case 8:
		m.bmc.dead = true
		w.until("the BMC of "+name+" is dead", func() { m.bmc.dead = false })
	}
}

// serviceOf returns the volume group, service or database of a group, or else its address.
func serviceOf(gc *state.GroupConfig) state.ResourceConfig {
	return gc.Resources[max(0, slices.IndexFunc(gc.Resources, func(r state.ResourceConfig) bool { return r.IP == nil && r.Device() == "" }))]
}

func (w *lastingWorld) hangService(m *machine, gc *state.GroupConfig) {
	r := serviceOf(gc)
	if run := m.running[r.ID]; run != nil && r.IP == nil {
		w.tracef("fault: %s hangs on %s", r.ID, m.name)
		run.hung = true
	}
}

// breakResource makes the starts or stops of a group's service or database fail or hang on m, or makes the running service hang.
func (w *lastingWorld) breakResource(m *machine, gc *state.GroupConfig) {
	r := serviceOf(gc)
	if m.running[r.ID] != nil && r.IP == nil && w.chance(50) {
		w.hangService(m, gc)
	}
	fault := [][2]string{{"start", "fail"}, {"start", "hang"}, {"stop", "fail"}, {"stop", "stuck"}, {"stop", "stuck"}}[w.rng.IntN(5)]
	what := fault[0] + " " + string(r.ID)
	m.opFaults[what], w.victim = fault[1], m
	w.until("on "+string(m.name)+", "+what+" will "+fault[1], func() { delete(m.opFaults, what) })
}

// setMode restricts the node or the group. An operator who cannot reach a leader to end the mode leaves it in effect.
func (w *lastingWorld) setMode(m *machine, gc *state.GroupConfig) {
	const by = "root"
	var set, end state.Command
	switch n, g := m.name, gc.Name; w.rng.IntN(7) {
	case 0:
		set, end = state.NodeMode{Node: n, Standby: true, Operator: by}, state.NodeMode{Node: n, Operator: by}
	case 1, 2:
		set, end = state.NodeMaintenance{Node: n, Operator: by}, state.NodeMode{Node: n, Operator: by}
	case 3:
		set, end = state.GroupManage{Group: g, Unmanaged: true, Operator: by}, state.GroupManage{Group: g, Operator: by}
	case 4:
		set, end = state.GroupBan{Group: g, Node: n, Operator: by}, state.GroupBan{Group: g, Node: n, Lift: true, Operator: by}
	case 5:
		set, end = state.GroupMode{Group: g, Stopped: true, Operator: by}, state.GroupMode{Group: g, Operator: by}
	case 6:
		m.runDrainCommand(5*time.Second, func(bool) {})
		w.until("the drain of "+string(n), func() { w.submitOperatorCommand(state.NodeDrain{Node: n, Step: state.DrainRelease, Operator: by}) })
		return
	}
	w.submitOperatorCommand(set)
	w.until(state.DescribeCommand(set), func() { w.submitOperatorCommand(end) })
}

// reload replaces the daemon within a moment, either as "picket reload" does or as systemd does after a crash.
func (w *World) reload(m *machine, _ *state.GroupConfig) {
	p := m.proc
	if p == nil || p.paused || p.terminating {
		return
	}
	var notice time.Duration
	if w.chance(70) {
		notice = 100 * time.Millisecond
		p.step(core.SuspendAddressDeadline{For: time.Minute})
	}
	w.after(notice, func() {
		w.tracef("%s: picket is replaced", m.name)
		m.killDaemon()
		w.after(w.randomDuration(50*time.Millisecond, 400*time.Millisecond), m.startDaemon)
	})
}

// reconfigure renames the group, or changes its proof, what its deadline covers or its response to a loss of quorum.
func (w *lastingWorld) reconfigure(_ *machine, gc *state.GroupConfig) {
	c := w.ledger.head.Config
	c.Groups = slices.Clone(c.Groups)
	g := c.Group(gc.Name)
	hasData := slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.IsStorage() || r.ID == dataResource })
	switch name, renamed := strings.CutSuffix(string(g.Name), "-new"); {
	case !hasData && w.chance(40):
		setExpiry(g, c.Timing.AddressLifetime()-g.Proof().Lifetime)
		keepIfPossible(&c, g, w.chance(70))
		coverServices(g, w.chance(50))
	case !g.Proof().NeedsFencing() && w.chance(15):
		coverServices(g, !slices.ContainsFunc(g.Resources, state.ResourceConfig.HasServiceDeadline))
	case g.KeepWithoutQuorum && w.chance(30):
		g.KeepWithoutQuorum = false
	case renamed:
		g.Name = ids.Group(name)
	default:
		g.Name += "-new"
	}
	renameInConstraints(&c, gc.Name, g.Name)
	sortGroups(&c)
	w.applyOrTry(c)
}

func (w *lastingWorld) moveOrRestart(m *machine, gc *state.GroupConfig) {
	if w.chance(30) {
		w.submitOperatorCommand(state.GroupRestart{Group: gc.Name, Operator: "root"})
		return
	}
	w.submitOperatorCommand(state.Move{Group: gc.Name, To: w.randomOtherMachine(m).name, Operator: "root"})
}

func (w *lastingWorld) moveToVictim(m *machine, gc *state.GroupConfig) {
	w.submitOperatorCommand(state.Move{Group: gc.Name, To: cmp.Or(w.victim, m).name, Operator: "root"})
}
