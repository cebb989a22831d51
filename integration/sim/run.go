package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Class selects the kinds of random faults that a run injects.
type Class int

// These are the fault classes. ClassNone, ClassOneNIC and ClassGentle are called gentle: a run of one of them
// must not fence any node.
const (
	ClassAll     Class = iota // all kinds of faults
	ClassNone                 // operator commands only
	ClassOneNIC               // one broken NIC on one node at a time
	ClassGentle               // short partitions between two nodes, short pauses and quick restarts
	ClassNetwork              // partitions, one-way blocks and packet loss
	ClassProcess              // killed, paused and restarted daemons
	ClassPower                // power failures, unplugged machines, and slow or lying BMCs
	ClassService              // starts, stops and health checks that fail or hang
	numClasses
)

// Run simulates one cluster. It injects random faults for o.Duration, ends all faults, and requires the cluster
// to recover within o.Settle. The same seed and options always give the same result.
func Run(seed uint64, o Options) Result { return newWorld(seed, o).runSeed(seed) }

// runSeed implements Run for a world that was created from the same seed.
func (w *World) runSeed(seed uint64) Result {
	o := w.opt
	if o.Duration == 0 {
		o.Duration = 90 * time.Second
	}
	if o.Settle == 0 {
		o.Settle = 200 * time.Second
	}
	for _, m := range w.machines {
		m.resetCutsPower = seed/16%2 == 1
	}
	w.wallClocksJump = !o.Sound
	w.gentle = o.Class == ClassNone || o.Class == ClassOneNIC || o.Class == ClassGentle
	w.dropProposals = !w.gentle
	if !w.gentle && w.chance(30) {
		w.leaderOverstay = w.randomDuration(0, 3*time.Second)
	}
	if w.chance(30) && o.Class != ClassNone {
		w.net.loss = w.rng.IntN(3)
	}
	if o.Watchdog && !w.gentle && w.chance(40) {
		// The clock is being slewed or has a bad crystal, so only the raw clock is reliable.
		w.randomMachine().ppm = w.rng.Int64N(160_001) - 80_000
	}
	w.start()
	w.run(w.randomDuration(0, 15*time.Second))
	end := w.now + o.Duration
	for w.now < end && !w.shouldStop() {
		if o.Detach && w.chance(25) {
			w.abandonPrimary()
		}
		if o.Deadline && !w.gentle && w.chance(60) {
			w.injectDeadlineFaults()
		}
		if o.SkippedFormat != 0 && w.chance(30) {
			w.skipReleaseOn(w.randomMachine())
		}
		w.injectRandomEvent()
		w.run(w.randomDuration(200*time.Millisecond, 8*time.Second))
	}
	w.heal()
	for spent := time.Duration(0); spent < o.Settle && !w.shouldStop() && !(spent > 10*time.Second && w.isHealthy()); spent += 5 * time.Second {
		w.run(5 * time.Second)
		w.powerOnAsAdvised()
	}
	if !w.shouldStop() {
		w.checkRecovered()
	}
	if o.Replicas && len(w.violations) == 0 && !w.shouldStop() {
		w.runMachineLossScenario()
	}
	return w.result()
}

// SeedOptions derives the cluster's features and the fault class from a seed, so that a range of seeds covers
// all of them.
func SeedOptions(seed uint64) Options {
	o := Options{
		Older:       seed/8%3 == 2,
		Relay:       seed/8%3 != 1,
		Disk:        seed/8%5 == 2,
		Reconfigure: seed/8%7 >= 5,
		Class:       Class(seed % uint64(numClasses)),
		Witness:     seed/8%3 == 1,
		Failback:    seed/8%4 == 2,
		Grow:        seed/8%5 == 3,
		Groups:      1 + int(seed/16%3),
	}
	o.Log = seed/8%5 == 0 || seed/8%5 == 3
	o.Orders = seed/8%5 >= 3
	o.Ways = seed/8%7 == 3
	o.NoUUID = o.Ways && !o.Older && seed/56%2 == 0
	o.Disks = seed/8%4 >= 2
	if seed/8%2 == 0 && o.Groups > 1 {
		o.Policies = int(seed / 32 % numPolicyKinds)
	}
	if seed/8%4 == 1 {
		o.Profile = "default"
	}
	o.BMC = seed/8%4 == 3
	o.Hangs = seed/8%9 == 5 || seed/8%9 == 8
	if i := seed / 8 % 6; i == 1 || i == 2 || i == 5 {
		h := seed * 0x9e3779b97f4a7c15 >> 40
		o.Watchdog = true
		o.Kept = h%2 == 0
		o.NoWayOut = h/2%3 == 0
		o.Soft = h/6%5 == 0
		o.Twice, o.Drilled = h/30%3 == 0, h/90%2 == 0
	}
	if i := seed / 8 % 7; i == 1 || i == 4 {
		o.Unaided = !o.Older
	}
	if seed/8%11 < 3 && !o.Older {
		o.Expiry, o.NoFence = true, !o.Watchdog && seed/8%11 < 2
		o.Reserved = o.Disks && seed/88%3 != 0
		o.Disks = o.Disks && (!o.NoFence || o.Reserved)
	}
	return o
}

