package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"
)

// TestAvailability checks the availability rule in random worlds that combine every kind of proof with every operator mode, with
// reloads, renames and rollbacks, and with starts and stops that fail or hang.
func TestAvailability(t *testing.T) {
	checkAvailability(t, func(seed uint64) Options { return lastingOptions(seed, 1) },
		100303, // A drained leader handed over to a node that was cut off from the owner.
		100490, // A follower whose disk hung went on relying on a leader that was gone.
		102249, // A kept group was forgotten when its start failed after a reload.
		103017, // A deposed leader whose disk hung did not page.
		104784, // An owner whose disk hung did not learn that its group was managed again.
		202333, // A primary that could not be stopped was the only node that reached both others.
		203147, // The page of a leader whose disk hangs left out a database that waited for its standby.
		207196, // The disk of an owner hung before its new process had applied its own announcement.
		203312) // A group was granted in a loop to the node on which its replacement had failed, because the other node was drained.
}

// TestConstrainedAvailability adds colocation, ordering, anti-colocation and a group limit to the worlds of TestAvailability.
func TestConstrainedAvailability(t *testing.T) {
	checkAvailability(t, constrainedOptions,
		123456874, // A renamed group kept a node's last slot while it waited for a former owner that could not be fenced.
		300100,    // The last report of a lost owner was that an unmanaged group was cut off.
		72560293)  // The stop after a hung start fails, on a node that runs an unmanaged database.
}

func checkAvailability(t *testing.T, options func(seed uint64) Options, recorded ...uint64) {
	var mu sync.Mutex
	var longest, total time.Duration
	var longestSeed uint64
	worlds, pages, downtime := 0, 0, map[excuse]time.Duration{}
	window{normal: 5, slow: 150, recorded: recorded}.run(t, func(seed uint64) bool {
		var w *lastingWorld
		t.Run(fmt.Sprint(seed), func(t *testing.T) { w = runLastingWorld(t, seed, options(seed)) })
		if w == nil {
			return true
		}
		mu.Lock()
		defer mu.Unlock()
		if w.longest > longest {
			longest, longestSeed = w.longest, seed
		}
		for why, d := range w.downtime {
			downtime[why], total = downtime[why]+d, total+d
		}
		if worlds++; w.hasJudgedPage {
			pages++
		}
		return w.reportViolations(t, seed)
	})
	t.Logf("%d worlds, of which %d had an outage that lasted until its page was due", worlds, pages)
	t.Logf("the longest outage without an excuse took %v (seed %d)", longest, longestSeed)
	for _, why := range slices.Sorted(maps.Keys(downtime)) {
		t.Logf("%5.1f%% of the downtime, %.0f s: %s", 100*downtime[why].Seconds()/total.Seconds(), downtime[why].Seconds(), why)
	}
}

