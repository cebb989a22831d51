package operate

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// effectCase is one operation in one scenario, with the cluster before the operation and after it has settled
// again.
type effectCase struct {
	op            control.Operation
	node          ids.Node
	before, after *simCluster
}

// verbEffect describes how to run a verb and which effect it promises.
type verbEffect struct {
	kind, variant string
	// perNode runs the operation once for node1 and once for node2.
	perNode bool
	// actsEveryTime is true if repeating the operation is not expected to leave the cluster unchanged.
	actsEveryTime bool
	// fill completes the operation, which has its kind, group web and the node.
	fill func(*control.Operation, *simCluster)
	// achieved reports whether the promised effect has happened. If it is nil, the effect is outside the
	// planner and the state machine, and only refusals are checked.
	achieved func(effectCase) bool
}

// readOnly lists the verbs that change nothing in the cluster.
var readOnly = []string{ApplyCheck, BootstrapProgress, tokenList.Kind, webList.Kind, fenceTest.Kind, alertsTest.Kind}

var effects = []verbEffect{
	{kind: "group-start", achieved: func(c effectCase) bool {
		return c.after.runsOn(web) != "" && findGroupView(c.after.plan().Groups, web).Reason.Code != reason.FailedIgnored
	}},
	{kind: "group-stop", achieved: func(c effectCase) bool { return c.after.state.Group(web).Epoch == 0 }},
	{kind: "group-restart", actsEveryTime: true, achieved: func(c effectCase) bool {
		return c.after.restarts > c.before.restarts && c.after.state.Group(web).Epoch == c.before.state.Group(web).Epoch
	}},
	{kind: "group-move", perNode: true, fill: moveTo, achieved: runsOnNode},
	{kind: "group-move", variant: "--for", perNode: true, achieved: runsOnNode,
		fill: func(op *control.Operation, w *simCluster) { moveTo(op, w); op.For = time.Hour }},
	{kind: "group-move", variant: "without --to", actsEveryTime: true, achieved: func(c effectCase) bool {
		return c.after.runsOn(web) != "" && c.after.runsOn(web) != c.before.state.Group(web).Owner.Node
	}},
	{kind: "group-ban", perNode: true, achieved: func(c effectCase) bool {
		return c.after.state.Group(web).BanFrom(c.node) != nil && c.hasMovedOff(web)
	}},
	{kind: "group-unban", achieved: func(c effectCase) bool { return len(c.after.state.Group(web).Bans) == 0 && c.isSettled(web) }},
	{kind: "group-unban", variant: "--node", perNode: true, achieved: func(c effectCase) bool { return c.after.state.Group(web).BanFrom(c.node) == nil && c.isSettled(web) }},
	{kind: "group-cleanup", achieved: func(c effectCase) bool { return c.after.state.Group(web).Halted == "" && c.isSettled(web) }},
	{kind: "group-unmanage", achieved: func(c effectCase) bool { return c.after.state.Group(web).Unmanaged && c.isUntouched(web) }},
	{kind: "group-manage", achieved: func(c effectCase) bool {
		return !c.after.state.IsUnmanaged(c.after.state.Group(web)) && c.isSettled(web)
	}},
	{kind: "group-accept-loss", perNode: true,
		fill: func(op *control.Operation, w *simCluster) {
			if r, behind := w.state.OutOfSyncResource(w.state.Config.Group(web), ids.Node(op.Node)); behind != nil {
				op.Loss, _ = w.state.DataLoss(r, behind.Node)
			}
		},
		achieved: func(c effectCase) bool {
			_, behind := c.after.state.OutOfSyncResource(c.after.state.Config.Group(web), c.node)
			return behind == nil && c.isSettled(web)
		}},

	{kind: "node-standby", perNode: true, achieved: func(c effectCase) bool { return c.after.state.Node(c.node).Standby && c.allOwnedGroups(c.hasMovedOff) }},
	{kind: "node-maintenance", perNode: true, achieved: func(c effectCase) bool {
		return c.after.state.Node(c.node).Maintenance && c.allOwnedGroups(c.isUntouched)
	}},
	{kind: "node-online", perNode: true, achieved: isAvailable},
	{kind: NodeUndrain, perNode: true, achieved: func(c effectCase) bool { return c.after.state.Drain.Node != c.node }},
	{kind: NodeDrain, perNode: true}, // One operation is only one step of a drain. Packages plan and sim test the whole.
	{kind: "node-clear", perNode: true, achieved: isAvailable},
	{kind: "node-remove", perNode: true, achieved: isNodeRemoved},
	{kind: "node-remove", variant: "after apply", perNode: true, achieved: isNodeRemoved, fill: func(op *control.Operation, w *simCluster) {
		w.configure(clusterText("  web: {nodes: [node3], resources: [{systemd: web}]}\n"))
		w.settle()
	}},
	{kind: "fence", perNode: true, achieved: isFenced},
	{kind: "fence-confirm", perNode: true, achieved: func(c effectCase) bool { return !c.after.isBeingFenced(c.node) && c.allOwnedGroups(c.hasMovedOff) }},
	{kind: FenceDrill, actsEveryTime: true, perNode: true, fill: func(op *control.Operation, _ *simCluster) { op.Device = "ipmi-1" }, achieved: isFenced},

	{kind: Apply, variant: "adding a group", achieved: func(c effectCase) bool { return c.isApplied() && c.after.runsOn("new") != "" },
		fill: func(op *control.Operation, w *simCluster) {
			op.Text = w.state.Config.Source + "  new: {nodes: [node1], resources: [{systemd: new}]}\n"
		}},
	{kind: Apply, variant: "changing a group",
		fill: func(op *control.Operation, w *simCluster) {
			op.Text = strings.Replace(w.state.Config.Source, "systemd: web", "systemd: www", 1)
		},
		achieved: func(c effectCase) bool {
			was, conf, g := c.before.state.Config.Group(web), c.after.state.Config.Group(web), c.after.state.Group(web)
			return c.isApplied() && (reflect.DeepEqual(was, conf) ||
				c.isSettled(web) && (g.Epoch == 0 || state.SameResources(g.Held, conf.Resources) && !c.after.state.IsUnmanaged(g)))
		}},
	{kind: Apply, variant: "removing all groups",
		fill:     func(op *control.Operation, _ *simCluster) { op.Text = clusterText("  {}\n") },
		achieved: func(c effectCase) bool { return c.isApplied() && len(c.after.state.Groups) == 0 }},
	{kind: Rollback, fill: func(op *control.Operation, w *simCluster) { op.Target = w.state.History[0].Revision },
		achieved: func(c effectCase) bool { return c.after.state.Config.Source == c.before.state.History[0].Source }},
	{kind: ApplyUnconfirmed, achieved: func(c effectCase) bool { return c.isApplied() && c.after.state.Confirmation != nil },
		fill: func(op *control.Operation, w *simCluster) {
			op.Text, op.For = w.state.Config.Source+"# a comment\n", time.Hour
		}},
	{kind: ConfigConfirm, fill: beginConfirmation,
		achieved: func(c effectCase) bool {
			return c.after.state.Confirmation == nil && c.after.state.RolledBack.Entry == 0
		}},
	{kind: ConfigCancel, fill: beginConfirmation,
		achieved: func(c effectCase) bool {
			return c.after.state.Confirmation == nil && c.after.state.RolledBack.Entry != 0
		}},
	{kind: "token-create", actsEveryTime: true, achieved: func(c effectCase) bool { return len(c.after.state.UsableTokens(time.Now().UnixMilli())) == 2 }},
	{kind: "token-revoke", fill: func(op *control.Operation, _ *simCluster) { op.Text = state.TokenID(validTokenHash) },
		achieved: func(c effectCase) bool { return len(c.after.state.UsableTokens(time.Now().UnixMilli())) == 0 }},
	{kind: BootstrapInstall, fill: func(op *control.Operation, _ *simCluster) { op.Text = testSecretRecord() },
		achieved: func(c effectCase) bool { return c.after.state.Bootstrap.Secret.Key != "" }},
	{kind: bootstrapRevoke.Kind, fill: installTestSecret, achieved: func(c effectCase) bool { return c.after.state.Bootstrap.Secret.Key == "" }},
	{kind: upgradePostpone.Kind, actsEveryTime: true, fill: func(_ *control.Operation, w *simCluster) { w.state.Format-- }},
	{kind: finalizeKind, fill: func(_ *control.Operation, w *simCluster) { w.state.Format-- },
		achieved: func(c effectCase) bool { return c.after.state.FormatEnabled(state.Format) }},

	// Packages members, logins, machine, replicas and core implement and test these verbs.
	{kind: "key-rotate"},
	{kind: "ca-rotate"},
	{kind: Reload},
	{kind: WebToken},
	{kind: "web-revoke", fill: func(op *control.Operation, _ *simCluster) { op.Text = "0123abcd" }},
	{kind: "replica-call"},
	{kind: "watchdog-drill", perNode: true},
	{kind: "witness-use", fill: func(op *control.Operation, _ *simCluster) { op.Text = "nfs:filer:/picket" }},
	{kind: "witness-overrule", perNode: true},
}