// leader returns the running process that leads in the highest term, or nil.
func (w *World) leader() *process {
	var best *process
	for _, m := range w.machines {
		if p := m.proc; p != nil && p.raft != nil && p.raft.role == leaderRole && !p.paused && !m.frozen {
			if best == nil || p.raft.storage.term > best.raft.storage.term {
				best = p
			}
		}
	}
	return best
}

// submitOperatorCommand submits an operator's command to the current leader, without waiting for the outcome. If there is
// no leader, the command is lost and submitOperatorCommand returns false.
func (w *World) submitOperatorCommand(cmd state.Command) bool {
	p := w.leader()
	if p == nil {
		w.tracef("operator: %T: no leader", cmd)
		return false
	}
	if set, ok := cmd.(state.ConfigSet); ok { // The full configuration would be too long, and would print pointers.
		w.tracef("operator: a new configuration: %s", strings.Join(w.ledger.head.DescribeChanges(&set.Config), "; "))
	} else {
		w.tracef("operator: %T%+v", cmd, cmd)
	}
	p.raft.propose(cmd, func(bool, bool) {})
	return true
}

// heal ends every fault, powers all machines on, and has the operator undo all earlier commands.
func (w *World) heal() {
	w.tracef("---- everything heals ----")
	w.healed = true
	w.blocked = map[link]bool{}
	w.net.loss = 0
	w.resourceBehavior.startFailPercent = 0
	w.leaderOverstay = 0
	w.dropProposals = false
	w.deviceHosts = nil
	w.healWitnessStores()
	for _, m := range w.machines {
		for _, o := range slices.Clone(m.noPathTo) {
			m.setPathsMissing(o, false)
		}
		m.healHardware()
		w.skipReleaseOn(m)
	}
	w.after(time.Second, w.undoOperatorChanges)
}

// healHardware ends all faults of the machine, and starts the machine and its daemon if necessary.
func (m *machine) healHardware() {
	for i := range m.nics {
		m.setNIC(i, nic{})
	}
	m.opFaults = map[string]string{}
	for _, b := range m.fenceDevices() {
		m.clearDeviceFaults(b)
	}
	m.pluggedIn, m.noAutostart, m.keptOff = true, false, false
	m.db.hung, m.db.stalled, m.db.unmounted = false, false, false
	m.db.ignoresDetachUntil = 0
	m.watchdog.repair()
	m.setDiskFaults(diskFaults{})
	m.clientFaults, m.tcpBlocked = clientFaults{}, false
	m.thaw()
	if m.proc != nil {
		m.proc.resumeCore()
	}
	if m.proc != nil { // The process may have ended when its core resumed.
		m.proc.resume()
	}
	if m.isOn() {
		m.startDaemon()
	}
	m.powerOn(time.Second)
}

// powerOnAsAdvised manually powers on the machines that status reports as left off or as confirmed down by an
// operator.
func (w *World) powerOnAsAdvised() {
	p := w.leader()
	if p == nil {
		return
	}
	for _, n := range p.core.View().Plan.Nodes {
		if n.Reason.Code == reason.NodeLeftOff || n.Reason.Code == reason.NodeConfirmed {
			w.machine(n.Name).powerOn(0)
		}
	}
}

