package sim

import (
	"slices"
	"testing"
)

// sourceEdit is one textual replacement in a source file, whose path is relative to consensus/. The old text
// must occur exactly once.
type sourceEdit struct{ file, old, new string }

// mutant describes a variant of the production code from which one rule has been removed. Its name states the
// resulting faulty behavior.
type mutant struct {
	name  string
	edits []sourceEdit
	suite testSuite
}

// testSuite selects the tests among which TestMutants searches for one that detects a mutant. A value that begins with "Test" is a
// pattern for the whole names of tests in this package.
type testSuite string

const (
	caughtByAnyWorld      testSuite = "TestScenarios|TestSeeds"
	caughtByPower         testSuite = "TestPower"
	caughtByPairs         testSuite = "TestRegressionPairs|TestPairs.*|TestTableOfFailures"
	caughtByReplicas      testSuite = "TestReplicas"
	caughtByTwoReplicas   testSuite = "TestReplicas/2-nodes"
	caughtByDetach        testSuite = "TestFencingByReplication.*"
	caughtByAvailability  testSuite = "TestAvailability"
	caughtByDeadline      testSuite = "TestDeadline.*"
	caughtByDivergence    testSuite = "TestDivergence.*"
	caughtByConfirmation  testSuite = "TestConfirmation.*"
	caughtByReservedDisks testSuite = "TestReservedDisk.*"
	caughtByUnreached     testSuite = "TestUnreached.*"
	caughtByDrain         testSuite = "TestDrain.*"
	caughtByStorageDrain  testSuite = "TestStorageDrain"
	caughtByIsolation     testSuite = "TestIsolatedPrimary.*"
	caughtByStalledNode   testSuite = "TestStalledNode.*"
	caughtByPool          testSuite = "TestPool.*"
	caughtByServing       testSuite = "TestServing.*"
	caughtByClientCheck   testSuite = "TestClientCheck(Faults|Recovery|Seeds)"
	caughtByStatus        testSuite = "TestStatus(Seeds)?"
	caughtByAlerts        testSuite = "TestAlerts|TestAlertSeeds"
)

// These suites are the tests of the package below consensus/ that the value names. They are for rules that do
// not visibly affect simulated runs.
const (
	caughtByCore  testSuite = "core"
	caughtByLease testSuite = "lease"
	caughtByPlan  testSuite = "plan"
	caughtByState testSuite = "state"
	caughtByVote  testSuite = "vote"
)