// beginConfirmation applies the active configuration again, with another comment and a time limit.
func beginConfirmation(_ *control.Operation, w *simCluster) {
	c := w.state.Config
	c.Source += "# a comment\n"
	w.apply(state.ConfigSet{Base: w.state.Revision, Config: c, ConfirmWithin: time.Hour})
}

func moveTo(op *control.Operation, _ *simCluster) { op.To, op.Node = op.Node, "" }

func runsOnNode(c effectCase) bool { return c.after.runsOn(web) == c.node }

func isNodeRemoved(c effectCase) bool { return c.after.state.Node(c.node) == nil }

func isFenced(c effectCase) bool {
	return c.after.state.IsMarkedForFencing(c.node, c.before.state.Node(c.node).Up.Boot) && !c.after.isBeingFenced(c.node) && c.allOwnedGroups(c.hasMovedOff)
}

// isAvailable reports whether the planner would give a new group to the node. It is always true for a witness,
// which runs no groups.
func isAvailable(c effectCase) bool {
	n := c.after.state.Node(c.node)
	if n.Role == state.Witness {
		return true
	}
	probe := c.after.clone()
	conf := probe.state.Config
	conf.Groups = append(slices.Clone(conf.Groups), state.GroupConfig{
		Name: "zprobe", Nodes: []ids.Node{c.node, node3}, StartTimeout: time.Second, StopTimeout: time.Second,
		Resources: []state.ResourceConfig{{ID: "script:/probe", Monitor: time.Second, Script: &state.ScriptResource{Path: "/probe"}}},
	})
	probe.apply(state.ConfigSet{Base: probe.state.Revision, Config: conf})
	probe.decide()
	return probe.state.Group("zprobe").Owner.Node == c.node
}

