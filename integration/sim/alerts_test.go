package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// alertScenario causes a lasting outage of the only group, which must be paged within the time that the manual states.
type alertScenario struct {
	name   string
	within time.Duration
	play   func(j *alertJudge)
}

var alertScenarios = []alertScenario{
	{"the last node boots without quorum", 100 * time.Second, func(j *alertJudge) {
		j.w.machine("node1").powerOff("power cut")
		j.w.machine("node2").powerOff("power cut")
		j.w.machine("node3").reset("it reboots")
	}},
	{"a node in maintenance mode dies while a resolution is held back", 40 * time.Second, func(j *alertJudge) {
		j.failRepeatedly()
		j.killOwnerInMaintenance()
	}},
	{"a service crashes in maintenance mode while a resolution is held back", 40 * time.Second, func(j *alertJudge) {
		j.failRepeatedly()
		j.w.submitOperatorCommand(state.NodeMaintenance{Node: j.owner().name, Operator: "root"})
		j.w.run(time.Second)
		j.breakService()
	}},
	{"a service crashes in maintenance mode", 90 * time.Second, func(j *alertJudge) {
		j.w.submitOperatorCommand(state.NodeMaintenance{Node: j.owner().name, Operator: "root"})
		j.w.run(time.Second)
		j.breakService()
	}},
	{"a service crashes in maintenance mode after a reload", 90 * time.Second, func(j *alertJudge) {
		j.w.submitOperatorCommand(state.NodeMaintenance{Node: j.owner().name, Operator: "root"})
		j.w.run(time.Second)
		j.w.reload(j.owner(), nil)
		j.w.run(5 * time.Second)
		j.breakService()
	}},
	{"the same failure returns and lasts", 90 * time.Second, func(j *alertJudge) {
		j.failRepeatedly()
		j.breakService()
	}},
	{"only the last node reaches the receiver without a leader", 100 * time.Second, func(j *alertJudge) {
		j.cutOff["node1"], j.cutOff["node2"] = true, true
		for _, m := range j.w.machines {
			m.tcpBlocked = true
		}
	}},
	{"the leader does not reach the receiver", 60 * time.Second, func(j *alertJudge) {
		j.cutOff[j.w.leader().m.name] = true
		j.breakService()
	}},
	{"the leader cannot record alerts or reach the receiver", 130 * time.Second, func(j *alertJudge) {
		j.dropsProposals, j.cutOff[j.w.leader().m.name] = true, true
		j.breakService()
	}},
	{"leadership flaps", 100 * time.Second, func(j *alertJudge) {
		j.breakService()
		for i := range 40 {
			j.w.after(time.Duration(i)*3*time.Second, func() {
				if p := j.w.machines[i%3].proc; p.isResponsive() && p.raft.role != leaderRole {
					p.raft.campaign(true)
				}
			})
		}
	}},
	{"a requested stop hangs", 150 * time.Second, func(j *alertJudge) {
		j.owner().opFaults["stop ip:192.168.60.200"] = "hang" // The other address is stopped first.
		j.w.submitOperatorCommand(state.GroupRestart{Group: j.group(), Operator: "root"})
	}},
	{"an address is replaced by one that cannot start", 30 * time.Second, func(j *alertJudge) {
		c := j.w.ledger.head.Config
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Resources = slices.Clone(c.Groups[0].Resources)
		r := &c.Groups[0].Resources[0]
		address := *r.IP
		address.Prefix = netip.MustParsePrefix("192.168.60.250/24")
		r.ID, r.IP = "ip:192.168.60.250", &address
		for _, m := range j.w.machines {
			m.opFaults["start "+string(r.ID)] = "fail"
		}
		j.w.applyConfig(c)
	}},
	{"a firewall blocks the service on every node", time.Minute, func(j *alertJudge) {
		c := j.w.ledger.head.Config
		c.Groups, j.w.opt.ClientChecks = slices.Clone(c.Groups), true
		j.w.addClientChecks(&c)
		c.Groups[0].ClientCheck.Grace = time.Minute // the default
		j.w.applyConfig(c)
		j.w.run(5 * time.Second)
		j.w.setUnreachable(0, 1, 2)
	}},
}

func (j *alertJudge) group() ids.Group { return j.w.ledger.head.Config.Groups[0].Name }

func (j *alertJudge) owner() *machine { return j.w.servingMachine(&j.w.ledger.head.Config.Groups[0]) }