// safetyMutants each remove a rule about ownership, leases, fencing or failure detection. If two packages
// enforce the same rule, for example the planner and the state machine, the mutant removes it from both,
// because the aim is to test the simulator's own checks.
var safetyMutants = []mutant{
	{"a group that has an owner is granted again", []sourceEdit{
		{"state/cmd_grant.go", "	if g.Epoch != 0 {\n		return refuse(reason.RefusedOwned", "	if false {\n		return refuse(reason.RefusedOwned"},
		{"plan/placement.go", "if g.Epoch != 0 || g.Stopped ||", "if (g.Epoch != 0 && g.Phase != state.PhaseStarted) || g.Stopped ||"}}, caughtByAnyWorld},
	{"a grant is applied although the release before it was lost", []sourceEdit{
		{"state/cmd_grant.go", "	if g.Epoch != 0 {\n		return refuse(reason.RefusedOwned", "	if false {\n		return refuse(reason.RefusedOwned"}}, caughtByAnyWorld},
	{"a fence is confirmed together with its attempt, without the drain time", []sourceEdit{
		{"core/leader_followup.go", "x.SinceProof = 0", "x.SinceProof = 1 << 40"}}, caughtByCore},
	{"a power-off counts as proof without being read back", []sourceEdit{
		{"state/evidence.go", "case r.Op != fencing.OpOff || r.Outcome != fencing.OutcomeOff || r.OffReadings < 2:", "case r.Op != fencing.OpOff || (r.Sent == 0 && !r.AlreadyOff):"},
		{"core/leader_facts.go", "if a.Report.Outcome == fencing.OutcomeOff {", "if true {"}}, caughtByAnyWorld},
	{"a boot that is marked for fencing may announce itself and does not reset", []sourceEdit{
		{"state/cmd_node_up.go", "if slices.Contains(old.MarkedBoots, cmd.Boot) {", "if false {"},
		{"core/lifecycle.go", "if n.st.IsMarkedForFencing(n.opt.Self, n.opt.Boot) {", "if false {"}}, caughtByAnyWorld},
	{"a start does not require a lease", []sourceEdit{
		{"lease/owner.go", "return o.granted.k != 0 && o.granted.at >= since && applied >= o.grantIndex && now < o.granted.at+o.cfg.Lease-o.cfg.Budget", "return true"}}, caughtByAnyWorld},
	{"a start may use a lease that was requested before the grant", []sourceEdit{
		{"lease/owner.go", "o.granted.k != 0 && o.granted.at >= since &&", "o.granted.k != 0 &&"}}, caughtByAnyWorld},
	{"an owner does not stop its groups when its lease runs out", []sourceEdit{
		{"core/owner_stop.go", "o.trackKeeping(l, isOver) || !isOver {", "o.trackKeeping(l, isOver) || true {"}}, caughtByAnyWorld},
	{"the core does not ask to be woken when a wait ends", []sourceEdit{
		{"core/wake.go", "\ts.nextWake = min(s.nextWake, at)\n", ""}}, caughtByCore},
	{"the leader permits a power command without a quorum round", []sourceEdit{
		{"core/leader_power.go", "d.emit(Verify{Nonce: n})", "d.handleVerified(Verified{Nonce: n, OK: true})"}}, caughtByAnyWorld},
	{"a power attempt does not require a committed entry", []sourceEdit{
		{"core/executor.go", "for _, a := range f.Attempts {\n			k := attemptKey{f.ID, a.N}", "for _, a := range append([]state.Attempt{{N: f.Begun + 1, Executor: x.opt.Self, Device: \"ipmi-1\", Op: fencing.OpOff, Deadline: time.Minute}}, f.Attempts...) {\n			k := attemptKey{f.ID, a.N}"},
		{"core/leader_power.go", "\t\t}\n\t}\n\treturn false\n}\n", "\t\t}\n\t}\n\treturn true\n}\n"}}, caughtByAnyWorld},
	{"a node is declared lost without the agreement of a second node", []sourceEdit{
		{"plan/node_view.go", "case !fact.isSilenceConfirmed(t):", "case false:"}}, caughtByAnyWorld},
	{"a released group may start again under the same epoch", []sourceEdit{
		{"core/owner.go", "mustStop(g) && g.Owner == o.inc && l.state == localActive:",
			"mustStop(g) && g.Owner == o.inc && l.stopBeganAt == 0 && !l.state.hasReturnedGrant():"},
		{"core/owner_stop.go", "if l.state == localActive && !mustWait(l.name) {",
			"if l.stopBeganAt == 0 && !l.state.hasReturnedGrant() && !mustWait(l.name) {"},
		{"core/owner_stop.go", "\t\tl.state = localReleased\n\t\to.reserveRecordAction()\n\t\to.reports.enqueueSince(\"group/\"+string(l.name), l.stopBeganAt, state.Released{", "\t\tl.state = localActive\n\t\to.reserveRecordAction()\n\t\to.reports.enqueueSince(\"group/\"+string(l.name), l.stopBeganAt, state.Released{"}}, caughtByAnyWorld},
	{"a new boot inherits the groups of the previous boot without a fence", []sourceEdit{
		{"state/cmd_node_up.go", "if o.Boot == cmd.Boot {", "if true {"}}, caughtByAnyWorld},
	{"a revocation ends the ownership without waiting for the release", []sourceEdit{
		{"state/cmd_revoke.go", "g.Phase = PhaseRevoked\n	g.RevokeAt = c.index\n	g.RevokeFor = cmd.For\n	g.Why = clipReason(cmd.Why)\n	g.Since = c.at", "c.endOwnership(g, cmd.Why)"}}, caughtByAnyWorld},
	{"a power-off is permitted after its fence has closed", []sourceEdit{
		{"core/leader_power.go", "f.IsOpen() && !t.Former", "true || !t.Former"}}, caughtByAnyWorld},
	{"a power command is assumed to have no effect after its attempt has ended", []sourceEdit{
		{"state/power.go", "return a.Settled == 0 && a.Report.Sent > 0 && a.Report.Outcome != done", "return done == \"\""}}, caughtByAnyWorld},
	{"heartbeats of the fenced boot do not contradict an off reading", []sourceEdit{
		{"plan/fence.go", "return x.fact.Age >= quietTime(s) && !x.fact.Others", "return true"}}, caughtByAnyWorld},
	{"a witness node may own groups", []sourceEdit{
		{"state/cmd_grant.go", "case n.Role != Member:\n		return deny(\"a \" + string(n.Role) + \" does not run groups\")\n	case !slices.Contains(gc.Nodes, cmd.To.Node):", "case false:"},
		{"plan/placement.go", "order := slices.Clone(p.conf.Nodes)", "order := append([]ids.Node{\"node3\"}, p.conf.Nodes...)"},
		{"plan/placement.go", "case x.node.Role != state.Member:", "case false:"}}, caughtByAnyWorld},
	{"an interrupted adoption stops only the resources that it had reached", []sourceEdit{
		{"core/owner_stop.go", "\tif l.leftover {\n\t\tl.runner.MarkUnknown(o.now)", "\tif l.leftover && l.runner.Phase() == resources.PhaseStopped {\n\t\tl.runner.MarkUnknown(o.now)"},
		{"../resources/step.go", "if e.adopt { // It may", "if false { // It may"}}, caughtByCore},
	{"a leader does not count its own new boot as proof of a reboot", []sourceEdit{
		{"core/leader_facts.go", "if fe.Target.Node == d.opt.Self && d.inc.Gen != 0 {", "if false {"}}, caughtByAnyWorld},
	{"a stale lease is not reset when nothing is running", []sourceEdit{
		{"core/owner.go", "if o.lease.IsStreakStale(o.now) && o.mayBeginNewStreak(current) {", "if false {"}}, caughtByCore},
	{"a resource that is dropped from a group is not reserved until it has stopped", []sourceEdit{
		{"state/reserve.go", "[][]ResourceConfig{g.Held, g.Dropped}", "[][]ResourceConfig{g.Held}"},
		{"state/check_claims.go", "[][]ResourceConfig{g.Held, g.Dropped}", "[][]ResourceConfig{g.Held}"},
		{"state/check.go", "hold(&g.Dropped[i], true)", "_ = i"}}, caughtByAnyWorld},
	{"time during which a process did not run counts as the silence of its peers", []sourceEdit{
		{"core/core.go", "\tc.peers.discountProcessPause(by, shift)\n\tif by > 0 && missed > 0 {", "	if false {"}}, caughtByAnyWorld},
	{"a node shuts down although an open fence needs it for quorum", []sourceEdit{
		{"core/lifecycle_shutdown.go", "if n.elapsedOrWake(n.lingerSince, maxLinger) ||", "if true ||"}}, caughtByAnyWorld},
	{"a node that is marked for fencing counts toward quorum during a shutdown", []sourceEdit{
		{"core/cluster_shutdown.go", "case n.st.IsMarkedForFencing(s.Name, n.peers.view(s.Name).Beat.Boot):", "case false:"}}, caughtByAnyWorld},
	{"a node that has logged its departure exits although it is needed for quorum", []sourceEdit{
		{"core/lifecycle_shutdown.go", "(needed || n.mustLingerAsLeader())", "n.mustLingerAsLeader()"}}, caughtByCore},
	{"leadership is transferred without the minimum time in office", []sourceEdit{
		{"core/leader_handover.go", "!d.elapsedOrWake(max(d.readyAt, d.transferredAt), minLeadTime)", "false"}}, caughtByAnyWorld},
	{"the restart grace ends when the peer accepts connections, before its first heartbeat", []sourceEdit{
		{"core/peers.go", "\tcase r != nil:\n\t\tr.ended = true\n", "\tcase r != nil:\n\t\tdelete(p.refusals, e.Peer)\n"}}, caughtByAnyWorld},
	{"a release is reported before the stop is verified", []sourceEdit{
		{"core/owner_stop.go", "	case resources.PhaseStopped, resources.PhaseStartFailed:\n		l.state = localReleased", "	case resources.PhaseStopped, resources.PhaseStartFailed, resources.PhaseStopping:\n		l.state = localReleased"}}, caughtByAnyWorld},
	{"a group is granted to a node that is not storing the log", []sourceEdit{
		{"plan/choice.go", "return c.v.logReplicationExclusion(c.s, c.group, n)", "return reason.Reason{}"},
		{"plan/log_replication.go", "x.fact.Still < t.Lease:", "true:"}}, caughtByAnyWorld},
	{"a blocked group is reported without a reason", []sourceEdit{
		{
			"plan/status.go",
			"\treturn state.GroupHeld, reason.New(reason.NoCandidate, \"why\", describeExclusions(p.verdicts))",
			"	return state.GroupHeld, reason.Reason{}",
		}}, caughtByAnyWorld},
	{"a reason is reported with an unfilled placeholder", []sourceEdit{
		{"plan/status.go", "return state.GroupHeld, reason.New(reason.WaitsForFence, \"node\", owner)", "return state.GroupHeld, reason.New(reason.WaitsForFence)"}}, caughtByAnyWorld},
	{"a node that owns no group is fenced", []sourceEdit{
		{"state/cmd_fence_intent.go", "case cmd.Operator == \"\" && len(c.s.OwnedGroups(cmd.Target.Node, cmd.Target.Boot)) == 0:", "case false:"},
		{"plan/fence.go", "\tfor _, inc := range s.OwningBoots(x.node.Name) {", "	for _, inc := range []ids.Incarnation{x.node.Up} {\n		if inc.Gen == 0 {\n			continue\n		}"},
		{"plan/fence.go", "return isBootUnmanaged(s, inc) ||", "return false ||"}}, caughtByAnyWorld},
}

// TestMutantsFollowTheSource checks that every mutant still applies to the current source. Unlike TestMutants,
// it runs in the default tier.
func TestMutantsFollowTheSource(t *testing.T) {
	if _, err := writeOverlay(t.TempDir(), allMutants); err != nil {
		t.Fatal(err)
	}
}

// allMutants lists the mutants that TestMutants runs.
var allMutants = slices.Concat(safetyMutants, replicaMutants, primaryChoiceMutants, singleInstanceMutants, detachMutants, availabilityMutants, divergenceMutants, watchdogMutants, bmcMutants, powerMutants, misconfigurationMutants, diskMutants, expiryMutants, deadlineMutants,
	migrationMutants, stallMutants, timeWindowMutants, serviceMutants, pairMutants, drainMutants, servingMutants, storageDrainMutants, isolationMutants, poolMutants, statusMutants, alertMutants, clientCheckMutants, unreachedMutants)
