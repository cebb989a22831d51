package operate

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources/postgresql"
)

const unreplicatedSlot = "the replication slots feed"

// changeReport changes the report of node n on its replica in group web.
func changeReport(n ids.Node, change func(*state.Copy)) func(*simCluster) {
	return func(w *simCluster) {
		r := w.state.Config.Group(web).Resources[0].ID
		c := *w.state.LatestReplicaReport(r, n)
		change(&c)
		applyAndSettle(state.ReplicaReport{Resource: r, Copy: c})(w)
	}
}

func reportUnreplicated(n ids.Node, what string) func(*simCluster) {
	return changeReport(n, func(c *state.Copy) { c.Unreplicated = what })
}

func replicatedWith(keys string) string {
	return strings.Replace(replicatedGroup, "{", "{"+keys+", ", 1)
}

// confirmProbes makes every node appear to have applied any entry.
func confirmProbes(w *simCluster) {
	for _, n := range allNodes {
		p := heartbeat.PeerView{Peer: n}
		p.Beat.Applied = math.MaxUint64
		w.peers = append(w.peers, p)
	}
}

func isLossRefusal(err error) bool {
	e, ok := errors.AsType[*control.Error](err)
	return ok && e.Code == string(reason.RefusedSwitchoverLoss) && strings.Contains(e.Action, "--accept-loss")
}

// TestLossySwitchoversAreRefused runs every command that moves a primary which has data of its own.
func TestLossySwitchoversAreRefused(t *testing.T) {
	const anchor = "  db: {nodes: [node1, node2], resources: [{systemd: db}]}\n"
	onlyNode2 := clusterText(strings.Replace(replicatedGroup, "node1, node2", "node2, node3", 1))
	const pinned = "  db: {nodes: [node1], resources: [{systemd: db}]}\n"
	separate := control.Operation{Kind: Apply, Text: clusterText(replicatedWith("apart: db") + pinned), Force: true}
	stop := applyAndSettle(state.GroupMode{Group: web, Stopped: true})
	for name, c := range map[string]struct {
		groups  string
		prepare func(*simCluster)
		op      control.Operation
	}{
		"move":                    {op: control.Operation{Kind: "group-move", Group: "web"}},
		"forced move":             {op: control.Operation{Kind: "group-move", Group: "web", To: "node2", Force: true}},
		"ban":                     {op: control.Operation{Kind: "group-ban", Group: "web", Node: "node1"}},
		"standby":                 {op: control.Operation{Kind: "node-standby", Node: "node1"}},
		"apply":                   {op: control.Operation{Kind: Apply, Text: onlyNode2, Force: true}},
		"dry run":                 {op: control.Operation{Kind: ApplyCheck, Text: onlyNode2}},
		"move of a stopped one":   {prepare: stop, op: control.Operation{Kind: "group-move", Group: "web", To: "node2"}},
		"move of a colocated one": {groups: replicatedWith("with: db") + anchor, op: control.Operation{Kind: "group-move", Group: "db"}},
		"start elsewhere": {prepare: sequence(stop, applyAndSettle(state.NodeMode{Node: node1, Standby: true})),
			op: control.Operation{Kind: "group-start", Group: "web"}},
		"standby while the other node is on standby": {prepare: applyAndSettle(state.NodeMode{Node: node2, Standby: true}),
			op: control.Operation{Kind: "node-standby", Node: "node1"}},
		"constraint during maintenance with a time limit": {groups: replicatedGroup + pinned, op: separate,
			prepare: applyAndSettle(state.NodeMaintenance{Node: node1, For: time.Hour})},
		"constraint while unmanaged with a time limit": {groups: replicatedGroup + pinned, op: separate,
			prepare: applyAndSettle(state.GroupManage{Group: web, Unmanaged: true, For: time.Hour})},
		"drain": {prepare: confirmProbes, op: control.Operation{Kind: NodeDrain, Node: "node1"}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.groups == "" {
				c.groups = replicatedGroup
			}
			w := groupState{groups: c.groups, prepare: sequence(setInSync(true), reportUnreplicated(node1, unreplicatedSlot))}.newWorld()
			if c.prepare != nil {
				c.prepare(w)
			}
			if w.setupErr != nil {
				t.Fatal(w.setupErr)
			}
			before := w.runsOn(web)
			_, err := w.operate(t.Context(), c.op)
			if w.settle(); !isLossRefusal(err) || !strings.Contains(err.Error(), unreplicatedSlot) || w.runsOn(web) != before {
				t.Fatalf("web runs on %q after: %v", w.runsOn(web), err)
			}
			c.op.AcceptLoss = true
			if _, err := w.operate(t.Context(), c.op); err != nil {
				t.Errorf("with --accept-loss: %v", err)
			}
		})
	}
}

