//go:build integration

package node

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/terminal"
)

// commandsThatMoveGroups maps the commands that gracefully move services to the words with which their remedies
// announce that.
var commandsThatMoveGroups = map[string]string{
	"node standby":  "moves its groups away",
	"node drain":    "drain",
	"group move":    "to move both",
	"group restart": "interrupts its clients",
}

// commandsTestedElsewhere maps the commands that this test's cluster cannot run to the test that runs them, or
// to the reason.
var commandsTestedElsewhere = map[string]string{
	"reload":           "TestReload of integration/e2e",
	"shadow":           "TestShadow: another cluster manager runs the services",
	"shadow end":       "TestShadow",
	"support":          "TestSupport: it writes a file where it is typed",
	"witness overrule": "TestTwoMachinesAndTheirBMCs of integration/e2e",
	"web":              "it opens a port of this machine",

	"postgresql acknowledge-slots":  "it needs a database; TestSlotsThatDoNotMove of resources/postgresql sends its request",
	"postgresql status":             "TestPostgreSQL of integration/e2e",
	"postgresql restart":            "TestPostgreSQL of integration/e2e",
	"postgresql recover":            "TestPostgreSQLBackups of integration/e2e",
	"postgresql reinit":             "TestPostgreSQLBackups of integration/e2e",
	"postgresql accept-archive-gap": "TestPostgreSQLBackups of integration/e2e",
}