// availabilityMutants each cause an outage that the availability rule must find without a scripted scenario, apart from those that are too
// rare in random worlds. The last one removes the rule that makes 'on_quorum_loss: keep' safe.
var availabilityMutants = []mutant{
	{"availability: a group is granted to a node that cannot stop it", []sourceEdit{
		{"plan/former_owners.go", "if former == nil {", "if true {"},
		{"core/owner_former.go", `if blocker.stopFailure == "" {`, "if true {"}}, caughtByAvailability},
	{"availability: a node with an unfinished stop gets no lease", []sourceEdit{
		{"core/owner.go", `return !o.mayBeRunningAsOwner() || o.leader != "" && current != o.streakLeader`, "return !o.mayBeRunning()"}}, caughtByCore},
	{"availability: a reload lets the addresses of an unmanaged group expire", []sourceEdit{
		{"core/owner_expiry.go", "if !l.leftover || g.Phase", "if true || g.Phase"}}, caughtByAvailability},
	{"availability: the report of a former primary blocks a renamed group", []sourceEdit{
		{"state/cmd_config_set.go", "if !c.has(ruleEpochFollowsReplica) ||", "if true ||"},
		{"state/replicas_primary.go", "if s.IsFormerPrimary(x.Resource, c.Node, c.Boot) {", "if false {"}}, caughtByAvailability},
	{"availability: a node that cannot stop a renamed group is not fenced", []sourceEdit{
		{"plan/stop_failure.go", "if conf != nil && conf.Resource(r.ID) != nil {", "if true {"}}, caughtByPlan},
	{"availability with constraints: a group waits for a node that its occupant cannot leave", []sourceEdit{
		{"plan/constraints.go", "o.isPinned() && o.group", "false && o.group"}}, caughtByPlan},
	{"availability with constraints: dependents stop for a release that cannot happen", []sourceEdit{
		{"plan/dependents.go", `if c.pinnedBy != "" && !c.urgent {`, "if false {"}}, caughtByPlan},
	{"sick nodes: an owner whose addresses have expired keeps its group", []sourceEdit{
		{"core/owner_activity.go", "if age > minReportedSilence &&", "if false && age > 0 &&"}}, caughtByAvailability},
	{"sick nodes: only a start and a stop have a deadline", []sourceEdit{
		{"plan/orders.go", "{ return g.RestartAt }", "{ return 0 }"},
		{"plan/orders.go", "why := unattendedFailure(s, f, g); !why.IsZero()", "why := unattendedFailure(s, f, g); false"}}, "TestUnattendedFailureMovesTheGroup"},
	{"sick nodes: an owner whose disk hangs is not told to stop", []sourceEdit{
		{"core/notices.go", "if n.Session != c.opt.Session ||", "if true ||"}}, "TestUnreachedOwnerIsTold"},
	{"sick nodes: a process that has not applied its announcement cannot release a group", []sourceEdit{
		{"core/notices.go", "isUnreported := o.inc.Gen == 0 &&", "isUnreported := false &&"}}, caughtByAvailability},
	{"sick nodes: a follower that holds up every commit counts as up to date", []sourceEdit{
		{"core/peers_progress.go", "p.uncommitted != 0 &&", "false &&"}}, "TestPairWithHungFollower"},
	{"sick nodes: a leader without heartbeats grants nothing", []sourceEdit{
		{"core/peers_polls.go", "udp.Up == 0 && udp.Total > 0", "false && udp.Total > 0"}}, caughtByAvailability},
	{"sick nodes: a replacement that fails is not tried on another node", []sourceEdit{
		{"plan/placement.go", "if !p.missingResource.IsZero() && p.failedReplacement(p.best.Node) == nil {", "if false {"}}, caughtByAvailability},
	{"sick nodes: a kept group is reset for a neighbor that cannot stop", []sourceEdit{
		{"core/owner_stop.go", "staysHere || slices.ContainsFunc(o.sortedGroups(), (*localGroup).mayBeKept)", "staysHere"}}, caughtByAvailability},
	{"sick nodes: a kept group is given back although quorum has just been lost", []sourceEdit{
		{"core/owner_keep.go", "return !ok || at < l.keep.failedAt", "return !ok && at < 0"}}, "TestKeptGroup.*"},
	{"sick nodes: a kept group answers 503 while an order waits for quorum", []sourceEdit{
		{"core/owner_serving.go", "o.st.IsUnmanaged(g) || l.keep.inEffect {", "o.st.IsUnmanaged(g) {"}}, "TestKeptGroup.*"},
	{"preferences: groups are not separated", []sourceEdit{
		{"plan/placement.go", "p.separationReason(); !why.IsZero()", "p.separationReason(); false"}}, "TestPreferences"},
	{"preferences: a group leaves before the other has started", []sourceEdit{
		{"plan/preferences.go", "!o.dormant && !isUp(o) {", "false {"}}, "TestPreferences"},
	{"preferences: a group is stopped again for a node on which it cannot start", []sourceEdit{
		{"plan/preferences.go", "failurePenalty(p.group, best) > 0,", ""},
		{"plan/placement.go", "d != 0 {\n\t\t\treturn d\n", "false {\n\t\t\treturn d\n"}}, "TestPreferences"},
	{"availability: a kept group stops without quorum", []sourceEdit{
		{"core/owner_keep.go", "if !l.mayBeKept() || o.hasLostOwnership(l) {", "if true {"}}, caughtByAvailability},
	{"availability: a kept group is not restarted without quorum", []sourceEdit{
		{"core/owner_keep.go", "case k.unmanaged:", "case true:"}}, caughtByAvailability},
	{"availability: a kept group fails over by expiry before its owner knows", []sourceEdit{
		{"state/keep.go", "		g.MayBeKept = true\n	}", "		g.MayBeKept = true\n	} else {\n		g.MayBeKept = false\n	}"}}, caughtByAvailability},
}
