package waitfor

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// healthyCluster returns the status of three online nodes, with group web running on node1, as node2 reports it.
func healthyCluster() Observation {
	o := Observation{MaxHeartbeatAge: time.Second, Status: control.Status{
		Node: "node2", Leader: "node3", Index: 50, Revision: 1, Source: control.SourceLeader, State: control.StateOK,
		Quorum: control.Quorum{Voters: 3, Reachable: 3, OK: true},
		Groups: []control.GroupStatus{{Name: "web", Wanted: "started", State: "running", Owner: "node1", Epoch: 20,
			Reason: because(reason.PreferredNode), Resources: []control.ResourceStatus{{ID: "ip:192.0.2.1", State: "running"}}}},
	}}
	for _, name := range []string{"node1", "node2", "node3"} {
		o.Nodes = append(o.Nodes, control.NodeStatus{Name: name, Role: "member", State: "online", Mode: "active", Voter: true, AgeMS: 100})
	}
	return o
}

func because(code reason.Code) control.ReasonText {
	return control.ReasonText{Code: string(code), Text: string(code)}
}

// change modifies the status of healthyCluster.
type change func(*Observation)

func unchanged(*Observation) {}

func all(changes ...change) change {
	return func(o *Observation) {
		for _, c := range changes {
			c(o)
		}
	}
}

// reports adds a condition with the severity that the catalogue gives it.
func reports(subject string, code reason.Code) change {
	severity := map[reason.Severity]string{reason.Info: "info", reason.Warning: "warning", reason.Critical: "critical"}[reason.Explain(code).Severity]
	return func(o *Observation) {
		o.Conditions = append(o.Conditions, control.Condition{Subject: subject, Code: string(code), Text: string(code), Severity: severity})
	}
}

func webIs(state, owner string, code reason.Code) change {
	return func(o *Observation) {
		o.Groups[0].State, o.Groups[0].Owner, o.Groups[0].Reason = state, owner, because(code)
	}
}

func webPending(code reason.Code) change {
	return func(o *Observation) { o.Groups[0].Pending = new(because(code)) }
}

func webSetToStop(o *Observation) { o.Groups[0].Wanted = "stopped" }

var (
	webStopped = all(webSetToStop, webIs("stopped", "", reason.GroupStopped))
	node3Away  = all(func(o *Observation) { o.Nodes[2].State = "left" }, reports("node3", reason.NodeAway))
)

func notConfigured(o *Observation) { o.Revision, o.Groups = 0, nil }

func webReplica(c control.CopyStatus) change {
	return func(o *Observation) { o.Groups[0].Copies = append(o.Groups[0].Copies, c) }
}

func twoNodesWith(w control.Witness) change {
	return func(o *Observation) { o.Nodes, o.Witness = o.Nodes[:2], &w }
}

// evaluation is a test case. code is the reason code of the first missing item, or "" if the condition holds.
type evaluation struct {
	name   string
	change change
	want   Outcome
	code   reason.Code
}

func checkEvaluations(t *testing.T, c Condition, cases []evaluation) {
	t.Helper()
	for _, tc := range cases {
		o := healthyCluster()
		tc.change(&o)
		got := c.Evaluate(o)
		var code reason.Code
		if len(got.Missing) > 0 {
			code = reason.Code(got.Missing[0].Code)
		}
		if got.Outcome != tc.want || code != tc.code {
			t.Errorf("%s, %s: got outcome %d with %+v, want outcome %d with %q", c.Description, tc.name, got.Outcome, got.Missing, tc.want, tc.code)
		}
		for _, f := range got.Missing {
			if strings.ContainsAny(f.Text+f.Action, "{}?") {
				t.Errorf("%s, %s: a placeholder has no value in %+v", c.Description, tc.name, f)
			}
		}
	}
}