// reviewedRemedies lists every reason code that has a remedy, by the kind of remedy. Add a new code only after
// considering what happens if a user follows its remedy literally, and what the clients of running services
// would see.
var reviewedRemedies = map[string][]reason.Code{
	// TestRemediesAreHarmless runs these commands, and TestRemediesResolveProblems runs some of them in the
	// situations for which they are recommended.
	"commands of picket": {
		reason.AfterGone, reason.AlertGivenUp, reason.AlertsFail, reason.CAEnding, reason.CANotTaken, reason.ClaimKept, reason.DiskKept,
		reason.FailedHere, reason.FailedOften, reason.FenceDeviceFailed, reason.FenceNoDevice,
		reason.FenceUnproven, reason.FilesRewritten, reason.ForeignCluster, reason.GroupBanned, reason.GroupFailed, reason.GroupHalted,
		reason.CopyBehind, reason.CopyFirst, reason.DataUnknown, reason.RefusedLoss, reason.RefusedNoLoss, reason.SecondPrimary, reason.WaitsForNewer,
		reason.GroupStartFalse, reason.NeedsStartFalse, reason.RefusedStartFalse,
		reason.GroupStopped, reason.GroupUnmanaged, reason.LastResort, reason.LeaderDeaf, reason.LeaderNoHeartbeats, reason.LinksRefused, reason.LinkNoAddress,
		reason.MigrationWaits, reason.ConfigOutdated, reason.ConfigUnsafe, reason.RunningGroupRemoved, reason.ListenerFails, reason.TimingPending,
		reason.ConfigUnconfirmed, reason.ConfigRolledBack, reason.ConfigRollbackBlocked, reason.RefusedUnconfirmed, reason.RefusedRolledBack,
		reason.NodeDrained, reason.DrainHeld, reason.DrainHeldLong, reason.DrainSuspended, reason.DrainUnsafe, reason.DrainReturning, reason.DrainEnded,
		reason.UnsafeWitness, reason.UnsafeFencing, reason.UnsafeUnconfirmed, reason.UnsafeGroup, reason.UnsafeReplica, reason.UnsafeMoving, reason.UnsafeUnknown,
		reason.NoConfig, reason.NodeFencing, reason.NodeMaintenance, reason.NodeNotAdmitted,
		reason.NodeQuarantined, reason.NodeRemoved, reason.NodeReplaced, reason.NodeShutOut, reason.NodeStandby,
		reason.NodeStandbyFor, reason.PageLoginRefused, reason.ReachUnknown, reason.RebootUnproven, reason.RefusedAlive,
		reason.BesideStopped, reason.RefusedExists, reason.RefusedIdleGroup, reason.RefusedMaintenance, reason.RefusedNoWatchdog, reason.RefusedRestored,
		reason.RefusedShadow, reason.RefusedUnmanaged, reason.ResourceHurried, reason.ResourceKept,
		reason.ResourceTrouble, reason.RestartedHere, reason.ShadowDiffers, reason.ShadowFence, reason.ShadowIdle,
		reason.StartFailedHere, reason.StopBlocked, reason.StoreSetBack, reason.TooFewVoters,
		reason.WaitsForAfter, reason.WaitsForAfterStop, reason.StatusUnconfirmed, reason.WaitsForHandsOff,
		reason.WaitsForWatchdog, reason.WaitsForWith, reason.WatchdogAny, reason.WatchdogContradicted,
		reason.WatchdogDrill, reason.WatchdogDrillFailed, reason.WatchdogDrillVoid, reason.WatchdogDrilled,
		reason.WatchdogFailed, reason.WatchdogMissing, reason.WatchdogUnarmed, reason.WatchdogUndrilled,
		reason.WatchdogUnverified, reason.WithElsewhere, reason.WithNowhere, reason.WithStranded,
		reason.ReadSourceStopped, reason.ProbeFailed, reason.ServiceUncovered,
		reason.TooFewStandbys, reason.DatabaseSlotLost, reason.DatabaseSlotStale,
		reason.DatabaseLinksClosed, reason.DatabaseListensEverywhere, reason.DatabaseNotListening,
		reason.DatabaseNodesDiffer, reason.DatabaseRestartPending, reason.DatabaseArchiveGap, reason.DatabaseRestored, reason.NoStandbyProof,
		reason.ClientCheckFailedHere, reason.ClientCheckExhausted, reason.ClientCheckBlocked, reason.ClientLinkMTU,
		reason.GroupSilenced, reason.LeaderSlow, reason.OrderOverdue,
		reason.WitnessFails, reason.OtherWentOn, reason.VoteUnbelieved, reason.PrimaryElsewhere,
	},
	// Each of these commands is in reviewedShellCommands.
	"commands of the machine": {
		reason.ClockSkew, reason.ClockWrong, reason.CopyEnded, reason.DiskFull, reason.DiskHangs,
		reason.DiskReadOnly, reason.LeaveMajority, reason.LinkDown, reason.LinkDuplicate, reason.LinkMTU,
		reason.LinkNoNIC, reason.LinkNoRoute, reason.LinkNoPeerRoute, reason.LogStands, reason.LostDaemon, reason.MajorityLeaves, reason.NetworkHangs,
		reason.NicGone, reason.NoRoom, reason.NodeLeft, reason.NodeNotUp, reason.NodeSlept, reason.SecondCopy,
		reason.VoterDown, reason.WatchdogNotFed, reason.WatchdogSystemd, reason.WokeLate, reason.StateDiverged, reason.NodeRejoining,
	},
	// These remedies ask the reader to inspect or repair something, and stop no running service.
	"codes of log lines": {
		reason.AccessDenied, reason.ActionStillRunning, reason.AgentWarning, reason.ConnectionFailed,
		reason.ConnectionRejected, reason.DaemonCloseFailed, reason.DaemonFatal, reason.DatabaseRestarted,
		reason.DescriptorsInherited, reason.DiskNotClaimed, reason.EventLoopStalled, reason.EventReaderSlow,
		reason.FenceAttemptFailed, reason.FenceLogoutFailed, reason.FilesystemErrors, reason.FilesystemFull,
		reason.ForeignResourceKept, reason.HeartbeatDropped, reason.HeartbeatNotSent, reason.InternalError,
		reason.JoinRefused, reason.KillFailed, reason.LauncherUnavailable, reason.LeaderCommitStalled, reason.LibraryMessage,
		reason.LinkUnusable, reason.LogLinesDropped, reason.MachineUUIDUnknown, reason.MetricsExposed,
		reason.MountPointNotEmpty, reason.NameLookupFailed, reason.NetworkWatchFailed, reason.NodeBeingReplaced,
		reason.ProcessTrackingFailed, reason.RaftChangeFailed, reason.RaftReserveFailed, reason.RealtimeUnavailable,
		reason.PrimarySilenced, reason.ReloadFailed, reason.ReplicaActionFailed, reason.ReservationIncomplete, reason.ResetFailed,
		reason.ResourceAlreadyActive, reason.ResourceCheckIncomplete, reason.ResourceDegraded, reason.RollbackCheckIncomplete,
		reason.ScriptStatusUnreliable, reason.SettingsNotApplied, reason.SocketPermissions, reason.StandbyNotRestored,
		reason.StartInForeground, reason.StateFileNotSaved, reason.StateFileUnreadable, reason.StatusScriptFailed,
		reason.StopForced, reason.StopInferred, reason.SystemdRequestFailed, reason.TokenNotRevoked, reason.UnitAutostarts,
		reason.UnitNotStartable, reason.UnmountBlocked, reason.VIPReconfigured, reason.VIPUpdateFailed,
		reason.WatchdogNotDisarmed, reason.WebCertNotRenewed, reason.WitnessFileFailed, reason.WitnessFileRestored,
	},
	"words, which stop nothing that serves": {
		reason.CheckOutdated, reason.CleanupBlocksRejoin, reason.WaitsForFence, reason.ReportingFailed, reason.ReplacementFailed,
		reason.AddedFailed, reason.CannotStartThere, reason.CarrierWaits, reason.CatchingUp,
		reason.CopyAils, reason.CopyFailed, reason.RefusedEverywhere, reason.CertNotRenewed, reason.DaemonFails, reason.FailedFence, reason.FailedIgnored,
		reason.FenceContradicted, reason.FenceIdentity, reason.FenceNoExecutor, reason.FilesGone,
		reason.KeyRotating, reason.LastKnown, reason.Leaderless, reason.LinkConflict,
		reason.LinkDead, reason.LinkDeaf, reason.LinkFlaps, reason.LinkMute,
		reason.LinkNoCarrier, reason.LinkSameMAC, reason.LinkTCPBlocked, reason.LinkUDPBlocked,
		reason.LogUnreached, reason.OwnerUnreached, reason.LoopLate, reason.NodesApart, reason.LostSilent, reason.MemorySetBack, reason.MonitorUnsure,
		reason.NICDeaf, reason.NicUnheard, reason.NoCarrier, reason.NoQuorum, reason.NodeConfirmed,
		reason.NodeFenced, reason.NodeFull, reason.NodeLeftOff, reason.NodeLost, reason.NodeStaysOff,
		reason.PingLost, reason.PingRefused, reason.PlaceTaken, reason.PowerSupplyOff, reason.ReachesLess,
		reason.ReadOnPrimary, reason.ReadUnfit, reason.NobodyAlerted, reason.ResourceUnsafe,
		reason.DatabaseSlotAbandoned, reason.DatabaseSlotAtRisk, reason.DatabaseSlotInvalid, reason.DatabaseSlotLags,
		reason.RefusedSwitchoverLoss, reason.SwitchoverWaits, reason.DatabaseSettingRaised, reason.DatabaseCancelUnguarded, reason.DatabaseStatementTimeout,
		reason.DatabaseSlotNotSynced, reason.DatabaseSubscriptionAsync, reason.DatabaseArchiveFailing, reason.WaitsForDetach,
		reason.DatabaseFileOverwritten, reason.DatabaseCommitsBlocked, reason.PoolHasMinimum,
		reason.DatabaseConfigInvalid, reason.DatabaseSettingOverridden, reason.DatabaseSettingRemoved, reason.DatabaseSettingsRejected,
		reason.DatabaseConnectionsFull, reason.DatabaseDiskFull, reason.PoolNotPaused, reason.PoolResumed, reason.PoolUnreachable,
		reason.DatabaseAsyncStalled, reason.DatabaseReadOnly, reason.FilterInaccessible,
		reason.ClientCheckFailed, reason.ClientCheckUnconfirmed, reason.ClientCheckUnavailable,
		reason.RefusedInvariant, reason.RefusedIrreversible, reason.RefusedNotFinal, reason.RefusedOlder,
		reason.ResourceAdvancing, reason.ResourceInTheWay, reason.RestartLasts, reason.ResourceKilled,
		reason.ShadowNowhere, reason.ShadowReset, reason.ShadowTwice, reason.StopFailed, reason.StopLasts,
		reason.StopTooLong, reason.WaitsForLapse, reason.WatchdogCloses, reason.WatchdogSoft,
		reason.WatchdogVirtual, reason.VoteSpent, reason.VoteWaits, reason.GoesOnAlone, reason.AloneByWord,
		reason.NodeOverruled, reason.PrimaryByHand, reason.UnsafeQuorum,
		reason.EntrySkipped, reason.FormerOwnerStopping, reason.FormerOwnerStuck, reason.KeptWithoutQuorum,
	},
}

