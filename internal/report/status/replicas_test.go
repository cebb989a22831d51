package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// newSceneStatus returns a Status that can render the view of a statustest.Scene.
func newSceneStatus() *Status {
	return &Status{Options: Options{
		Past:       &cluster.Past{Member: &cluster.Member{Name: "node3"}},
		Agents:     func() string { return "" },
		Keys:       func(state.State) []plan.Condition { return nil },
		Conditions: &Conditions{},
		Reports:    &Reports{ReportsOptions: ReportsOptions{Cluster: &clustertest.Cluster{Name: "node3"}}},
		Leaderless: &Leaderless{},
	}}
}

// renderScene returns the status of a scene, including its headlines.
func renderScene(r *Status, scene *statustest.Scene, progress ReplicaProgressByNode) control.Status {
	v := scene.View
	for r.survival.getSummary(v); ; time.Sleep(time.Millisecond) { // On a loaded machine, get returns the previous summary for a while.
		r.survival.mu.Lock()
		done := r.survival.pending == nil
		r.survival.mu.Unlock()
		if done {
			break
		}
	}
	s := control.Status{Quorum: control.Quorum{Voters: 3, Reachable: 3, OK: true}, Source: control.SourceLeader}
	for _, n := range v.State.Nodes {
		s.Nodes = append(s.Nodes, r.renderNode(v, n, s.Source))
	}
	for i := range v.State.Groups {
		s.Groups = append(s.Groups, renderGroup(v, &v.State.Groups[i], s.Source))
	}
	conditions := r.currentConditions(v, s.Quorum, time.Now())
	for _, c := range conditions {
		s.Conditions = append(s.Conditions, c.render())
	}
	s.Survives, s.Troubles = r.survival.getSummary(v), r.listTroubles(v, s.Quorum, conditions)
	s.Brief = newBrief(s.Troubles, conditions, s.Survives)
	progress.addToGroups(s.Groups)
	headline.AddToStatus(&s)
	return s
}

// sceneText returns the text that an operator would read for a scene: the headlines, the survival summary and
// the replicas.
func sceneText(r *Status, scene *statustest.Scene, progress ReplicaProgressByNode) string {
	s := renderScene(r, scene, progress)
	var lines []string
	for _, h := range s.Headlines {
		lines = append(lines, h.Act+": "+h.Text, h.Detail, h.Action, h.Risky)
	}
	lines = append(lines, "survives "+s.Survives.Text)
	for _, g := range s.Groups {
		for _, c := range g.Copies {
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s: %s", c.Node, c.State, c.Text)))
		}
		if len(g.RunsOn) > 0 {
			lines = append(lines, "runs on "+strings.Join(g.RunsOn, ", "))
		}
	}
	return "\n" + strings.Join(slices.DeleteFunc(lines, func(l string) bool { return l == "" }), "\n")
}

// forecastText returns the group-specific steps of the forecast for the loss of a node, without the steps that
// every failover has.
func forecastText(scene *statustest.Scene, lose ids.Node) (text string) {
	for _, s := range plan.Simulate(scene.State, scene.Facts, plan.Assumptions{Lost: []ids.Node{lose}, Proof: plan.ProofChecked}).Steps {
		if slices.Contains([]string{plan.StepChange, plan.StepUnsure, plan.StepStart, plan.StepHeld}, s.Kind) {
			text += "\n" + s.Text
		}
	}
	return text
}