// undoOperatorChanges returns the cluster to its base configuration, clears standby modes, bans, stopped groups
// and failures, and starts all machines. It repeats until the cluster is healthy.
func (w *World) undoOperatorChanges() {
	if w.unattended {
		return
	}
	if w.leader() == nil {
		w.after(time.Second, w.undoOperatorChanges)
		return
	}
	for _, m := range w.machines {
		if n := w.ledger.head.Node(m.name); n != nil && !w.opt.Unaided && (n.Quarantined != 0 || w.exceedsFenceLimit(n.Name)) {
			w.submitOperatorCommand(state.NodeQuarantine{Node: m.name, Clear: true, Operator: "root"})
		}
		if n := w.ledger.head.Node(m.name); n != nil && (n.Standby || n.Maintenance) {
			w.submitOperatorCommand(state.NodeMode{Node: m.name, Operator: "root"})
		}
		if m.isOn() {
			m.startDaemon()
		}
		m.powerOn(0)
	}
	for _, g := range w.ledger.head.Groups {
		if g.Unmanaged {
			w.submitOperatorCommand(state.GroupManage{Group: g.Name, Operator: "root"})
		}
		if len(g.Bans) > 0 {
			w.submitOperatorCommand(state.GroupBan{Group: g.Name, Lift: true, Operator: "root"})
		}
		if g.Stopped || len(g.Failures) > 0 && !w.opt.Unaided {
			w.submitOperatorCommand(state.GroupMode{Group: g.Name, Operator: "root"})
		}
	}
	if w.ledger.head.Witness != w.opt.Pair {
		w.submitOperatorCommand(state.WitnessSet{Address: w.opt.Pair, Operator: "root"})
	}
	if to := w.ledger.head.AvailableFormatUpgrade(); to != 0 && w.opt.Unfinalized {
		w.submitOperatorCommand(state.Raise{To: to})
	}
	if !w.hasBaseConfig() {
		w.applyConfig(w.baseConfig())
	}
	// A command may be lost with its leader, and new failures may occur, so try again later.
	if !w.isHealthy() || !w.hasBaseConfig() {
		w.after(5*time.Second, w.undoOperatorChanges)
	}
}

// isHealthy reports whether every group is running completely on its owner, every node is up, and the witness
// vote and the replicas, if any, are ready.
func (w *World) isHealthy() bool {
	st := w.ledger.head
	if len(st.Groups) == 0 || st.NeedsMigration() || !w.isWitnessVoteReady() || w.databaseProblem() != "" || w.opt.Unfinalized && !st.FormatEnabled(state.Format) {
		return false
	}
	if w.opt.Confirm && (st.Confirmation != nil || !w.hasBaseConfig()) {
		return false
	}
	for i := range st.Groups {
		if w.groupProblem(&st.Groups[i]) != "" {
			return false
		}
	}
	for _, m := range w.machines {
		n := st.Node(m.name)
		if m.proc == nil || n == nil || n.Up.Boot != m.boot || n.Left {
			return false
		}
	}
	return true
}

// groupProblem returns an empty string if all of a group's resources are running on its owner. Otherwise it
// describes the problem.
func (w *World) groupProblem(g *state.Group) string {
	m := w.machine(g.Owner.Node)
	switch {
	case g.Epoch == 0:
		return "nobody owns it"
	case m == nil || !m.isOn() || m.boot != g.Owner.Boot:
		return "its owner is gone"
	case g.Phase != state.PhaseStarted:
		return "it is " + string(g.Phase)
	}
	for _, r := range g.Held {
		if m.running[r.ID] == nil || m.isBlocked(r.ID) {
			return string(r.ID) + " does not run"
		}
	}
	return ""
}

// checkRecovered checks that every group is running and every node is back after the faults have ended.
func (w *World) checkRecovered() {
	w.checkNoBlockRemains()
	w.checkNoServiceIsSilenced()
	st := w.ledger.head
	if st.NeedsMigration() {
		w.violationf("NOT ALIVE: the log was not migrated")
	}
	if !w.isWitnessVoteReady() {
		w.violationf("NOT ALIVE: the witness vote is not available")
	}
	if p := st.Confirmation; p != nil {
		w.violationf("NOT ALIVE: revision %d is neither confirmed nor rolled back", p.Revision)
	}
	if why := w.databaseProblem(); why != "" {
		w.violationf("NOT ALIVE: the database: %s (%s)", why, w.describePlan(dataGroup))
	}
	if len(st.Groups) != min(w.opt.Groups, 4)+w.opt.Many {
		w.violationf("NOT ALIVE: the log knows %d groups", len(st.Groups))
	}
	for i := range st.Groups {
		if why := w.groupProblem(&st.Groups[i]); why != "" {
			w.violationf("NOT ALIVE: group %s: %s (%s)", st.Groups[i].Name, why, w.describePlan(st.Groups[i].Name))
		}
	}
	for _, m := range w.machines {
		if n := st.Node(m.name); m.proc == nil || n == nil || n.Up.Boot != m.boot || n.Left {
			w.violationf("NOT ALIVE: %s is not back (on %t, daemon %t)", m.name, m.isOn(), m.proc != nil)
		}
	}
}

// describePlan returns the leader's view of a group's state and the reason for it, for use in violation
// messages.
func (w *World) describePlan(g ids.Group) string {
	p := w.leader()
	if p == nil {
		return "no leader"
	}
	for _, v := range p.core.View().Plan.Groups {
		if v.Name == g {
			return v.State + ": " + v.Reason.String()
		}
	}
	return "the leader has no plan"
}