func (c effectCase) isApplied() bool { return c.after.state.Config.Source == c.op.Text }

// isSettled reports whether a group runs, or is stopped if that was requested.
func (c effectCase) isSettled(name ids.Group) bool {
	if g := c.after.state.Group(name); g.Stopped {
		return g.Epoch == 0
	}
	return c.after.runsOn(name) != ""
}

// hasMovedOff reports whether a group is not on the node, and is served elsewhere if it was there before.
func (c effectCase) hasMovedOff(name ids.Group) bool {
	g := c.after.state.Group(name)
	return g.Owner.Node != c.node && (c.before.state.Group(name).Owner.Node != c.node || g.Stopped || c.after.runsOn(name) != "")
}

// isUntouched reports whether picket has neither started nor stopped a group, and does not fence its owner.
func (c effectCase) isUntouched(name ids.Group) bool {
	was, is := c.before.state.Group(name), c.after.state.Group(name)
	return is.Epoch == was.Epoch && !c.after.state.IsMarkedForFencing(is.Owner.Node, is.Owner.Boot)
}

// allOwnedGroups reports whether a condition holds for every group that the node owned before the operation.
func (c effectCase) allOwnedGroups(holds func(ids.Group) bool) bool {
	return !slices.ContainsFunc(c.before.ownedGroups(c.node), func(g ids.Group) bool { return !holds(g) })
}