func assertText(t *testing.T, got, want string) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// TestReplicaStatus checks the status of a replicated group from its initial synchronization to the loss of its
// last in-sync replica.
func TestReplicaStatus(t *testing.T) {
	r, scene := newSceneStatus(), statustest.NewReplicatedScene(t)
	assertText(t, sceneText(r, scene, ReplicaProgressByNode{"node2": {statustest.DataResource: {Progress: "40% copied"}}}), `
wait: no node can take over if node1 fails; db is at risk
node2 is initializing its replica of script:/data and cannot take over db yet
to see the progress, run: picket why db
survives the loss of node2 or node3, but not of node1 (db could not fail over: no node is eligible to run the group: node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is "its replica has not been in sync since the node joined the group")
node1 ready: has every acknowledged write
node2 busy: has not completed its initial synchronization; it is being copied; 40% copied`)
	assertText(t, sceneText(r, scene.AddNode2ToInSyncSet(), ReplicaProgressByNode{"node1": {statustest.DataResource: {Lag: map[ids.Node]int64{"node2": 0}}}}), `
none: the cluster is healthy
survives the loss of any one node (unless node1 fails together with its fence device)
node1 ready: has every acknowledged write
node2 ready: has every acknowledged write`)
	assertText(t, forecastText(scene, "node2")+forecastText(scene, "node1"), `
node1 continues without the replica on node2: the in-sync replicas of script:/data are on node1
node2 starts group db: script:/data`)
	assertText(t, sceneText(r, scene.RemoveNode2FromInSyncSet(), ReplicaProgressByNode{"node1": {statustest.DataResource: {Lag: map[ids.Node]int64{"node2": 20 << 20}}}}), `
soon: no node can take over if node1 fails; db is at risk
node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is "its link is cut"
check that the replica catches up, which is automatic while db runs; to see its progress and any obstacles, run: picket why db
survives the loss of node2 or node3, but not of node1 (db could not fail over: no node is eligible to run the group: node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is "its link is cut")
node1 ready: has every acknowledged write
node2 ready: promoting it would lose all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB); reason for falling behind: its link is cut; lags by 20 MiB`)
	assertText(t, forecastText(scene, "node1"), `
group db is held: db is waiting for node1: newer writes may exist there; node1 was fenced and has not rejoined yet; continuing with the data on node2 would lose all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB)`)

	// Accepting data loss is not offered while the node with all the data is online.
	assertText(t, sceneText(r, scene.Apply(state.NodeMode{Node: "node1", Standby: true}).Release("db"), nil), `
now: db is DOWN
node1 is on standby; node2 cannot take over db, because its replica of script:/data is not in sync: the recorded cause is "its link is cut"
to use the node again, run: picket node online node1
survives the loss of any one node
node1 ready: has every acknowledged write
node2 ready: promoting it would lose all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB); reason for falling behind: its link is cut`)
	assertText(t, sceneText(r, scene.MarkUnreachable("node1"), nil), `
now: db is waiting for node1, which may have newer writes; db is DOWN
node1 is lost: no heartbeat for 1m0s
bring node1 back with its data
only if that data is permanently lost, and you accept losing all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB), run: picket group accept-loss db --node node2 --loss 18
survives only while no further node fails (only 1 of 3 voters would remain)
node1 unknown: has every acknowledged write; node1 is not online
node2 ready: promoting it would lose all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB); reason for falling behind: its link is cut`)
}

// TestFollowResourceStatus checks the status of a group that follows an externally elected leader.
func TestFollowResourceStatus(t *testing.T) {
	const check = "follow:leader"
	r, scene := newSceneStatus(), statustest.NewScene(t, statustest.ReplicatedGroup("pg", check, state.Followed))
	scene.ReportReplica(check, state.Copy{Node: "node1", Is: state.CopyBusy, Why: "503"})
	scene.ReportReplica(check, state.Copy{Node: "node2", Is: state.CopyBusy, Why: "503"})
	assertText(t, sceneText(r, scene, nil), `
wait: group pg is waiting for follow:leader to report a leader: node1 is not the service's leader: 503; node2 is not the service's leader: 503
survives the loss of any one node
node1 busy: 503
node2 busy: 503`)
	scene.Facts.Unserved = []plan.Outage{{Group: "pg", Age: 2 * time.Minute}}
	assertText(t, sceneText(r, scene, nil), `
now: pg is DOWN for 2m0s
the group is waiting for follow:leader to report a leader: node1 is not the service's leader: 503; node2 is not the service's leader: 503
check the service that elects the leader; the group only follows that leader
survives the loss of any one node
node1 busy: 503
node2 busy: 503`)
	scene.Facts.Unserved = nil
	assertText(t, sceneText(r, scene.ReportReplica(check, state.Copy{Node: "node1", Is: state.CopyReady}).GrantAndStart("pg", "node1"), nil), `
none: the cluster is healthy
survives the loss of any one node
node1 ready:
node2 busy: 503`)
	assertText(t, forecastText(scene, "node1"), `
group pg waits until follow:leader reports a leader, assumed here to be node2
node2 starts group pg: follow:leader`)
}