func TestOutdatedStatusSatisfiesNoCondition(t *testing.T) {
	for _, c := range []Condition{Healthy(nil), GroupRunning("web", ""), GroupRunning("web", "node1"), NodeOnline("")} {
		checkEvaluations(t, c.After(50), []evaluation{
			{"current", unchanged, Met, ""},
			{"from the local log", func(o *Observation) { o.Source = control.SourceLog }, Unavailable, reason.StatusUnconfirmed},
			{"from an unconfirmed leader", func(o *Observation) { o.Source = control.SourceStale }, Unavailable, reason.StatusUnconfirmed},
			{"without quorum", all(func(o *Observation) { o.Quorum.OK = false }, reports("", reason.NoQuorum)), Unavailable, reason.NoQuorum},
			{"before the command", func(o *Observation) { o.Index = 49 }, Unavailable, reason.CatchingUp},
		})
	}
	checkEvaluations(t, GroupRunning("typo", ""), []evaluation{
		{"an old log cannot show that a name is unknown", func(o *Observation) { o.Source = control.SourceLog }, Unavailable, reason.StatusUnconfirmed},
	})
}

func TestHealthy(t *testing.T) {
	node3Holds := func(state string) change {
		return func(o *Observation) { o.Drain = &control.Drain{Node: "node3", State: state} }
	}
	checkEvaluations(t, Healthy(nil), []evaluation{
		{"a node is away while the state is ok", node3Away, NotMet, reason.NodeAway},
		{"a group is starting", webIs("starting", "node1", reason.Starting), NotMet, reason.Starting},
		{"a group is about to move", webPending(reason.Releasing), NotMet, reason.Releasing},
		{"a group is still stopping", all(webSetToStop, webIs("stopping", "node1", reason.Releasing)), NotMet, reason.Releasing},
		{"a fence device has failed", reports("node1", reason.FenceDeviceFailed), NotMet, reason.FenceDeviceFailed},
		{"a node is quarantined", reports("node1", reason.NodeQuarantined), NotMet, reason.NodeQuarantined},
		{"a warning from a newer version", func(o *Observation) {
			o.Conditions = []control.Condition{{Code: "NEW", Severity: "warning"}}
		}, NotMet, "NEW"},
		{"a replica is in sync", webReplica(control.CopyStatus{Resource: "drbd:r0", Kind: "promoted", Node: "node2", State: "ready", Complete: true}), Met, ""},
		{"a replica is behind", webReplica(control.CopyStatus{Resource: "drbd:r0", Kind: "promoted", Node: "node2", State: "ready"}), NotMet, reason.CopyBusy},
		{"a replica is unchecked", webReplica(control.CopyStatus{Resource: "drbd:r0", Kind: "promoted", Node: "node2", State: "unknown", Complete: true}), NotMet, reason.CopyBusy},
		{"a clone is stopped", webReplica(control.CopyStatus{Resource: "ocf:x", Kind: "cloned", Node: "node2", State: "stopped"}), NotMet, reason.CopyBusy},
		{"a clone is stopped for standby", all(func(o *Observation) { o.Nodes[1].Mode = "standby" }, reports("node2", reason.NodeStandby),
			webReplica(control.CopyStatus{Resource: "ocf:x", Kind: "cloned", Node: "node2", State: "stopped"})), Met, ""},
		{"an instance does not lead", webReplica(control.CopyStatus{Resource: "follow:x", Kind: "followed", Node: "node2", State: "busy"}), Met, ""},
		{"the witness vote is available", twoNodesWith(control.Witness{Epoch: "e", Text: "stored"}), Met, ""},
		{"the witness vote is not active", twoNodesWith(control.Witness{Text: "not active"}), NotMet, reason.VoteSpent},
		{"the witness vote is taken", twoNodesWith(control.Witness{Epoch: "e", Holder: "node1", Text: "taken"}), NotMet, reason.VoteSpent},
		{"three nodes do not need the witness", func(o *Observation) { o.Witness = &control.Witness{} }, Met, ""},
		{"a node is being drained", node3Holds(control.DrainDraining), NotMet, reason.NodeDraining},
		{"a node is drained", node3Holds(control.DrainDrained), Met, ""},
		{"a node is about to release the drain lock", node3Holds(control.DrainReturning), NotMet, reason.DrainReturning},
		{"no fence device", reports("node1", reason.FenceNoDevice), Met, ""},
		{"no configuration", all(notConfigured, reports("node3", reason.NoConfig)), Met, ""},
		{"an upgrade is not finalized", func(o *Observation) { o.Upgrade = &control.Upgrade{Older: []string{"node1"}} }, Met, ""},
		{"a group is stopped on purpose", all(webStopped, reports("web", reason.GroupStopped)), Met, ""},
		{"a group is unmanaged", all(webIs("unmanaged", "node1", reason.GroupUnmanaged), reports("web", reason.GroupUnmanaged)), Met, ""},
		{"an unmanaged group runs nowhere", webIs("unmanaged", "", reason.GroupUnmanaged), NotMet, reason.GroupUnmanaged},
		{"an unmanaged group was started by hand", all(webIs("unmanaged", "", reason.GroupUnmanaged), reports("web", reason.GroupByHand)), Met, ""},
	})
	checkEvaluations(t, Healthy([]string{"FENCE_DEVICE_FAILED", "NODE_AWAY"}), []evaluation{
		{"an ignored warning", reports("node1", reason.FenceDeviceFailed), Met, ""},
		{"an absent node cannot be ignored", node3Away, NotMet, reason.NodeAway},
	})
}

func TestStandingWarningsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/how-to/scripting.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, code := range standingWarnings {
		if !strings.Contains(string(page), "`"+string(code)+"`") {
			t.Errorf("docs/how-to/scripting.md does not list %s", code)
		}
		o := healthyCluster()
		reports("node1", code)(&o)
		if got := Healthy(nil).Evaluate(o); !slices.ContainsFunc(got.Ignored, func(f Finding) bool { return f.Code == string(code) }) {
			t.Errorf("%s is not reported as an ignored warning: %+v", code, got)
		}
	}
}

func TestNodeOnline(t *testing.T) {
	node3 := func(f func(*control.NodeStatus)) change { return func(o *Observation) { f(&o.Nodes[2]) } }
	for _, c := range []Condition{NodeOnline("node3"), Healthy(nil)} {
		checkEvaluations(t, c, []evaluation{
			{"on standby", node3(func(n *control.NodeStatus) { n.Mode = "standby" }), Met, ""},
			{"away", node3Away, NotMet, reason.NodeAway},
			{"lost", node3(func(n *control.NodeStatus) { n.State = "lost" }), NotMet, reason.NodeLost},
			{"being fenced", node3(func(n *control.NodeStatus) { n.State = "fencing" }), NotMet, reason.NodeFencing},
			{"never heard by a new leader", node3(func(n *control.NodeStatus) { n.AgeMS = -1 }), NotMet, reason.NodeLost},
			{"not heard since the wait began", node3(func(n *control.NodeStatus) { n.AgeMS = 1001 }), NotMet, reason.NodeLost},
			{"not a voter yet", node3(func(n *control.NodeStatus) { n.Voter = false }), NotMet, reason.NodeRejoining},
			{"entries in transit", node3(func(n *control.NodeStatus) { n.Behind = new(uint64(3)) }), Met, ""},
			{"catching up", node3(func(n *control.NodeStatus) { n.Behind = new(uint64(5000)) }), NotMet, reason.LogBehind},
			{"cut off from the log", reports("node3", reason.LogUnreached), NotMet, reason.LogUnreached},
		})
	}
	nonVoter := func(o *Observation) { o.Nodes[1].Voter = false }
	checkEvaluations(t, NodeOnline(""), []evaluation{
		{"the second of two nodes gets no vote", all(nonVoter, func(o *Observation) { o.Nodes = o.Nodes[:2] }), Met, ""},
		{"with a witness, the second node gets a vote", all(nonVoter, twoNodesWith(control.Witness{})), NotMet, reason.NodeRejoining},
		{"the fourth of four nodes gets no vote", all(nonVoter, func(o *Observation) {
			o.Nodes = append(o.Nodes, control.NodeStatus{Name: "node4", State: "online", Voter: true})
		}), Met, ""},
		{"two new nodes get their votes together", all(nonVoter, node3(func(n *control.NodeStatus) { n.Voter = false })), NotMet, reason.NodeRejoining},
		{"another node is away", node3Away, Met, ""},
		{"this node is joining", func(o *Observation) { o.Nodes[1].State = "joining" }, NotMet, reason.NodeNotUp},
	})
}