// warningsWithoutRemedy maps the warnings that have no remedy to the reason why none is needed.
var warningsWithoutRemedy = map[reason.Code]string{
	reason.NodeReset:         "it describes a past restart, and names the code of its cause",
	reason.DaemonEnded:       "it describes a past restart, and names the code of its cause",
	reason.WatchdogExpired:   "the cause of a past reset; what kept the node from renewing has its own condition",
	reason.ResourcePutBack:   "its text names the remedy, which depends on who removes the address",
	reason.CopyAnew:          "it announces what is under way",
	reason.LossAccepted:      "an operator has decided it",
	reason.PowerGivenBack:    "it is done with that",
	reason.PowerOffRisked:    "it ends automatically when the command expires",
	reason.LateAttempt:       "a part of another reason, which goes on by itself",
	reason.NoCandidate:       "the reasons of the nodes have the advice",
	reason.MonitorFailed:     "the reason of a restart or a move, which follow",
	reason.AddressesExpired:  "told when it is over; what kept the node from renewing has its own condition",
	reason.LeaseLost:         "the reason of a stop; what kept the node from renewing has its own condition",
	reason.LostLease:         "the reason of a fence, which follows",
	reason.WaitsForAgreement: "it lasts for a second",
	reason.FenceTrusted:      "it was decided in the cluster file",
	reason.LinkLate:          "it is well again, or dead, within a second",
	reason.NoLeader:          "it lasts for a second; what lasts longer is LEADERLESS",

	reason.DatabaseArchiveGapAccepted: "an operator has decided it",
}

