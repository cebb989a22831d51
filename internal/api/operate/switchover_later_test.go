package operate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// These tests cover the switchovers that happen later than the command that causes them.

func (w *simCluster) mustOperate(t *testing.T, op control.Operation) {
	t.Helper()
	if _, err := w.operate(t.Context(), op); err != nil || w.setupErr != nil {
		t.Fatalf("%s: %v, setup: %v", op.Kind, err, w.setupErr)
	}
	w.settle()
}

// expectWaitingSwitchover checks that web runs on node n, and that a warning says why.
func (w *simCluster) expectWaitingSwitchover(t *testing.T, n ids.Node) {
	t.Helper()
	warns := slices.ContainsFunc(w.plan().Conditions, func(c plan.Condition) bool {
		return c.Reason.Code.Has(reason.NeedsRepair) && strings.Contains(c.Reason.Text(), unreplicatedSlot) && strings.Contains(c.Reason.Advice(), "--accept-loss")
	})
	if w.runsOn(web) != n || !warns || w.setupErr != nil {
		t.Fatalf("web runs on %q, want %s with a warning; setup: %v\n%s", w.runsOn(web), n, w.setupErr, plan.Render(w.plan()))
	}
}

// TestEndOfMaintenanceLosesNothing applies a change while picket may not act, and creates a slot before it may again.
func TestEndOfMaintenanceLosesNothing(t *testing.T) {
	for name, c := range map[string]struct{ begin, end control.Operation }{
		"group manage": {control.Operation{Kind: "group-unmanage", Group: "web"}, control.Operation{Kind: "group-manage", Group: "web"}},
		"node online":  {control.Operation{Kind: "node-maintenance", Node: "node1"}, control.Operation{Kind: "node-online", Node: "node1"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := groupState{groups: replicatedGroup, prepare: setInSync(true)}.newWorld()
			w.mustOperate(t, c.begin)
			w.mustOperate(t, control.Operation{Kind: Apply, Text: clusterText(strings.Replace(replicatedGroup, "node1, node2", "node2, node3", 1))})
			reportUnreplicated(node1, unreplicatedSlot)(w)
			c.end.Force = true
			if _, err := w.operate(t.Context(), c.end); !isLossRefusal(err) {
				t.Fatalf("got %v", err)
			}
			c.end.AcceptLoss = true
			if w.mustOperate(t, c.end); w.runsOn(web) != node2 {
				t.Errorf("with --accept-loss, web runs on %q", w.runsOn(web))
			}
		})
	}
}

// TestDelayedMoveLosesNothing creates a slot while a move is waiting for its target.
func TestDelayedMoveLosesNothing(t *testing.T) {
	const anchor = "  db: {nodes: [node1, node2], resources: [{systemd: db}]}\n"
	for moved, groups := range map[string]string{"web": replicatedGroup, "db": replicatedWith("with: db") + anchor} {
		t.Run(moved, func(t *testing.T) {
			move := control.Operation{Kind: "group-move", Group: moved, To: "node2"}
			prepare := func(isAccepted bool) *simCluster {
				w := groupState{groups: groups, prepare: setInSync(true)}.newWorld()
				move.AcceptLoss = isAccepted
				if _, err := w.operate(t.Context(), move); err != nil {
					t.Fatal(err)
				}
				w.apply(state.NodeMode{Node: node2, Standby: true})
				sequence(reportUnreplicated(node1, unreplicatedSlot), applyAndSettle(state.NodeMode{Node: node2}))(w)
				return w
			}
			if w := prepare(true); w.runsOn(web) != node2 {
				t.Errorf("after a move with --accept-loss, web runs on %q", w.runsOn(web))
			}
			w := prepare(false)
			w.expectWaitingSwitchover(t, node1)
			for name, end := range map[string]func(*simCluster){
				"the slot is dropped":  reportUnreplicated(node1, ""),
				"the node shuts down":  applyAndSettle(state.NodeLeave{Inc: w.state.Node(node1).Up}),
				"the node is emptied":  applyAndSettle(state.NodeMode{Node: node1, Standby: true}),
				"the loss is accepted": func(w *simCluster) { move.AcceptLoss = true; w.mustOperate(t, move) },
			} {
				w := w.clone()
				if end(w); w.runsOn(web) != node2 {
					t.Errorf("after %s, web runs on %q", name, w.runsOn(web))
				}
			}
		})
	}
}

// TestConsentCoversOneSwitchover checks a move that remains in effect, and would bring the group back to its target.
func TestConsentCoversOneSwitchover(t *testing.T) {
	w := groupState{groups: replicatedWith("failback: true"), prepare: setInSync(true)}.newWorld()
	w.mustOperate(t, control.Operation{Kind: "group-move", Group: "web", To: "node2", AcceptLoss: true})
	sequence(applyAndSettle(state.NodeMode{Node: node2, Standby: true}), reportUnreplicated(node1, unreplicatedSlot), applyAndSettle(state.NodeMode{Node: node2}))(w)
	w.expectWaitingSwitchover(t, node1)
}

// TestRollbackLosesNothing rolls back the change that has added the primary's node to its group and replaced a virtual IP.
func TestRollbackLosesNothing(t *testing.T) {
	const data = "{ocf: 'pacemaker:Stateful', promote: true}"
	for name, c := range map[string]struct {
		groups  string
		address ids.Group
	}{
		"one group":       {"  web: {nodes: NODES, resources: [" + data + ", {ip: ADDRESS/24, interface: eth0}]}\n", web},
		"with an address": {"  web: {nodes: NODES, resources: [" + data + "]}\n  db: {nodes: NODES, with: web, resources: [{ip: ADDRESS/24, interface: eth0}]}\n", "db"},
	} {
		t.Run(name, func(t *testing.T) {
			with := func(nodes, address string) string {
				return strings.NewReplacer("NODES", nodes, "ADDRESS", address).Replace(c.groups)
			}
			w := groupState{groups: with("[node1, node3]", "10.1.0.50")}.newWorld()
			w.mustOperate(t, control.Operation{Kind: ApplyUnconfirmed, For: time.Minute, Text: clusterText(with("[node1, node2, node3]", "10.1.0.51"))})
			sequence(setInSync(true), applyAndSettle(state.Move{Group: web, To: node2}), reportUnreplicated(node2, unreplicatedSlot),
				applyAndSettle(state.ConfigRollback{Revision: w.state.Revision, Elapsed: time.Minute}))(w)
			w.expectWaitingSwitchover(t, node2)
			if held := state.JoinResources(w.state.Group(c.address).Held); w.runsOn(c.address) != node2 || !strings.Contains(held, "10.1.0.50") {
				t.Errorf("%s runs on %q with %s", c.address, w.runsOn(c.address), held)
			}
			if _, err := w.operate(t.Context(), control.Operation{Kind: Apply, Text: w.state.Config.Source + "# edited\n"}); !isLossRefusal(err) {
				t.Errorf("another apply: %v", err)
			}
			failed := w.clone()
			if applyAndSettle(state.NodeLeave{Inc: w.state.Node(node2).Up})(failed); failed.runsOn(c.address) != node1 {
				t.Errorf("after a shutdown, %s runs on %q", c.address, failed.runsOn(c.address))
			}
			if w.mustOperate(t, control.Operation{Kind: "group-move", Group: "web", AcceptLoss: true}); w.runsOn(web) != node1 || w.runsOn(c.address) != node1 {
				t.Errorf("with --accept-loss, the groups run on %q and %q", w.runsOn(web), w.runsOn(c.address))
			}
		})
	}
}
