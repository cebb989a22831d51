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
	step   = 15 * time.Second
	minute = time.Minute
	length = 110 * minute
)

// moment is a cluster of three nodes at one scrape. The series that it makes are those that real daemons export in
// TestPages (integration/e2e).
type moment struct {
	at         time.Duration
	leader     string            // "" for none
	unseen     bool              // the leadership moved between the scrapes of two nodes
	fresh      bool              // the leader has checked no fence device yet
	old        bool              // the leader is 0.1.0
	away       map[string]string // the state of each node that is not online
	held       string            // the node whose groups wait for it
	broken     bool              // app fails on all nodes
	bmc        string            // the node whose BMC is dead
	conditions []string          // subjects
	copy       string            // how the copy of db on node2 is, where it is not complete: behind or first
	handed     bool              // a new leader was handed the leadership
}

func (m *moment) in(from, to time.Duration) bool { return from <= m.at && m.at < to }

// dead is a node that dies at minute 5 and is back at minute 95.
func (m *moment) dead(node, state string) bool {
	if m.in(5*minute, 95*minute) {
		m.away[node] = state
	}
	return m.away[node] != ""
}

// handOver lets another node lead from a time on, in the way that hides most from Prometheus.
func (m *moment) handOver(at time.Duration, to string) {
	if m.at >= at {
		m.leader, m.handed, m.unseen, m.fresh = to, true, m.at == at, m.at <= at+2*step
	}
}

// leaderSays has the series that only the leader exports, or that the rules read only from it.
func (m *moment) leaderSays(put func(value int, format string, a ...any)) {
	for node, state := range m.away {
		put(1, `picket_node_state{node=%q,state=%q`, node, state)
	}
	subjects := slices.Concat(m.conditions, slices.Collect(maps.Keys(m.away)))
	if m.bmc != "" && !m.fresh {
		put(0, `picket_fence_device_ok{node=%q,device="ipmi-1"`, m.bmc)
		subjects = append(subjects, m.bmc)
	} else if !m.fresh {
		for _, n := range nodes {
			put(1, `picket_fence_device_ok{node=%q,device="ipmi-1"`, n)
		}
	}
	if m.broken {
		put(1, `picket_group_trouble{group="app",state="down"`)
		subjects = append(subjects, "app")
	}
	if m.copy != "" {
		put(0, `picket_copy_complete{group="db",resource="r0",node="node2"`)
		put(1, `picket_group_trouble{group="db",state="danger"`)
		put(1, `picket_condition{code="COPY_%s",subject="db"`, strings.ToUpper(m.copy))
		if m.copy == "behind" {
			put(60, `picket_copy_behind_seconds{group="db",resource="r0",node="node2"`)
		}
	}
	for i := range 2 {
		g, state, cause := fmt.Sprint("g", i), "danger", m.bmc
		for n := range m.away {
			cause = n
		}
		if m.held != "" {
			state = "down"
			put(1, `picket_group_owner{group=%q,node=%q`, g, m.held)
		}
		if cause == "" || m.held == "" && len(m.away) == 0 && m.fresh {
			continue
		}
		put(1, `picket_group_trouble{group=%q,state=%q`, g, state)
		if !m.old {
			put(1, `picket_group_trouble_cause{group=%q,node=%q`, g, cause)
		}
	}
	for _, s := range subjects {
		put(1, `picket_cluster_state{state="degraded"`)
		if !m.old {
			put(1, `picket_condition{code="X",subject=%q`, s)
		}
	}
}

var nodes = []string{"node1", "node2", "node3"}