// renderRemedy returns the remedy of a catalogue entry, filled in with the given node and group.
func renderRemedy(e reason.Entry, node, group string) string {
	r := reason.Reason{Code: e.Code}
	for _, field := range strings.Split(e.Action, "{")[1:] {
		key, _, _ := strings.Cut(field, "}")
		value := map[string]string{"node": node, "owner": node, "to": node, "group": group, "loss": "1"}[key]
		if value == "" {
			value = placeholder
		}
		r.Args = append(r.Args, reason.Arg{Key: key, Value: value})
	}
	return r.Advice()
}

// runInTerminal runs a picket command in a terminal on the machine and enters answers, one per line, at its
// prompts.
func (m *testMachine) runInTerminal(answers string, args ...string) (exit int, output string) {
	m.t.Helper()
	keys, screen := terminal.Open(m.t)
	if _, err := io.WriteString(keys, answers+"\n\x04"); err != nil {
		m.t.Fatal(err)
	}
	var out bytes.Buffer
	args = append([]string{"--socket", m.paths.Socket, "--config", m.paths.ConfigPath, "--state-dir", m.paths.StateDir}, args...)
	exit = cli.Run(timeoutContext(m.t, waitTimeout), args, screen, &out, &out, cli.Hooks{})
	return exit, out.String()
}

// placement is the owner and epoch of a group.
type placement struct {
	owner ids.Node
	epoch ids.Epoch
}

