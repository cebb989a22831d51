package waitfor

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// accepted returns op as a command that healthyCluster has accepted as Raft log entry 40.
func accepted(op control.Operation) Command {
	return Command{Operation: op, Answer: control.Answer{Index: 40}, Before: healthyCluster().Status}
}

// webReassignedTo makes web run on a node under an epoch that is newer than the command.
func webReassignedTo(node string) change {
	return all(webIs("running", node, reason.OnlyCandidate), func(o *Observation) { o.Groups[0].Epoch = 45 })
}

func otherGroup(state string, code reason.Code) change {
	return func(o *Observation) {
		o.Groups = append(o.Groups, control.GroupStatus{Name: "db", Wanted: "started", State: state, Reason: because(code)})
	}
}

var (
	webFailed   = webIs("failed", "", reason.GroupFailed)
	webHomeless = webIs("held", "", reason.NoCandidate)
)

func TestStartAndStop(t *testing.T) {
	c := accepted(control.Operation{Group: "web"})
	checkEvaluations(t, c.GroupStarted(), []evaluation{
		{"running", unchanged, Met, ""},
		{"starting", webIs("starting", "node1", reason.Starting), NotMet, reason.Starting},
		{"without a node", webHomeless, NotMet, reason.NoCandidate},
		{"failed everywhere", webFailed, Failed, reason.GroupFailed},
		{"its failure is ignored", webIs("running", "node1", reason.FailedIgnored), Failed, reason.FailedIgnored},
		{"stopped again", webStopped, Failed, reason.GroupStopped},
		{"removed", func(o *Observation) { o.Groups = nil }, Failed, reason.Removed},
	})
	clone := func(state string) change {
		return webReplica(control.CopyStatus{Resource: "ocf:x", Kind: "cloned", Node: "node2", State: state})
	}
	checkEvaluations(t, c.GroupStopped(), []evaluation{
		{"stopped", all(webStopped, clone("stopped")), Met, ""},
		{"not begun", all(webSetToStop, webPending(reason.Releasing)), NotMet, reason.Releasing},
		{"a clone still runs", all(webStopped, clone("ready")), NotMet, reason.Releasing},
		{"started again", unchanged, Failed, reason.GroupRuns},
	})
	checkEvaluations(t, c.GroupSettled(), []evaluation{
		{"running", unchanged, Met, ""},
		{"stopped", webStopped, Met, ""},
		{"failed again", webFailed, Failed, reason.GroupFailed},
	})
}

func TestGroupRestarted(t *testing.T) {
	newStart := func(o *Observation) { o.Groups[0].Since = time.Unix(100, 0) }
	checkEvaluations(t, accepted(control.Operation{Group: "web"}).GroupRestarted(), []evaluation{
		{"not begun", webPending(reason.Restarting), NotMet, reason.Restarting},
		{"not begun, on an older daemon", unchanged, NotMet, reason.Restarting},
		{"only an earlier restart has ended", all(newStart, webPending(reason.Restarting)), NotMet, reason.Restarting},
		{"complete", newStart, Met, ""},
		{"started again on the same node", webReassignedTo("node1"), Met, ""},
		{"failed over", webReassignedTo("node2"), Failed, reason.GroupRuns},
	})
}

func TestGroupMoved(t *testing.T) {
	requested := func(o *Observation) { o.Groups[0].MoveTo = "node2" }
	c := accepted(control.Operation{Group: "web"})
	c.Answer.To = "node2"
	checkEvaluations(t, c.GroupMoved(), []evaluation{
		{"delayed", requested, NotMet, reason.GroupRuns},
		{"stopping", all(requested, webIs("stopping", "node1", reason.Releasing)), NotMet, reason.Releasing},
		{"complete", webReassignedTo("node2"), Met, ""},
		{"canceled", unchanged, Failed, reason.GroupRuns},
		{"back on the old node", webReassignedTo("node1"), Failed, reason.GroupRuns},
		{"on a third node", all(requested, webReassignedTo("node3")), Failed, reason.GroupRuns},
		{"stopped", all(requested, webStopped), Failed, reason.GroupStopped},
	})
	// An older daemon reports neither the target nor the pending move.
	checkEvaluations(t, accepted(control.Operation{Group: "web", To: "node2"}).GroupMoved(), []evaluation{
		{"not begun", unchanged, NotMet, reason.GroupRuns},
		{"complete", webReassignedTo("node2"), Met, ""},
	})
	checkEvaluations(t, accepted(control.Operation{Group: "web"}).GroupMoved(), []evaluation{
		{"not begun", unchanged, NotMet, reason.GroupRuns},
		{"complete", webReassignedTo("node3"), Met, ""},
		{"back on the old node", webReassignedTo("node1"), Failed, reason.GroupRuns},
	})
}