func TestSafeToStop(t *testing.T) {
	safe := func(o *Observation) { o.Nodes[1].SafeToStop = true }
	for _, c := range []Condition{SafeToStop(""), SafeToStop("node2")} {
		checkEvaluations(t, c, []evaluation{
			{"safe", safe, Met, ""},
			{"unsafe", func(o *Observation) { o.Nodes[1].NotSafeToStop = new(because(reason.UnsafeQuorum)) }, NotMet, reason.UnsafeQuorum},
			{"an older daemon omits the verdict", unchanged, NotMet, reason.UnsafeUnknown},
			{"the verdict is stale", all(safe, func(o *Observation) { o.Source = control.SourceStale }), Unavailable, reason.StatusUnconfirmed},
			{"another node may have just failed", all(safe, func(o *Observation) { o.Nodes[2].AgeMS = 1001 }), NotMet, reason.NodeLost},
			{"the verdict allows for an absent node", all(safe, node3Away), Met, ""},
		})
	}
}

func TestGroupRunning(t *testing.T) {
	checkEvaluations(t, GroupRunning("web", ""), []evaluation{
		{"another node is away", node3Away, Met, ""},
		{"failed", webIs("failed", "", reason.GroupFailed), NotMet, reason.GroupFailed},
		{"held", webIs("held", "node1", reason.WaitsForFence), NotMet, reason.WaitsForFence},
		{"about to restart", webPending(reason.Restarting), NotMet, reason.Restarting},
		{"set to stop", webSetToStop, NotMet, reason.GroupStopped},
		{"about to stop after a dependent group", webIs("running", "node1", reason.WaitsForAfterStop), NotMet, reason.WaitsForAfterStop},
		{"an inconclusive check", webIs("running", "node1", reason.MonitorUnsure), NotMet, reason.MonitorUnsure},
		{"an ignored failure", webIs("running", "node1", reason.FailedIgnored), NotMet, reason.FailedIgnored},
		{"a new resource fails", reports("web", reason.AddedFailed), NotMet, reason.AddedFailed},
		{"a resource has failed", func(o *Observation) {
			o.Groups[0].Resources[0].Failure = &control.ResourceFailure{Node: "node1", Text: "gone"}
		}, NotMet, reason.MonitorFailed},
		{"the owner was never heard", func(o *Observation) { o.Nodes[0].AgeMS = -1 }, NotMet, reason.NodeLost},
		{"unmanaged and down", all(webIs("unmanaged", "node1", reason.NodeMaintenance), func(o *Observation) {
			o.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Code: string(reason.NodeMaintenance)}}
		}), NotMet, reason.NodeMaintenance},
		{"at risk", func(o *Observation) {
			o.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDanger}}
		}, Met, ""},
	})
	checkEvaluations(t, GroupRunning("web", "node2"), []evaluation{
		{"elsewhere", unchanged, NotMet, reason.GroupRuns},
		{"there", webIs("running", "node2", reason.Moved), Met, ""},
		{"starting there", webIs("starting", "node2", reason.Starting), NotMet, reason.Starting},
		{"clones there", func(o *Observation) { o.Groups[0].RunsOn = []string{"node1", "node2"} }, Met, ""},
	})
}

func TestGroupStopped(t *testing.T) {
	checkEvaluations(t, GroupStopped("web"), []evaluation{
		{"stopped", webStopped, Met, ""},
		{"running", unchanged, NotMet, reason.GroupRuns},
		{"the stop has failed", all(webSetToStop, webIs("held", "node1", reason.StopFailed)), NotMet, reason.StopFailed},
		{"down but set to run", webIs("held", "", reason.NoCandidate), NotMet, reason.NoCandidate},
	})
}

func TestUnknownNames(t *testing.T) {
	for _, c := range []Condition{GroupRunning("db", ""), GroupStopped("db"), NodeOnline("node4")} {
		checkEvaluations(t, c, []evaluation{
			{"with a configuration", unchanged, UnknownName, reason.RefusedUnknown},
			{"before the first configuration", notConfigured, NotMet, reason.RefusedUnknown},
		})
		checkEvaluations(t, c.AllowingUnknownNames(), []evaluation{{"allowed", unchanged, NotMet, reason.RefusedUnknown}})
	}
	for _, c := range []Condition{NodeOnline("node4"), GroupRunning("web", "node4")} {
		checkEvaluations(t, c, []evaluation{
			{"not listed anywhere", unchanged, UnknownName, reason.RefusedUnknown},
			{"listed by a group", reports("node4", reason.NodeNotAdmitted), NotMet, reason.NodeNotAdmitted},
		})
	}
}