// TestHarmlessCommandsNeedNoConsent checks the commands that leave such a primary where it is.
func TestHarmlessCommandsNeedNoConsent(t *testing.T) {
	w := groupState{groups: replicatedGroup + otherGroup, prepare: sequence(setInSync(true),
		applyAndSettle(state.Move{Group: web, To: node2}), applyAndSettle(state.Cleanup{Group: web}), reportUnreplicated(node2, unreplicatedSlot))}.newWorld()
	for _, op := range []control.Operation{
		{Kind: "group-move", Group: "db"},
		{Kind: "group-move", Group: "web", To: "node2"},
		{Kind: "node-standby", Node: "node1"},
		{Kind: "node-online", Node: "node1"},
		{Kind: "group-restart", Group: "web"},
		{Kind: Apply, Text: clusterText(strings.Replace(replicatedGroup, "web:", "renamed:", 1))},
		{Kind: Apply, Text: clusterText(replicatedGroup)},
		{Kind: "group-stop", Group: "web"},
		{Kind: "group-start", Group: "web"},
	} {
		if _, err := w.operate(t.Context(), op); err != nil {
			t.Fatalf("%s: %v", op.Kind, err)
		}
		if w.settle(); w.runsOn(web) == node1 {
			t.Fatalf("%s has moved the primary", op.Kind)
		}
	}
	if w.runsOn(web) != node2 || w.setupErr != nil {
		t.Errorf("web runs on %q: %v", w.runsOn(web), w.setupErr)
	}
}

// TestStartWaitsForUnreplicatedData checks that the replica that starts first does not become the primary.
func TestStartWaitsForUnreplicatedData(t *testing.T) {
	w := groupState{groups: replicatedGroup, prepare: sequence(setInSync(true), reportUnreplicated(node1, unreplicatedSlot),
		applyAndSettle(state.GroupMode{Group: web, Stopped: true}), reportReplica(node1, state.CopyStopped), applyAndSettle(state.GroupMode{Group: web}))}.newWorld()
	if n := w.runsOn(web); n != "" {
		t.Fatalf("web has started on %s", n)
	}
	if reportReplica(node1, state.CopyReady)(w); w.runsOn(web) != node1 {
		t.Errorf("web runs on %q", w.runsOn(web))
	}
}

// TestFailbackLosesNothing checks that a failback waits while it would lose data, and that a shutdown does not.
func TestFailbackLosesNothing(t *testing.T) {
	const anchor = "  db: {nodes: [node1, node2], failback: true, resources: [{ip: 10.1.0.50/24, interface: eth0}]}\n"
	for name, c := range map[string]struct {
		groups string
		moved  ids.Group
		node   ids.Node
		change func(*state.Copy)
	}{
		"slot":           {replicatedWith("failback: true"), web, node2, func(c *state.Copy) { c.Unreplicated = unreplicatedSlot }},
		"missing copy":   {replicatedWith("failback: true"), web, node1, func(c *state.Copy) { c.Cause = state.CauseMissingSlots }},
		"with an anchor": {replicatedWith("with: db") + anchor, "db", node2, func(c *state.Copy) { c.Unreplicated = unreplicatedSlot }},
	} {
		t.Run(name, func(t *testing.T) {
			w := groupState{groups: c.groups, prepare: sequence(setInSync(true), applyAndSettle(state.Move{Group: c.moved, To: node2}),
				changeReport(c.node, c.change), applyAndSettle(state.Cleanup{Group: c.moved}))}.newWorld()
			if why := findGroupView(w.plan().Groups, c.moved).Reason; w.runsOn(web) != node2 || !strings.Contains(why.Text(), "would not lose the replication slots") {
				t.Fatalf("web runs on %q: %s", w.runsOn(web), why.Text())
			}
			shutDown := w.clone()
			applyAndSettle(state.NodeLeave{Inc: w.state.Node(node2).Up})(shutDown)
			changeReport(c.node, func(c *state.Copy) { c.Unreplicated, c.Cause = "", "" })(w)
			if w.runsOn(web) != node1 || shutDown.runsOn(web) != node1 {
				t.Errorf("web runs on %q without the slot, and on %q after a shutdown", w.runsOn(web), shutDown.runsOn(web))
			}
		})
	}
}

// TestPrimaryIsAskedForItsLoss checks that the primary's answer counts, and the Raft log only if there is none.
func TestPrimaryIsAskedForItsLoss(t *testing.T) {
	w := groupState{groups: replicatedGroup, prepare: reportUnreplicated(node1, "reported")}.newWorld()
	conf := w.state.Config.Group(web).Resources[0]
	conf.OCF, conf.Other = nil, state.NewOther(postgresql.Kind.Name, struct{}{})
	for answer, want := range map[string]string{`"asked"`: "asked", `""`: "", "": "reported"} {
		r := Operations{Options: Options{AskReplicaOn: func(context.Context, ids.Node, ids.Resource, []string) (string, error) { return answer, nil }}}
		if got := r.switchoverLoss(t.Context(), &w.state, switchover{&conf, node1, node2}); got != want {
			t.Errorf("answer %s: got %q, want %q", answer, got, want)
		}
	}
}
