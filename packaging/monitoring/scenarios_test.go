//go:build integration && slow

package monitoring

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	scrapeInterval = 15 * time.Second
	minute         = time.Minute
	scenarioLength = 110 * minute
)

// A clusterState describes a three-node cluster at one scrape. It produces the same series that real daemons
// export in TestAlertmanagerMails (integration/e2e).
type clusterState struct {
	at               time.Duration
	leader           string            // "" if there is no leader
	leaderMissed     bool              // the leadership moved between the scrapes of two nodes
	devicesUnchecked bool              // the leader has not checked any fence device yet
	oldLeader        bool              // the leader runs version 0.1.0
	away             map[string]string // the state of each node that is not online
	blockingNode     string            // the node whose unconfirmed fence blocks its groups
	appFailed        bool              // the group app fails on all nodes
	deadBMC          string            // the node whose BMC has failed
	conditions       []string          // the subjects of additional conditions
	replicaState     string            // the replica of db on node2: "behind", "first", or "" if it is in sync
	handedOver       bool              // the leader was chosen by a leadership transfer
}

func (m *clusterState) isBetween(from, to time.Duration) bool { return from <= m.at && m.at < to }

// applyOutage puts a node into the given state from minute 5 until minute 95. It reports whether the node is
// currently not online.
func (m *clusterState) applyOutage(node, state string) bool {
	if m.isBetween(5*minute, 95*minute) {
		m.away[node] = state
	}
	return m.away[node] != ""
}

// handOver transfers the leadership to a node at the given time, in the way that hides the most from
// Prometheus.
func (m *clusterState) handOver(at time.Duration, to string) {
	if m.at >= at {
		m.leader, m.handedOver, m.leaderMissed, m.devicesUnchecked = to, true, m.at == at, m.at <= at+2*scrapeInterval
	}
}

// putLeaderSeries emits the series that only the leader exports, or that the rules read only from the leader.
func (m *clusterState) putLeaderSeries(put func(value int, format string, a ...any)) {
	for node, state := range m.away {
		put(1, `picket_node_state{node=%q,state=%q`, node, state)
	}
	subjects := slices.Concat(m.conditions, slices.Collect(maps.Keys(m.away)))
	if m.deadBMC != "" && !m.devicesUnchecked {
		put(0, `picket_fence_device_ok{node=%q,device="ipmi-1"`, m.deadBMC)
		subjects = append(subjects, m.deadBMC)
	} else if !m.devicesUnchecked {
		for _, n := range nodes {
			put(1, `picket_fence_device_ok{node=%q,device="ipmi-1"`, n)
		}
	}
	if m.appFailed {
		put(1, `picket_group_trouble{group="app",state="down"`)
		subjects = append(subjects, "app")
	}
	if m.replicaState != "" {
		put(0, `picket_copy_complete{group="db",resource="r0",node="node2"`)
		put(1, `picket_group_trouble{group="db",state="danger"`)
		put(1, `picket_condition{code="COPY_%s",subject="db"`, strings.ToUpper(m.replicaState))
		if m.replicaState == "behind" {
			put(60, `picket_copy_behind_seconds{group="db",resource="r0",node="node2"`)
		}
	}
	for i := range 2 {
		g, state, cause := fmt.Sprint("g", i), "danger", m.deadBMC
		for n := range m.away {
			cause = n
		}
		if m.blockingNode != "" {
			state = "down"
			put(1, `picket_group_owner{group=%q,node=%q`, g, m.blockingNode)
		}
		if cause == "" || m.blockingNode == "" && len(m.away) == 0 && m.devicesUnchecked {
			continue
		}
		put(1, `picket_group_trouble{group=%q,state=%q`, g, state)
		if !m.oldLeader {
			put(1, `picket_group_trouble_cause{group=%q,node=%q`, g, cause)
		}
	}
	for _, s := range subjects {
		put(1, `picket_cluster_state{state="degraded"`)
		if !m.oldLeader {
			put(1, `picket_condition{code="X",subject=%q`, s)
		}
	}
}

var nodes = []string{"node1", "node2", "node3"}

