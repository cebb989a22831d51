//go:build integration && slow

package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// update applies f to the cluster's status, and emits an event with the given text.
func (s *fakeCluster) update(f func(*control.Status), text string) {
	s.mu.Lock()
	f(&s.status)
	s.status.Index++
	s.mu.Unlock()
	s.Append(control.Event{Time: time.Now(), Kind: "group", Text: text})
}

// degradedCluster returns a cluster in which node2 and its BMC have lost power together.
func degradedCluster(nodes, groups int) *fakeCluster {
	s := healthyCluster(nodes, groups)
	const why = "node2 does not answer on any link; fencing of node2 is not confirmed: BMC at 10.20.30.102:623 does not answer; check -H and -p, the cable, and that IPMI over LAN is enabled"
	const do = "check the fence device and the power of node2; if you are sure that node2 has no power: picket fence confirm node2"
	x := &s.status
	x.State, x.Quorum.Reachable = control.StateDegraded, nodes-1
	x.Survives.Text, x.Survives.AnyOne = "only while no further node fails (only 1 of 3 voters would be left)", false
	x.Survives.Nodes = nil
	for _, n := range []string{"node1", "node3"} {
		x.Survives.Nodes = append(x.Survives.Nodes, control.PromiseNode{
			Node:   n,
			Down:   []string{"web", "files"},
			Reason: &control.ReasonText{Code: "NO_QUORUM", Text: "only 1 of 3 voters would be left"},
		})
	}
	n := &x.Nodes[1]
	n.State, n.AgeMS, n.Since = "fencing", 41_400, time.Now().Add(-41*time.Second)
	for i := range n.Links {
		n.Links[i].State, n.Links[i].AgeMS = "dead", 41_400
	}
	n.Fence[0].State, n.Fence[0].Text = "failed", "BMC at 10.20.30.102:623 does not answer"
	var held []string
	for i := range x.Groups {
		if g := &x.Groups[i]; g.Owner == n.Name {
			held = append(held, g.Name)
			g.State, g.Reason = "held", control.ReasonText{Code: "FENCE_UNPROVEN", Text: "fencing of node2 is not confirmed: BMC at 10.20.30.102:623 does not answer", Action: do}
		}
	}
	x.Troubles = []control.Trouble{{Groups: held, State: control.TroubleDown, Code: "FENCE_UNPROVEN", ForMS: 41_000, Action: do, Text: strings.Join(held, ", ") + " is DOWN: " + why}}
	x.Conditions = []control.Condition{
		{Code: "FENCE_UNPROVEN", Severity: "critical", Subject: held[0], Since: time.Now().Add(-41 * time.Second), Text: why, Action: do},
		{
			Code:     "VOTER_DOWN",
			Severity: "warning",
			Subject:  "node2",
			Since:    time.Now().Add(-40 * time.Second),
			Text:     "voter node2 is not reachable: the loss of one more node stops the cluster",
		}}
	x.Brief = &control.Brief{Troubles: x.Troubles, Conditions: slices.Clone(x.Conditions)}
	x.Brief.Conditions[0].Told = true
	down := fmt.Sprintf("%d groups are", len(held))
	if len(held) == 1 {
		down = held[0] + " is"
	}
	x.Headlines = []control.Headline{{
		Act:    control.ActNow,
		Text:   "node2 is unreachable and not fenced; " + down + " DOWN for 41s",
		Cause:  "node2 is unreachable and not fenced",
		Impact: down + " DOWN for 41s",
		Detail: "node2 does not answer on any link; BMC at 10.20.30.102:623 does not answer; node3 takes over when fencing is confirmed",
		Action: "check whether node2 has power, and repair its fence device",
		Risky:  "only if you have seen that node2 has no power: picket fence confirm node2",
		Codes:  []string{"FENCE_UNPROVEN"},
		Groups: held,
		Node:   "node2",
	}}
	s.fences = append(s.fences, control.FenceRecord{
		Intent: 4180,
		Node:   "node2",
		Code:   "LOST_SILENT",
		State:  "open",
		Opened: time.Now().Add(-40 * time.Second),
		Text:   "no heartbeat of node2 on any link and no renewal of its lease for 912ms",
		Attempts: []control.FenceAttempt{{Device: "ipmi-1", Level: 1, Executor: "node3", Outcome: "failed", Text: "BMC at 10.20.30.102:623 does not answer", TookMS: 5003},
			{Device: "ipmi-1", Level: 1, Executor: "node1", Outcome: "running"}},
	})
	s.Append(control.Event{Time: time.Now().Add(-40 * time.Second), Kind: "fence", Node: "node2", Code: "LOST_SILENT", Text: s.fences[1].Text})
	return s
}

// clusterWithoutQuorum returns a cluster as its last remaining node sees it.
func clusterWithoutQuorum() *fakeCluster {
	s := healthyCluster(3, 6)
	x := &s.status
	x.State, x.Source, x.Leader, x.Survives = control.StateNoQuorum, control.SourceStale, "", nil
	x.Quorum = control.Quorum{Voters: 3, Reachable: 1}
	x.Nodes[1].State, x.Nodes[2].State = "lost", "lost"
	for i := range x.Groups {
		g := &x.Groups[i]
		g.Reason = control.ReasonText{Code: "LAST_KNOWN", Text: "this is the last known state; the cluster has no leader"}
		if g.Owner == x.Node {
			g.State, g.Reason = "stopped", control.ReasonText{Code: "LEASE_LOST", Text: "node1 lost its lease and stopped it"}
		}
	}
	x.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleUnknown, Text: "web is not served by node1: it has no quorum"}}
	x.Headlines = []control.Headline{{
		Act:    control.ActNow,
		Text:   "no quorum; web is not served by node1",
		Detail: "node2 and node3 do not answer on any link",
		Action: "look at node2 and node3, and at the network",
	}}
	return s
}
