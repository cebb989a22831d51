package sim

import (
	"sync"
	"testing"
	"time"
)

// TestAvailability checks the availability rule in random worlds that combine every kind of proof with every operator mode, with
// reloads, renames and rollbacks, and with starts and stops that fail or hang.
func TestAvailability(t *testing.T) {
	checkAvailability(t, func(seed uint64) Options { return lastingOptions(seed, 1) })
}

// TestConstrainedAvailability adds colocation, ordering, anti-colocation and a group limit to the worlds of TestAvailability.
func TestConstrainedAvailability(t *testing.T) {
	checkAvailability(t, constrainedOptions,
		123456874, // A renamed group kept a node's last slot while it waited for a former owner that could not be fenced.
		72560293)  // The stop after a hung start fails, on a node that runs an unmanaged database.
}

func checkAvailability(t *testing.T, options func(seed uint64) Options, recorded ...uint64) {
	var mu sync.Mutex
	var longest time.Duration
	var longestSeed uint64
	window{normal: 5, slow: 150, recorded: recorded}.run(t, func(seed uint64) bool {
		r, down := runLastingWorld(seed, options(seed))
		mu.Lock()
		defer mu.Unlock()
		if down > longest {
			longest, longestSeed = down, seed
		}
		return checkResult(t, seed, r)
	})
	t.Logf("the longest outage without an excuse took %v (seed %d)", longest, longestSeed)
}

// availabilityMutants each cause an outage that the availability rule must find without a scripted scenario, apart from one that is too
// rare in random worlds. The last one removes the rule that makes 'on_quorum_loss: keep' safe.
var availabilityMutants = []mutant{
	{"availability: a group is granted to a node that cannot stop it", []sourceEdit{
		{"plan/former_owners.go", "if former == nil {", "if true {"},
		{"core/owner_former.go", `if blocker.stopFailure == "" {`, "if true {"}}, caughtByAvailability},
	{"availability: a node with an unfinished stop gets no lease", []sourceEdit{
		{"core/owner.go", `return !o.mayBeRunningAsOwner() || o.leader != "" && current != o.streakLeader`, "return !o.mayBeRunning()"}}, caughtByAvailability},
	{"availability: a reload lets the addresses of an unmanaged group expire", []sourceEdit{
		{"core/owner_expiry.go", "if !l.leftover || g.Phase", "if true || g.Phase"}}, caughtByAvailability},
	{"availability: the report of a former primary blocks a renamed group", []sourceEdit{
		{"state/cmd_config_set.go", "if !c.has(RuleEpochFollowsReplica) ||", "if true ||"},
		{"state/replicas_primary.go", "if s.IsFormerPrimary(x.Resource, c.Node, c.Boot) {", "if false {"}}, caughtByAvailability},
	{"availability: a node that cannot stop a renamed group is not fenced", []sourceEdit{
		{"plan/stop_failure.go", "if conf != nil && conf.Resource(r.ID) != nil {", "if true {"}}, caughtByAvailability},
	{"availability with constraints: a group waits for a node that its occupant cannot leave", []sourceEdit{
		{"plan/constraints.go", "o.isPinned() && o.group", "false && o.group"}}, caughtByPlan},
	{"availability with constraints: dependents stop for a release that cannot happen", []sourceEdit{
		{"plan/dependents.go", `if c.pinnedBy != "" && !c.urgent {`, "if false {"}}, "TestConstrainedAvailability"},
	{"firewalls: a leader without heartbeats keeps the leadership", []sourceEdit{
		{"core/leader_offer.go", "if !d.isReady() ||", "if true ||"}}, "TestFirewallAvailability"},
	{"firewalls: a starting node does not offer to lead", []sourceEdit{
		{"core/leader_offer.go", "d.stage >= lifeLeaving", "d.stage != lifeUp"}}, "TestFirewallAvailability"},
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
		{"core/owner_keep.go", "case !k.inEffect || k.unmanaged:", "case true || k.unmanaged:"}}, caughtByAvailability},
	{"availability: a kept group fails over by expiry before its owner knows", []sourceEdit{
		{"state/keep.go", "		g.MayBeKept = true\n	}", "		g.MayBeKept = true\n	} else {\n		g.MayBeKept = false\n	}"}}, caughtByAvailability},
}