func (tc *testCluster) placements(groups ...string) map[string]placement {
	tc.t.Helper()
	out := map[string]placement{}
	for _, g := range groups {
		tc.waitForGroup(g)
		s := tc.waitForLeader().runningNode().replica.State()
		x := s.Group(ids.Group(g))
		out[g] = placement{x.Owner.Node, x.Epoch}
	}
	return out
}

// TestRemediesAreHarmless runs the commands that the reason catalogue, picket doctor and the status troubles
// recommend on a healthy cluster, as a user would who pastes the line and presses Enter. It checks that no
// service leaves its node unless the remedy announces that, that no virtual IP disappears even briefly, and
// that no command is misspelled or lacks an argument.
func TestRemediesAreHarmless(t *testing.T) {
	t.Parallel()
	groups := []string{"web", "db", "mail"}
	tc := newTestCluster(t, 3)
	tc.form("prod")
	file := tc.clusterFile("prod", groups...)
	tc.apply(file)
	tc.apply(file + "# the same\n")
	owner := tc.waitForGroup("web")
	revisions := tc.waitForLeader().runningNode().replica.State().History
	path := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(path, []byte(file+"# the same\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	argValues := map[string]string{"NODE": owner.name, "GROUP": "web", "GROUP|NODE": "web", "FILE": path, "ADDRESS": "bmc",
		"REV": fmt.Sprint(revisions[len(revisions)-2].Revision)}

	var texts []string
	for _, e := range reason.All() {
		listings := 0
		for _, codes := range reviewedRemedies {
			if slices.Contains(codes, e.Code) {
				listings++
			}
		}
		if want := map[bool]int{true: 1}[e.Action != ""]; listings != want {
			t.Errorf("%s appears %d times in reviewedRemedies, want %d; see that variable for what to review", e.Code, listings, want)
		}
		switch {
		case e.Action != "":
			texts = append(texts, renderRemedy(e, owner.name, "web"))
		case e.Severity > reason.Info && warningsWithoutRemedy[e.Code] == "":
			t.Errorf("%s is a warning but has no remedy, and is not listed in warningsWithoutRemedy", e.Code)
		}
	}
	for _, pattern := range []string{"../../../cmd/picket/doctor/judge*.go", "../../../consensus/plan/trouble*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") })
		if len(files) == 0 {
			t.Fatalf("no source file other than a test matches %s", pattern)
		}
		texts = append(texts, stringsInSource(t, files...)...)
	}

	done := map[string]bool{}
	for _, text := range texts {
		if cmd := firstUnreviewedCommand(text); cmd != "" {
			t.Errorf("%q suggests a command whose effect on running services has not been reviewed: %s", text, cmd)
		}
		list, err := findPicketCommands(text, argValues)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		}
		for _, args := range list {
			if line := strings.Join(args, " "); !done[line] {
				done[line] = true
				tc.checkCommandIsHarmless(args, groups)
			}
		}
	}
	if len(done) < 20 {
		t.Errorf("the scan found only %d commands, want at least 20", len(done))
	}
	tc.checkNobodyFenced()
}

// checkCommandIsHarmless runs a command as if it had been pasted and checks that it does not disturb the
// groups. If the command is meant to move groups, it waits for the move and brings all nodes online again.
func (tc *testCluster) checkCommandIsHarmless(args, groups []string) {
	line := strings.Join(args, " ")
	isListedIn := func(m map[string]string) bool {
		for k := range m {
			if line == k || strings.HasPrefix(line, k+" ") {
				return true
			}
		}
		return false
	}
	if isListedIn(commandsTestedElsewhere) {
		return
	}
	before, stopWatching := tc.placements(groups...), tc.watchForLostVIPs()
	exit, output := tc.follower().runInTerminal("", args...)
	if exit == control.ExitUsage {
		tc.t.Errorf("picket %s: exit %d, %s", line, exit, output)
	}
	if after := tc.placements(groups...); !isListedIn(commandsThatMoveGroups) {
		for _, g := range groups {
			if before[g] != after[g] {
				tc.t.Errorf("picket %s: the placement of %s changed from %v to %v: %s", line, g, before[g], after[g], output)
			}
		}
		if lost := stopWatching(); len(lost) > 0 {
			tc.t.Errorf("picket %s: clients lost %v: %s", line, lost, output)
		}
		return
	}
	stopWatching()
	eventually(tc.t, waitTimeout, "what was to move has moved", func() bool {
		s := tc.waitForLeader().runningNode().replica.State()
		return !slices.ContainsFunc(s.Groups, func(g state.Group) bool {
			return g.Phase != state.PhaseStarted || s.Node(g.Owner.Node).Standby || g.MoveTo != "" && g.MoveTo != g.Owner.Node
		})
	})
	for _, m := range tc.machines {
		tc.waitForLeader().mustOperate(control.Operation{Kind: "node-online", Node: m.name})
	}
}