func TestMovingOffANode(t *testing.T) {
	c := accepted(control.Operation{Group: "web", Node: "node1"})
	standby := func(o *Observation) { o.Nodes[0].Mode = "standby" }
	for _, cond := range []Condition{c.GroupBanned(), c.NodeEvacuated()} {
		checkEvaluations(t, cond, []evaluation{
			{"not begun", standby, NotMet, reason.GroupRuns},
			{"unmanaged", all(standby, webIs("unmanaged", "node1", reason.GroupUnmanaged)), NotMet, reason.GroupUnmanaged},
			{"starting elsewhere", all(standby, webIs("starting", "node2", reason.Starting)), NotMet, reason.Starting},
			{"without a node", all(standby, webHomeless), NotMet, reason.NoCandidate},
			{"failed elsewhere", all(standby, webFailed), Failed, reason.GroupFailed},
			{"complete", all(standby, webReassignedTo("node2")), Met, ""},
			{"an unrelated group has failed", all(standby, webReassignedTo("node2"), otherGroup("failed", reason.GroupFailed)), Met, ""},
		})
	}
	checkEvaluations(t, c.NodeEvacuated(), []evaluation{{"standby has ended", unchanged, Failed, reason.Eligible}})
	repeated := Command{Operation: c.Operation, Answer: control.Answer{Down: []string{"web"}}}
	checkEvaluations(t, repeated.NodeEvacuated(), []evaluation{
		{"still without a node", all(standby, webHomeless), NotMet, reason.NoCandidate},
		{"another group is still starting", all(standby, webReassignedTo("node2"), otherGroup("starting", reason.Starting)), NotMet, reason.Starting},
	})
}

func TestNodeCommands(t *testing.T) {
	c := accepted(control.Operation{Node: "node1"})
	node1Is := func(state string) change { return func(o *Observation) { o.Nodes[0].State = state } }
	checkEvaluations(t, c.NodeFenced(), []evaluation{
		{"unconfirmed", all(node1Is("fencing"), webIs("held", "node1", reason.WaitsForFence)), NotMet, reason.NodeFencing},
		{"failing over", all(node1Is("fenced"), webIs("starting", "node2", reason.Starting)), NotMet, reason.Starting},
		{"complete", all(node1Is("fenced"), webReassignedTo("node2")), Met, ""},
		{"back on the rebooted node", webReassignedTo("node1"), Met, ""},
	})
	checkEvaluations(t, c.NodeAvailable(), []evaluation{
		{"complete", unchanged, Met, ""},
		{"still booting", node1Is("joining"), NotMet, reason.NodeNotUp},
		{"a group fails back", webPending(reason.Releasing), NotMet, reason.Releasing},
		{"quarantined", reports("node1", reason.NodeQuarantined), Failed, reason.NodeQuarantined},
	})
	forgotten := func(o *Observation) { o.Nodes = o.Nodes[1:] }
	removed := all(forgotten, func(o *Observation) { o.Quorum.Voters = 2 })
	checkEvaluations(t, c.NodeRemoved(), []evaluation{
		{"still in the Raft configuration", forgotten, NotMet, reason.NodeRemoved},
		{"the key is being replaced", all(removed, func(o *Observation) { o.RotatingKey = true }), NotMet, reason.KeyRotating},
		{"complete", removed, Met, ""},
		{"the witness votes instead", all(forgotten, func(o *Observation) { o.Witness = &control.Witness{Epoch: "e"} }), Met, ""},
	})
}

func TestClusterCommands(t *testing.T) {
	c := accepted(control.Operation{})
	checkEvaluations(t, c.KeysRotated(), []evaluation{
		{"complete", unchanged, Met, ""},
		{"in progress", func(o *Observation) { o.RotatingKey = true }, NotMet, reason.KeyRotating},
		{"a node lacks the CA", reports("node1", reason.CANotTaken), NotMet, reason.CANotTaken},
	})
	checkEvaluations(t, c.WitnessInUse(), []evaluation{
		{"stored", twoNodesWith(control.Witness{Epoch: "e"}), Met, ""},
		{"still at the old witness", twoNodesWith(control.Witness{Epoch: "e", Moving: true}), NotMet, reason.VoteSpent},
		{"a single node", func(o *Observation) { o.Nodes, o.Witness = o.Nodes[:1], &control.Witness{} }, Met, ""},
	})
	c.Answer.Revision = 1
	checkEvaluations(t, c.ConfigurationInEffect(), []evaluation{
		{"complete", unchanged, Met, ""},
		{"a resource is being added", webPending(reason.ConfigChanged), NotMet, reason.ConfigChanged},
		{"a new group is starting", otherGroup("starting", reason.Starting), NotMet, reason.Starting},
		{"a new resource fails", reports("web", reason.AddedFailed), Failed, reason.AddedFailed},
		{"rolled back", func(o *Observation) { o.Revision = 48 }, Failed, reason.ConfigChanged},
	})
}
