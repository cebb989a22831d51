package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// skippedFormats lists the formats that today's core can imitate. Format 1 grants leases in another way.
var skippedFormats = []int{7, 8, 9}

// An oldCluster is a world that runs outdated programs. owner has the group, and the others have none.
type oldCluster struct {
	*World
	owner  *machine
	others []*machine
}

func (c oldCluster) skipReleaseOnAll(machines []*machine) {
	for _, m := range machines {
		m.killDaemon()
		m.installCurrentProgram()
	}
	for _, m := range machines {
		m.startDaemon()
	}
}

func (c oldCluster) isolate(m *machine) {
	for _, o := range c.machines {
		c.setBlocked(m.name, o.name, true)
		c.setBlocked(o.name, m.name, true)
	}
}

func (c oldCluster) awaitServiceOnOthers() {
	c.runUntil("the group runs elsewhere in the current format", func() bool {
		g := &c.ledger.head.Groups[0]
		return c.ledger.head.FormatEnabled(state.Format) && g.Owner.Node != c.owner.name && c.groupProblem(g) == ""
	})
}

var migrationCases = map[string]func(c oldCluster){
	"cold start": func(c oldCluster) {
		epoch := c.ledger.head.Groups[0].Epoch
		c.skipReleaseOnAll(c.machines)
		c.runUntil("the cluster is healthy", c.isHealthy)
		if c.stats.Fences > 0 || c.ledger.head.Groups[0].LastEpoch < epoch {
			c.violationf("the migration has cost a fence, or the group's history")
		}
	},
	"dead owner": func(c oldCluster) {
		c.owner.keptOff = true
		c.owner.powerOff("it is dead")
		c.skipReleaseOnAll(c.others)
		c.awaitServiceOnOthers()
	},
	"old owner behind a partition": func(c oldCluster) {
		c.isolate(c.owner)
		c.skipReleaseOnAll(c.others)
		c.awaitServiceOnOthers()
	},
	"old owner that is paused and returns": func(c oldCluster) {
		c.owner.freeze()
		c.skipReleaseOnAll(c.others)
		c.runUntil("the log is migrated", func() bool { return !c.ledger.head.NeedsMigration() })
		c.owner.thaw()
		c.awaitServiceOnOthers()
	},
	"old daemon that answers": func(c oldCluster) {
		c.owner.proc.raft.stepDown(c.owner.disk.term, "")
		c.skipReleaseOnAll(c.others)
		c.runUntil("a current program wins an election", func() bool { return c.others[0].proc.raft.campaign(true) })
		c.run(time.Minute)
		if g := &c.ledger.head.Groups[0]; !c.ledger.head.NeedsMigration() || c.groupProblem(g) != "" || c.stats.Fences > 0 {
			c.violationf("the old daemon does not keep the group running in the old format")
		}
	},
	"uncommitted tail": func(c oldCluster) {
		leader := c.leader()
		c.isolate(leader.m)
		leader.raft.propose(state.GroupMode{Group: "db", Stopped: true, Operator: "root"}, func(bool, bool) {})
		c.run(10 * time.Millisecond)
		rest := slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return m == leader.m })
		c.skipReleaseOnAll(c.machines)
		c.runUntil("the log is migrated", func() bool { return !c.ledger.head.NeedsMigration() })
		if c.ledger.head.Groups[0].Stopped || !slices.Contains(rest, c.leader().m) {
			c.violationf("an entry that was never committed has taken effect")
		}
	},
	"crash in the middle": func(c oldCluster) {
		crashed := false
		c.traps["migration proposed"] = func() {
			crashed = true
			c.leader().m.reset("it crashes")
		}
		c.skipReleaseOnAll(c.machines)
		c.runUntil("the cluster is healthy after the crash", func() bool { return crashed && c.isHealthy() })
	},
}

// TestMigration checks that a cluster which skips a release recovers, and never runs a group twice on the way.
func TestMigration(t *testing.T) {
	for name, play := range migrationCases {
		for i, format := range skippedFormats {
			t.Run(fmt.Sprintf("%s/format %d", name, format), func(t *testing.T) {
				seed := uint64(i + 1)
				c := oldCluster{World: newWorld(seed, Options{Groups: 1, Sound: true, SkippedFormat: format, Watchdog: format == 8})}
				c.start()
				c.runUntil("the old cluster runs its group", func() bool { return len(c.ledger.head.Groups) > 0 && c.groupProblem(&c.ledger.head.Groups[0]) == "" })
				c.run(5 * time.Second)
				c.owner = c.machine(c.ledger.head.Groups[0].Owner.Node)
				c.others = slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return m == c.owner })
				play(c)
				c.heal()
				c.runUntil("every node has the current program and is healthy", c.isHealthy)
				c.reportViolations(t, seed)
			})
		}
	}
}

// TestMigrationSeeds installs the current program on one node after another, among random faults and operator commands.
func TestMigrationSeeds(t *testing.T) {
	window{normal: 4, slow: 100}.run(t, func(seed uint64) bool {
		return checkResult(t, seed, Run(seed, Options{
			SkippedFormat: state.OldestWorkingFormat - 1,
			Class:         []Class{ClassAll, ClassNetwork, ClassProcess, ClassPower, ClassService}[seed%5],
			Groups:        1 + int(seed%2),
			Watchdog:      seed%3 == 0,
			Orders:        seed/2%2 == 0,
			Reconfigure:   seed/4%2 == 0,
			Disk:          seed%7 == 0,
			Hangs:         seed%7 == 1,
			Confirm:       seed%7 == 2,
			Duration:      time.Minute,
		}))
	})
}

var migrationMutants = []mutant{
	{"migration: an older daemon that answers is ignored", []sourceEdit{
		{"state/migrate.go", "hasQuorum && len(p.Older) == 0", "hasQuorum"}}, "TestMigration"},
	{"migration: a dead node blocks it", []sourceEdit{
		{"state/migrate.go", "2*len(p.votersAmong(p.Current)) > len(p.Voters)", "len(p.Current) == len(p.Voters)"}}, "TestMigration"},
	{"migration: the leader keeps an older daemon from leading", []sourceEdit{
		{"state/migrate.go", "{ return p.votersAmong(p.Older) }", "{ return nil }"}}, "TestMigration"},
	{"migration: it forgets the owners", []sourceEdit{
		{"state/migrate.go", "\tc.enableFormat(cmd.To)\n", "\tc.enableFormat(cmd.To)\n\tc.s.Groups = []Group{{Name: c.s.Groups[0].Name}}\n"}}, "TestMigration"},
}