// watchForLostVIPs starts watching the cluster's virtual IPs. The returned function stops watching and returns
// the addresses that disappeared. An address that is being reconfigured stays on its interface as a /32 and
// does not count as lost.
func (tc *testCluster) watchForLostVIPs() func() []string {
	tc.t.Helper()
	updates, done := make(chan netlink.AddrUpdate, 256), make(chan struct{})
	if err := netlink.AddrSubscribe(updates, done); err != nil {
		tc.t.Fatal(err)
	}
	present := tc.configuredVIPs()
	return func() (lost []string) {
		close(done)
		for u := range updates {
			ip, prefix := u.LinkAddress.IP.To4(), u.LinkAddress.String()
			if ip == nil || ip[0] != 10 || int(ip[1]) != tc.subnet {
				continue
			}
			present = slices.DeleteFunc(present, func(p string) bool { return p == prefix })
			if u.NewAddr {
				present = append(present, prefix)
			} else if !slices.ContainsFunc(present, func(p string) bool { return strings.HasPrefix(p, ip.String()+"/") }) {
				lost = append(lost, ip.String())
			}
		}
		return lost
	}
}

// remedyCase is a problem whose remedy TestRemediesResolveProblems follows.
type remedyCase struct {
	code             reason.Code
	cause            func()
	repair           func() // does what the remedy requires besides its command; may be nil
	exitBeforeRepair int    // exit code of the command before repair is called
	answers          string // input for the command's prompts
}

// TestRemediesResolveProblems causes problems and follows the remedies in the status literally. It checks that
// each remedy resolves its problem without affecting an unrelated service.
func TestRemediesResolveProblems(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	file := tc.clusterFile("prod", "web", "db")
	tc.apply(file)
	owner := tc.waitForGroup("web")
	other := tc.machines[0]
	if other == owner {
		other = tc.machines[1]
	}
	op := func(kind, node, group string) func() {
		return func() {
			tc.waitForLeader().mustOperate(control.Operation{Kind: kind, Node: node, Group: group, To: node})
		}
	}
	op("group-move", other.name, "db")()
	tc.waitForGroup("db", other)
	bmc := func(change func(*bmcsim.Faults)) func() {
		return func() {
			f := other.bmc.Faults()
			change(&f)
			other.bmc.SetFaults(f)
		}
	}
	const nic = "svc-late"
	app := fmt.Sprintf("  app:\n    nodes: [%s, %s]\n    resources: [{ip: %s, interface: %s}]\n", owner.name, other.name, tc.vip(7), nic)
	for _, c := range []remedyCase{
		{code: reason.NodeStandby, cause: op("node-standby", other.name, "")},
		{code: reason.NodeMaintenance, cause: op("node-maintenance", other.name, "")},
		{code: reason.GroupUnmanaged, cause: op("group-unmanage", "", "web")},
		{code: reason.GroupStopped, cause: op("group-stop", "", "db")},
		{code: reason.StartFailedHere, cause: func() {
			tc.waitForLeader().mustOperate(control.Operation{Kind: "apply", File: "test.yaml", Text: file + app, Force: true})
		}, repair: func() {
			veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: nic, Flags: net.FlagUp}, PeerName: nic + "p"}
			if err := netlink.LinkAdd(veth); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = netlink.LinkDel(veth) })
			if peer, err := netlink.LinkByName(nic + "p"); err != nil || netlink.LinkSetUp(peer) != nil {
				t.Fatal(err)
			}
		}},
		{code: reason.FenceDeviceFailed, cause: bmc(func(f *bmcsim.Faults) { f.RejectLogin = true }), exitBeforeRepair: control.ExitRefused,
			repair: bmc(func(f *bmcsim.Faults) { f.RejectLogin = false })},
		{code: reason.FenceUnproven, answers: other.name + "\nits cord is in my hand\n", cause: func() {
			op("group-move", other.name, "db")()
			tc.waitForGroup("db", other)
			bmc(func(f *bmcsim.Faults) { f.Dead = true })()
			if err := (*chassis)(other).PowerOff(); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		tc.waitForGroup("db")
		before := tc.placements("web")
		c.cause()
		tc.checkRemedyResolves(c)
		if after := tc.placements("web"); after["web"] != before["web"] {
			t.Errorf("%s: the placement of web changed from %v to %v", c.code, before, after)
		}
	}
	tc.waitForGroup("db")
}