var testCA = sync.OnceValue(func() pki.CA {
	ca, err := pki.NewClusterCA("prod", time.Now())
	if err != nil {
		panic(err)
	}
	return ca
})

type scenario struct {
	name  string
	world *simCluster
}

// allScenarios returns every group state, and every state of either node while web runs. The slow tier combines
// each group state with each node state, as far as the state machine allows that.
func allScenarios(t *testing.T) (out []scenario) {
	for i, g := range groupStates {
		base := g.newWorld()
		if v := findGroupView(base.plan().Groups, web); base.setupErr != nil || v.State != g.wantState || v.Reason.Code != g.wantReason {
			t.Errorf("web is not %s: %v\n%s", g.name, base.setupErr, plan.Render(base.plan()))
		}
		out = append(out, scenario{"web " + g.name, base})
		if i > 0 && !tier.Slow {
			continue
		}
		for _, ns := range nodeStates {
			for _, n := range []ids.Node{node1, node2} {
				w := base.clone()
				ns.prepare(w, n)
				if w.setupErr == nil && w.hasQuorum() && findNodeView(w.plan().Nodes, n).State == ns.wantState {
					out = append(out, scenario{fmt.Sprintf("web %s, %s %s", g.name, n, ns.name), w})
				} else if i == 0 {
					t.Errorf("%s is not %s: %v\n%s", n, ns.name, w.setupErr, plan.Render(w.plan()))
				}
			}
		}
	}
	noQuorum := out[0].world.clone()
	sequence(loseMachine(node1, false), loseMachine(node2, false))(noQuorum)
	return append(out, scenario{"no quorum", noQuorum})
}

// TestEffects runs every verb that changes the cluster in every state of a group and of a node. An operation
// must be refused without a change, or have its effect, or report what it waits for. It must not report a wait
// if the effect happens.
func TestEffects(t *testing.T) {
	for _, v := range Verbs() {
		if !slices.Contains(readOnly, v.Kind) && !slices.ContainsFunc(effects, func(e verbEffect) bool { return e.kind == v.Kind }) {
			t.Errorf("verb %s needs a row in effects", v.Kind)
		}
	}
	all, total := allScenarios(t), map[string]int{}
	for _, e := range effects {
		t.Run(strings.TrimSpace(e.kind+" "+e.variant), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, effective := []ids.Node{""}, false
				if e.perNode {
					nodes = []ids.Node{node1, node2}
				}
				for _, s := range all {
					for _, n := range nodes {
						outcome, err := e.evaluate(t, s.world, n)
						if err != nil {
							t.Errorf("%s; operation on %q: %v", s.name, n, err)
						}
						total[outcome]++
						effective = effective || outcome == "effective"
					}
				}
				if e.achieved != nil && !effective {
					t.Error("the operation takes effect in no scenario")
				}
			})
		})
	}
	for _, outcome := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%d scenes: %d cells %s", len(all), total[outcome], outcome)
	}
}