// breakService ends the service, and lets it start nowhere.
func (j *alertJudge) breakService() {
	for _, m := range j.w.machines {
		m.opFaults["start ip:192.168.60.201"] = "fail"
		delete(m.running, "ip:192.168.60.201")
	}
}

// failRepeatedly causes and repairs three outages. The resolution of the last one is then being held back.
func (j *alertJudge) failRepeatedly() {
	for range 3 {
		j.breakService()
		j.w.run(25 * time.Second)
		for _, m := range j.w.machines {
			clear(m.opFaults)
		}
		j.w.submitOperatorCommand(state.Cleanup{Group: j.group(), Operator: "root"})
		j.w.run(25 * time.Second)
	}
}

func (j *alertJudge) killOwnerInMaintenance() {
	m := j.owner()
	j.w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
	j.w.run(time.Second)
	m.powerOff("power cut")
}

// disturb does something that must not cost a page.
func (j *alertJudge) disturb() {
	w, m := j.w, j.w.randomMachine()
	if !m.proc.isResponsive() {
		return
	}
	switch w.rng.IntN(4) {
	case 0:
		w.reload(m, nil)
	case 1:
		m.reset("it reboots")
	case 2:
		c := w.ledger.head.Config
		c.Groups = slices.Clone(c.Groups)
		c.Groups[0].Name += "-new"
		w.applyConfig(c)
	default:
		if w.ledger.head.Group(j.group()).Owner.Node != m.name { // Maintenance of the owner has a longer limit.
			w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
		}
	}
}

// TestAlerts checks that every lasting outage is paged, in scripted scenarios and in their combinations with reloads,
// reboots, renames and maintenance mode.
func TestAlerts(t *testing.T) {
	for _, s := range alertScenarios {
		t.Run(s.name, func(t *testing.T) {
			if j := runAlertScenario(t, 1, s, 0); j.verified == 0 {
				t.Error("no outage lasted long enough to be judged")
			}
		})
	}
}

// TestAlertSeeds combines the scenarios of TestAlerts with random disturbances.
func TestAlertSeeds(t *testing.T) {
	window{normal: 1, slow: 25}.run(t, func(seed uint64) bool {
		s := alertScenarios[seed%uint64(len(alertScenarios))]
		s.within = 3 * time.Minute // A disturbance may turn one kind of outage into another.
		return t.Run(fmt.Sprint(seed), func(t *testing.T) { runAlertScenario(t, seed, s, 3) })
	})
}

// TestPlannedWorkIsNotPagedEarly checks the longer delay of the modes that have a duration.
func TestPlannedWorkIsNotPagedEarly(t *testing.T) {
	for _, isWholeNode := range []bool{false, true} {
		j := runAlertScenario(t, 1, alertScenario{within: 90 * time.Second, play: func(j *alertJudge) {
			j.pageWithin = 16 * time.Minute
			var cmd state.Command = state.GroupManage{Group: j.group(), Unmanaged: true, For: time.Hour, Operator: "root"}
			if isWholeNode {
				cmd = state.NodeMaintenance{Node: j.owner().name, For: time.Hour, Operator: "root"}
			}
			j.w.submitOperatorCommand(cmd)
			j.w.run(time.Second)
			j.breakService()
			j.w.run(time.Duration(byTier(0, 15)) * time.Minute)
		}}, 0)
		if len(j.pages) > 0 && j.pages[0].at < 15*time.Minute {
			t.Errorf("paged after %v", j.pages[0].at)
		}
	}
}

func runAlertScenario(t *testing.T, seed uint64, s alertScenario, disturbances int) (j *alertJudge) {
	w := newWorld(seed, Options{Profile: "default", Groups: 1, Stop: 10 * time.Minute})
	synctest.Test(t, func(*testing.T) {
		j = newAlertJudge(w, s.within)
		defer j.close()
		w.start()
		w.run(10 * time.Second)
		c := w.baseConfig()
		c.Alerts = pagerTargets
		w.applyConfig(c)
		w.run(time.Second)
		s.play(j)
		for range disturbances {
			w.run(w.randomDuration(0, 6*time.Second))
			j.disturb()
		}
		w.run(s.within + 20*time.Second)
	})
	if *printTrace {
		t.Log(strings.Join(w.trace, "\n"))
	}
	for _, p := range j.pages {
		t.Logf("page at %.0fs: %s", p.at.Seconds(), p.text)
	}
	for _, v := range slices.Concat(w.violations, j.violations) {
		t.Errorf("VIOLATION %s", v)
	}
	return j
}