// TestCloneOnlyGroupStatus checks the status of a group that consists only of clones.
func TestCloneOnlyGroupStatus(t *testing.T) {
	const proxy = "script:/proxy"
	r, scene := newSceneStatus(), statustest.NewScene(t, statustest.ReplicatedGroup("proxy", proxy, state.Cloned))
	scene.ReportReplica(proxy, state.Copy{Node: "node1", Is: state.CopyReady}).ReportReplica(proxy, state.Copy{Node: "node2", Is: state.CopyReady})
	assertText(t, sceneText(r, scene.GrantAndStart("proxy", "node1"), nil), `
none: the cluster is healthy
survives the loss of any one node
node1 ready:
node2 ready:
runs on node1, node2`)
	assertText(t, sceneText(r, scene.ReportReplica(proxy, state.Copy{Node: "node2", Is: state.CopyFailed, Why: "exit 1"}), nil), `
soon: the replica of script:/proxy on node2 has failed
exit 1
fix the problem on node2; picket retries automatically
survives the loss of node2 or node3, but not of node1 (proxy could not fail over: no node is eligible to run the group: the replica of script:/proxy on node2 has failed: exit 1)
node1 ready:
node2 failed: exit 1
runs on node1`)
}

func TestLinkFaultLeadsAdviceForReplica(t *testing.T) {
	r, cable := newSceneStatus(), reason.New(reason.LinkNoCarrier, "node", "node2", "interface", "eth0")
	r.Conditions.Add(func() []plan.Condition { return []plan.Condition{{Subject: "node2:eth0", Reason: cable}} })
	h := renderScene(r, statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet(), nil).Headlines[0]
	if h.Remedy[0] != cable.Remedy()[0] || !slices.Contains(h.Why, cable.Text()) {
		t.Errorf("got %+v", h)
	}
}

// TestUnverifiedReplica checks that a replica is said to have every write only if picket can read it.
func TestUnverifiedReplica(t *testing.T) {
	scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet()
	for agent, want := range map[string]bool{"pgsqlms": true, "SAPHana": true, "redis": false, "mariadb": false, "mysql": false} {
		r := state.ResourceConfig{ID: statustest.DataResource, Copies: state.Promoted, OCF: &state.OCFResource{Provider: "heartbeat", Agent: agent}}
		c := renderReplica(scene.View, r, scene.State.Replica(r.ID), "node2")
		if !c.Complete || c.Unverified != want || strings.Contains(c.Text, "has every acknowledged write") == want {
			t.Errorf("%s: got %+v, want unverified to be %t", agent, c, want)
		}
		if primary := renderReplica(scene.View, r, scene.State.Replica(r.ID), "node1"); primary.Unverified {
			t.Errorf("%s: the primary is unverified", agent)
		}
	}
}

// TestBrokenReplicaIsNotSaidToHaveEveryWrite checks a member of the in-sync set whose data may be gone.
func TestBrokenReplicaIsNotSaidToHaveEveryWrite(t *testing.T) {
	for _, is := range []state.CopyState{state.CopyFailed, state.CopyLost} {
		scene := statustest.NewReplicatedScene(t).ReportReplica(statustest.DataResource, state.Copy{Node: "node1", Is: is, Why: "the data directory is empty"})
		r := state.ResourceConfig{ID: statustest.DataResource, Copies: state.Promoted}
		c := renderReplica(scene.View, r, scene.State.Replica(r.ID), "node1")
		if !c.Complete || c.Text != "was in sync until it failed, but may have lost data since; the data directory is empty" {
			t.Errorf("%s: got %+v", is, c)
		}
	}
}