// describeCauses describes the cluster before and after the operation. The text contains every reason code that
// applies, in brackets.
func (c effectCase) describeCauses() string {
	text := plan.Render(c.before.plan()) + plan.Render(c.after.plan())
	for _, g := range c.after.state.Groups {
		text += fmt.Sprintf("group %s last changed [%s]\n", g.Name, g.Why)
	}
	for _, n := range c.after.state.Nodes {
		if n.Leaving {
			text += fmt.Sprintf("node %s shuts down [%s] [%s]\n", n.Name, reason.CleanStop, reason.NodeLeft)
		}
	}
	return text
}

// checkRepeat runs an operation that has just succeeded a second time. Unless the verb acts every time, that must
// succeed without a log entry.
func (e verbEffect) checkRepeat(t *testing.T, c effectCase) error {
	if e.actsEveryTime {
		return nil
	}
	again := c.after.clone()
	a, err := again.operate(t.Context(), c.op)
	if refusal, ok := errors.AsType[*control.Error](err); ok && refusal.Code == string(reason.RefusedAlive) {
		return nil // The first confirmation was for an earlier boot. A node that is running is never confirmed down.
	}
	if err != nil || a.Changed || again.state.Index != c.after.state.Index {
		return fmt.Errorf("repeating the operation returns %q, changed %t, error %v", a.Text, a.Changed, err)
	}
	return nil
}

// evaluate runs the operation on a copy of base and classifies the outcome. It returns an error if the outcome
// breaks the verb's promise.
func (e verbEffect) evaluate(t *testing.T, base *simCluster, n ids.Node) (outcome string, _ error) {
	c := effectCase{node: n, before: base.clone()}
	c.op = control.Operation{Kind: e.kind, Group: string(web), Node: string(n), Confirm: string(n), Reason: "test", Operator: "ann"}
	if e.fill != nil {
		e.fill(&c.op, c.before)
	}
	if err := Check(c.op); err != nil {
		return "invalid", err
	}
	c.after = c.before.clone()
	a, err := c.after.operate(t.Context(), c.op)
	if err != nil {
		c.after.state.Index = c.before.state.Index
		if refusal, ok := errors.AsType[*control.Error](err); !ok || refusal.Code == "" {
			return "refused", fmt.Errorf("the refusal has no reason code: %w", err)
		} else if !reflect.DeepEqual(c.before.state, c.after.state) {
			return "refused", fmt.Errorf("the state has changed despite the refusal: %w", err)
		}
		return "refused", nil
	}
	if !c.before.hasQuorum() && findVerb(e.kind).RunHere == nil {
		return "silent", errors.New("the operation succeeds without a quorum")
	}
	if e.achieved == nil {
		return "not judged", nil
	}
	if wrote := c.after.state.Index != c.before.state.Index; a.Changed != wrote {
		return "misreported", fmt.Errorf("changed is %t, but the log index went from %d to %d", a.Changed, c.before.state.Index, c.after.state.Index)
	}
	if err := e.checkRepeat(t, c); err != nil {
		return "not idempotent", err
	}
	c.after.settle()
	switch holds := e.achieved(c); {
	case holds && len(a.Waiting) == 0:
		return "effective", nil
	case holds:
		return "false alarm", fmt.Errorf("the operation takes effect, but the answer is %q %+v", a.Text, a.Waiting)
	case len(a.Waiting) == 0:
		return "silent", fmt.Errorf("the operation has no effect, and the answer is %q %q\n%s", a.Text, a.Notes, plan.Render(c.after.plan()))
	}
	if promise, _, _ := strings.Cut(a.Text, "\n"); findVerb(e.kind).Object == "group" && promisePattern.MatchString(promise) {
		return "waiting", fmt.Errorf("the operation has to wait, but the answer is %q", promise)
	}
	causes := c.describeCauses()
	for _, w := range a.Waiting {
		if w.Reason.Code == "" || !strings.Contains(causes, "["+w.Reason.Code) {
			return "waiting", fmt.Errorf("the operation waits for %+v, which the planner does not report:\n%s", w, causes)
		}
	}
	return "waiting", nil
}

var promisePattern = regexp.MustCompile(`will (move|stay|start|stop|be)`)