// generateSeries evaluates a scenario at every scrape, and returns the series in the input format of promtool.
func generateSeries(scenario func(*clusterState)) (list []map[string]string) {
	steps := int(scenarioLength/scrapeInterval) + 1
	series := map[string][]string{}
	last, changes, elections := "node1", map[string]int{}, map[string]int{}
	for i := range steps {
		m := &clusterState{at: time.Duration(i) * scrapeInterval, leader: "node1", away: map[string]string{}}
		scenario(m)
		changed := m.leader != "" && m.leader != last
		if changed {
			if last = m.leader; !m.handedOver {
				elections[last]++
			}
		}
		for _, n := range nodes {
			put := func(value int, format string, a ...any) {
				name := strings.Replace(fmt.Sprintf(format, a...), "{", fmt.Sprintf(`{job="picket",cluster="prod",instance=%q,`, n), 1) + "}"
				if series[name] == nil {
					series[name] = make([]string, steps)
				}
				series[name][i] = fmt.Sprint(value)
			}
			flag := map[bool]int{true: 1}
			if put(flag[m.away[n] == ""], "up{"); m.away[n] != "" {
				changes[n], elections[n] = 0, 0
				continue
			}
			changes[n] += flag[changed]
			leads := n == m.leader && !m.leaderMissed
			put(flag[leads], "picket_leader{")
			put(flag[m.leader != ""], "picket_leader_known{")
			put(changes[n], "picket_leader_changes_total{")
			put(len(nodes), "picket_quorum_voters{")
			if !m.oldLeader {
				put(elections[n], "picket_leader_elections_total{")
			}
			if leads {
				m.putLeaderSeries(put)
			}
		}
	}
	for name, values := range series {
		for i, v := range values {
			if v == "" { // Prometheus marks a series as stale when a scrape no longer contains it.
				values[i] = "stale"
			}
		}
		list = append(list, map[string]string{"series": name, "values": strings.Join(values, " ")})
	}
	return list
}

// An expectedAlert must start firing once and stop once, each within 30 seconds of the given time.
type expectedAlert struct {
	labels   string
	from, to time.Duration
}

// rollingUpgrade returns a scenario that upgrades the nodes in turn, taking the given time for each. If standby
// is set, each node is on standby during its turn.
func rollingUpgrade(each time.Duration, standby bool) func(*clusterState) {
	return func(m *clusterState) {
		for i, n := range nodes {
			at := 5*minute + time.Duration(i)*each
			m.handOver(at, nodes[(i+1)%3])
			if standby && m.isBetween(at, at+each) {
				m.conditions = []string{n}
			}
			if m.isBetween(at+scrapeInterval, at+each*2/3) {
				m.away[n] = "left"
			} else if m.isBetween(at+each*2/3, at+each*2/3+scrapeInterval) {
				m.away[n] = "joining"
			}
		}
		m.oldLeader = m.at < 5*minute+2*each
	}
}