// checkRemedyResolves waits until the status reports the problem, follows the remedy, and waits until the
// problem is gone.
func (tc *testCluster) checkRemedyResolves(c remedyCase) {
	tc.t.Helper()
	var action string
	eventually(tc.t, waitTimeout, string(c.code)+" is told", func() bool { action = tc.remedyFor(c.code); return action != "" })
	argValues := map[string]string{"a": "web", "b": "db", "c": "app"}
	for _, m := range tc.machines {
		argValues[m.name] = m.name
	}
	list, err := findPicketCommands(action, argValues)
	if len(list) > 1 && list[0][0] == "why" { // A read-only step may precede the command that changes something.
		if exit, output := tc.waitForLeader().runInTerminal("", list[0]...); exit == control.ExitUsage || exit == control.ExitRefused {
			tc.t.Errorf("%s: picket %v: exit %d, %s", c.code, list[0], exit, output)
		}
		list = list[1:]
	}
	if err != nil || len(list) != 1 {
		tc.t.Fatalf("%s advises %q: %v, %v", c.code, action, list, err)
	}
	exit, output := tc.waitForLeader().runInTerminal(c.answers, list[0]...)
	// The command does not print the reason code, so the refusal is recognized by the beginning of its advice.
	retryAdvice, _, _ := strings.Cut(reason.Explain(reason.RefusedAlive).Action, "{")
	for end := time.Now().Add(waitTimeout); strings.Contains(output, retryAdvice) && time.Now().Before(end); {
		exit, output = tc.waitForLeader().runInTerminal(c.answers, list[0]...) // Retry, as the message instructs.
	}
	if exit != c.exitBeforeRepair {
		tc.t.Errorf("%s: picket %v: exit %d, %s", c.code, list[0], exit, output)
	}
	if c.repair != nil {
		c.repair()
		if exit, output := tc.waitForLeader().runInTerminal(c.answers, list[0]...); exit != control.ExitOK {
			tc.t.Errorf("after repairing %s, picket %v failed with exit code %d: %s", c.code, list[0], exit, output)
		}
	}
	eventually(tc.t, waitTimeout, string(c.code)+" is over", func() bool { return tc.remedyFor(c.code) == "" })
}

// remedyFor returns the remedy that the leader's status gives for a reason code, or "" if the status does not
// report that code.
func (tc *testCluster) remedyFor(code reason.Code) string {
	tc.t.Helper()
	var s control.Status
	eventually(tc.t, waitTimeout, "the leader says how all is", func() bool {
		var err error
		s, err = tc.waitForLeader().client.Status(timeoutContext(tc.t, waitTimeout))
		return err == nil
	})
	for _, x := range s.Troubles {
		if x.Code == string(code) {
			return x.Action
		}
	}
	for _, c := range s.Conditions {
		if c.Code == string(code) {
			return c.Action
		}
	}
	for _, g := range s.Groups {
		if g.Reason.Code == string(code) {
			return g.Reason.Action
		}
	}
	return ""
}