// record plays a story, and returns its series as promtool reads them.
func record(story func(*moment)) (list []map[string]string) {
	steps := int(length/step) + 1
	series := map[string][]string{}
	last, changes, elections := "node1", map[string]int{}, map[string]int{}
	for i := range steps {
		m := &moment{at: time.Duration(i) * step, leader: "node1", away: map[string]string{}}
		story(m)
		changed := m.leader != "" && m.leader != last
		if changed {
			if last = m.leader; !m.handed {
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
			leads := n == m.leader && !m.unseen
			put(flag[leads], "picket_leader{")
			put(flag[m.leader != ""], "picket_leader_known{")
			put(changes[n], "picket_leader_changes_total{")
			put(len(nodes), "picket_quorum_voters{")
			if !m.old {
				put(elections[n], "picket_leader_elections_total{")
			}
			if leads {
				m.leaderSays(put)
			}
		}
	}
	for name, values := range series {
		for i, v := range values {
			if v == "" { // Prometheus marks a series that a scrape no longer has
				values[i] = "stale"
			}
		}
		list = append(list, map[string]string{"series": name, "values": strings.Join(values, " ")})
	}
	return list
}

// page is an alert that begins once and ends once, within half a minute of these times.
type page struct {
	labels   string
	from, to time.Duration
}

func upgrade(each time.Duration, standby bool) func(*moment) {
	return func(m *moment) {
		for i, n := range nodes {
			at := 5*minute + time.Duration(i)*each
			m.handOver(at, nodes[(i+1)%3])
			if standby && m.in(at, at+each) {
				m.conditions = []string{n}
			}
			if m.in(at+step, at+each*2/3) {
				m.away[n] = "left"
			} else if m.in(at+each*2/3, at+each*2/3+step) {
				m.away[n] = "joining"
			}
		}
		m.old = m.at < 5*minute+2*each
	}
}

var hours = []struct {
	name  string
	story func(*moment)
	want  []page
}{
	{"a node dies and its services move", func(m *moment) {
		if m.dead("node3", "fenced") && m.at < 5*minute+2*step {
			m.held = "node3"
		}
	}, []page{{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute}}},
	{"a node dies with its BMC, and the leadership moves before and after that is told", func(m *moment) {
		if m.dead("node3", "fencing") {
			m.held, m.bmc = "node3", "node3"
		}
		m.handOver(5*minute+3*step, "node2")
		m.handOver(30*minute, "node1")
	}, []page{{`alertname="PicketServicesHeld",node="node3"`, 6 * minute, 96 * minute}}},
	{"the same under 0.1.0, where the node needs four minutes to boot", func(m *moment) {
		if m.old = true; m.dead("node3", "fencing") {
			m.held, m.bmc = "node3", "node3"
		} else if m.in(95*minute, 99*minute) {
			m.away["node3"] = "fenced"
		}
	}, []page{{`alertname="PicketServicesHeld",node="node3"`, 6 * minute, 96 * minute}}},
	{"a node dies under 0.1.0", func(m *moment) { m.old = true; m.dead("node3", "fenced") },
		[]page{{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute}}},
	{"the leader dies, and the next one hands over", func(m *moment) {
		if m.dead("node1", "fenced"); m.at == 5*minute {
			m.leader = ""
		} else if m.at > 5*minute {
			m.leader = "node2"
		}
		m.handOver(9*minute, "node3")
		m.handOver(40*minute, "node2")
	}, []page{{`alertname="PicketNodeDown",node="node1"`, 11 * minute, 96 * minute}}},
	{"two nodes die, and come back a minute apart", func(m *moment) {
		if m.dead("node2", "lost") && m.at > 5*minute {
			m.leader = ""
		}
		if m.in(5*minute, 96*minute) {
			m.away["node3"] = "lost"
		}
	}, []page{{`alertname="PicketNoLeader"`, 6 * minute, 95 * minute}}},
	{"the majority is lost while a dead node is told, and the last node reboots", func(m *moment) {
		if m.dead("node3", "fenced"); m.in(30*minute, 60*minute) {
			m.away["node2"], m.leader = "lost", ""
		}
		if m.in(40*minute, 45*minute) {
			m.away["node1"] = "lost"
		}
	}, []page{
		{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute},
		{`alertname="PicketNoLeader"`, 31 * minute, 60 * minute},
	}},
	{"a service and a link fail while a node is dead", func(m *moment) {
		m.dead("node3", "fenced")
		if m.broken = m.in(20*minute, 90*minute); m.broken {
			m.conditions = []string{"node2:eth1"}
		}
		m.handOver(50*minute, "node2")
	}, []page{
		{`alertname="PicketNodeDown",node="node3"`, 11 * minute, 96 * minute},
		{`alertname="PicketServiceDown",group="app"`, 21 * minute, 91 * minute},
		{`alertname="PicketDegraded",subject="node2:eth1"`, 80 * minute, 91 * minute},
	}},
	{"a BMC dies, and the leadership moves", func(m *moment) {
		if m.in(5*minute, 95*minute) {
			m.bmc = "node3"
		}
		m.handOver(15*minute, "node2")
		m.handOver(50*minute, "node1")
	}, []page{{`alertname="PicketFenceDeviceFails",node="node3"`, 20 * minute, 95 * minute}}},
	{"a node is stopped and forgotten", func(m *moment) { m.dead("node3", "left") },
		[]page{{`alertname="PicketNodeStaysAway",node="node3"`, 35 * minute, 96 * minute}}},
	{"a copy is behind after a move, and later for an hour and a half, while the leadership moves", func(m *moment) {
		if m.in(minute, 2*minute) || m.in(5*minute, 95*minute) {
			m.copy = "behind"
		}
		m.handOver(8*minute, "node3")
		m.handOver(40*minute, "node1")
	}, []page{{`alertname="PicketCopyOut",group="db",node="node2"`, 10 * minute, 96 * minute}}},
	{"a node with a copy dies, and catches up when it is back", func(m *moment) {
		if m.dead("node2", "lost"); m.in(5*minute, 97*minute) {
			m.copy = "behind"
		}
	}, []page{{`alertname="PicketNodeDown",node="node2"`, 11 * minute, 96 * minute}}},
	{"a first copy takes hours", func(m *moment) { m.copy = "first" }, nil},
	{"an upgrade by restarts", upgrade(90*time.Second, false), nil},
	{"an upgrade with half an hour of standby and twenty minutes of reboot for each node", upgrade(30*minute, true), nil},
	{"nine reloads of the leader", func(m *moment) {
		for i := range 9 {
			m.handOver(time.Duration(5+i)*minute, nodes[(i+1)%3])
		}
	}, nil},
	{"the leader is lost every two minutes", func(m *moment) { m.leader = nodes[min(m.at/(2*minute), 4)%3] },
		[]page{{`alertname="PicketLeaderChanges"`, 8 * minute, 62 * minute}}},
	{"the leadership is handed on every two minutes", func(m *moment) {
		m.leader, m.handed = nodes[min(m.at/(2*minute), 13)%3], true
	}, []page{{`alertname="PicketLeaderChanges"`, 26 * minute, 62 * minute}}},
}

// TestHours lets promtool play faults at their true length. Each raises the alerts that it names, once, and no other.
func TestHours(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool: apt-get install prometheus")
	}
	rules, err := filepath.Abs("picket.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	for _, h := range hours {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			var checks []object
			is := func(value int, format string, a ...any) {
				checks = append(checks, object{
					"expr": fmt.Sprintf(format, a...), "eval_time": length.String(),
					"exp_samples": []object{{"labels": "{}", "value": value}},
				})
			}
			const firing = `ALERTS{alertstate="firing"}`
			is(len(h.want), `sum(count_over_time((%s unless %[1]s offset 15s)[2h:15s])) or vector(0)`, firing)
			for _, p := range h.want {
				for end, at := range map[string]time.Duration{"min": p.from, "max": p.to} {
					is(0, `clamp_min(abs(max(%s_over_time(timestamp(ALERTS{alertstate="firing",%s})[2h:15s])) - %v) - 30, 0)`,
						end, p.labels, at.Seconds())
				}
			}
			text, err := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": "15s", "tests": []object{
				{"interval": "15s", "input_series": record(h.story), "promql_expr_test": checks},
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