var alertScenarios = []struct {
	name     string
	scenario func(*clusterState)
	want     []expectedAlert
}{
	{"a node dies and its services move", func(m *clusterState) {
		if m.applyOutage("node3", "fenced") && m.at < 5*minute+2*scrapeInterval {
			m.blockingNode = "node3"
		}
	}, []expectedAlert{{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute}}},
	{"a node dies with its BMC, and the leadership moves before and after the alert", func(m *clusterState) {
		if m.applyOutage("node3", "fencing") {
			m.blockingNode, m.deadBMC = "node3", "node3"
		}
		m.handOver(5*minute+3*scrapeInterval, "node2")
		m.handOver(30*minute, "node1")
	}, []expectedAlert{{`alertname="PicketServicesHeld",node="node3"`, 6 * minute, 96 * minute}}},
	{"the same under 0.1.0, where the node needs four minutes to boot", func(m *clusterState) {
		if m.oldLeader = true; m.applyOutage("node3", "fencing") {
			m.blockingNode, m.deadBMC = "node3", "node3"
		} else if m.isBetween(95*minute, 99*minute) {
			m.away["node3"] = "fenced"
		}
	}, []expectedAlert{{`alertname="PicketServicesHeld",node="node3"`, 6 * minute, 96 * minute}}},
	{"a node dies under 0.1.0", func(m *clusterState) { m.oldLeader = true; m.applyOutage("node3", "fenced") },
		[]expectedAlert{{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute}}},
	{"the leader dies, and the next one hands over", func(m *clusterState) {
		if m.applyOutage("node1", "fenced"); m.at == 5*minute {
			m.leader = ""
		} else if m.at > 5*minute {
			m.leader = "node2"
		}
		m.handOver(9*minute, "node3")
		m.handOver(40*minute, "node2")
	}, []expectedAlert{{`alertname="PicketNodeDown",node="node1"`, 11 * minute, 96 * minute}}},
	{"two nodes die, and come back a minute apart", func(m *clusterState) {
		if m.applyOutage("node2", "lost") && m.at > 5*minute {
			m.leader = ""
		}
		if m.isBetween(5*minute, 96*minute) {
			m.away["node3"] = "lost"
		}
	}, []expectedAlert{{`alertname="PicketNoLeader"`, 6 * minute, 95 * minute}}},
	{"the majority is lost while an alert for a dead node is firing, and the last node reboots", func(m *clusterState) {
		if m.applyOutage("node3", "fenced"); m.isBetween(30*minute, 60*minute) {
			m.away["node2"], m.leader = "lost", ""
		}
		if m.isBetween(40*minute, 45*minute) {
			m.away["node1"] = "lost"
		}
	}, []expectedAlert{
		{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute},
		{`alertname="PicketNoLeader"`, 31 * minute, 60 * minute},
	}},
	{"a service and a link fail while a node is dead", func(m *clusterState) {
		m.applyOutage("node3", "fenced")
		if m.appFailed = m.isBetween(20*minute, 90*minute); m.appFailed {
			m.conditions = []string{"node2:eth1"}
		}
		m.handOver(50*minute, "node2")
	}, []expectedAlert{
		{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute},
		{`alertname="PicketServiceDown",group="app"`, 21 * minute, 91 * minute},
		{`alertname="PicketDegraded",subject="node2:eth1"`, 80 * minute, 91 * minute},
	}},
	{"a BMC dies, and the leadership moves", func(m *clusterState) {
		if m.isBetween(5*minute, 95*minute) {
			m.deadBMC = "node3"
		}
		m.handOver(15*minute, "node2")
		m.handOver(50*minute, "node1")
	}, []expectedAlert{{`alertname="PicketFenceDeviceFails",node="node3"`, 20 * minute, 95 * minute}}},
	{"a node is stopped and forgotten", func(m *clusterState) { m.applyOutage("node3", "left") },
		[]expectedAlert{{`alertname="PicketNodeStaysAway",node="node3"`, 35 * minute, 96 * minute}}},
	{"a copy is behind after a move, and later for an hour and a half, while the leadership moves", func(m *clusterState) {
		if m.isBetween(minute, 2*minute) || m.isBetween(5*minute, 95*minute) {
			m.replicaState = "behind"
		}
		m.handOver(8*minute, "node3")
		m.handOver(40*minute, "node1")
	}, []expectedAlert{{`alertname="PicketCopyOut",group="db",node="node2"`, 10 * minute, 96 * minute}}},
	{"a node with a copy dies, and catches up when it is back", func(m *clusterState) {
		if m.applyOutage("node2", "lost"); m.isBetween(5*minute, 97*minute) {
			m.replicaState = "behind"
		}
	}, []expectedAlert{{`alertname="PicketNodeDown",node="node2"`, 11 * minute, 96 * minute}}},
	{"a first copy takes hours", func(m *clusterState) { m.replicaState = "first" }, nil},
	{"an upgrade by restarts", rollingUpgrade(90*time.Second, false), nil},
	{"an upgrade with half an hour of standby and twenty minutes of reboot for each node", rollingUpgrade(30*minute, true), nil},
	{"nine reloads of the leader", func(m *clusterState) {
		for i := range 9 {
			m.handOver(time.Duration(5+i)*minute, nodes[(i+1)%3])
		}
	}, nil},
	{"the leader is lost every two minutes", func(m *clusterState) { m.leader = nodes[min(m.at/(2*minute), 4)%3] },
		[]expectedAlert{{`alertname="PicketLeaderChanges"`, 8 * minute, 62 * minute}}},
	{"the leadership is handed on every two minutes", func(m *clusterState) {
		m.leader, m.handedOver = nodes[min(m.at/(2*minute), 13)%3], true
	}, []expectedAlert{{`alertname="PicketLeaderChanges"`, 26 * minute, 62 * minute}}},
}

// TestAlertScenarios uses promtool to evaluate the rules on faults of realistic duration. Each scenario must
// raise each of its expected alerts exactly once, and no other alert.
func TestAlertScenarios(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool: apt-get install prometheus")
	}
	rules, err := filepath.Abs("picket.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	for _, h := range alertScenarios {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			var checks []object
			expect := func(value int, format string, a ...any) {
				checks = append(checks, object{
					"expr": fmt.Sprintf(format, a...), "eval_time": scenarioLength.String(),
					"exp_samples": []object{{"labels": "{}", "value": value}},
				})
			}
			const firing = `ALERTS{alertstate="firing"}`
			expect(len(h.want), `sum(count_over_time((%s unless %[1]s offset 15s)[2h:15s])) or vector(0)`, firing)
			for _, p := range h.want {
				for end, at := range map[string]time.Duration{"min": p.from, "max": p.to} {
					expect(0, `clamp_min(abs(max(%s_over_time(timestamp(ALERTS{alertstate="firing",%s})[2h:15s])) - %v) - 30, 0)`,
						end, p.labels, at.Seconds())
				}
			}
			text, err := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": "15s", "tests": []object{
				{"interval": "15s", "input_series": generateSeries(h.scenario), "promql_expr_test": checks},
			}})
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "test.yml")
			if err := os.WriteFile(file, text, 0o600); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
