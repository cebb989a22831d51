package operate

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	plainGroup      = "  web: {nodes: [node1, node2], resources: [{systemd: web}]}\n"
	replicatedGroup = "  web: {nodes: [node1, node2], resources: [{ocf: 'pacemaker:Stateful', promote: true}]}\n"
	otherGroup      = "  db: {nodes: [node2, node1], resources: [{systemd: db}]}\n"
)

// webWith returns the plain group with additional keys.
func webWith(keys string) string { return strings.Replace(plainGroup, "{", "{"+keys+", ", 1) }

func clusterText(groups string) string {
	text := "cluster: prod\nnodes:\n"
	for i, n := range allNodes {
		text += fmt.Sprintf("  %s: {fence: [{ipmitool: -I lanplus -H 10.0.0.%d -U admin -f /bmc}]}\n", n, i+1)
	}
	return text + "groups:\n" + groups
}

var validTokenHash = strings.Repeat("ab", 32)

// groupState is a state of group web. prepare starts from a settled cluster with the given groups, and the
// planner must then show web with wantState and wantReason.
type groupState struct {
	name, groups string
	prepare      func(*simCluster)
	wantState    string
	wantReason   reason.Code
}

func (g groupState) newWorld() *simCluster {
	w := &simCluster{machines: map[ids.Node]simMachine{}}
	for i, n := range allNodes {
		w.admit(n, state.Member, []state.LinkAddr{{Interface: "eth0", Addr: fmt.Sprintf("10.1.0.%d", i+1)}})
		w.boot(n, true)
	}
	w.apply(state.Raise{To: state.Format}, state.TokenMint{Hash: validTokenHash, Expires: 1 << 50, By: "ann"})
	w.configure(clusterText(g.groups) + "# The revision to roll back to.\n")
	w.configure(clusterText(g.groups))
	w.settle()
	if g.prepare != nil {
		g.prepare(w)
	}
	return w
}

// applyAndSettle returns a preparation that applies commands and lets the cluster settle.
func applyAndSettle(cmds ...state.Command) func(*simCluster) {
	return func(w *simCluster) { w.apply(cmds...); w.settle() }
}

// applyAndDecide returns a preparation that applies commands and commits only the next decision.
func applyAndDecide(cmds ...state.Command) func(*simCluster) {
	return func(w *simCluster) { w.apply(cmds...); w.decide() }
}

func sequence(list ...func(*simCluster)) func(*simCluster) {
	return func(w *simCluster) {
		for _, step := range list {
			step(w)
		}
	}
}

func failStart(w *simCluster) {
	w.decide()
	g := w.state.Group(web)
	w.apply(state.StartFailed{Group: web, Inc: g.Owner, Epoch: g.Epoch, Why: "exit 1"})
}

func failStop(w *simCluster) {
	g := w.state.Group(web)
	w.apply(state.StopFailed{Group: web, Inc: g.Owner, Epoch: g.Epoch, Why: "exit 1"})
}

func failMonitor(w *simCluster) {
	g := w.state.Group(web)
	w.apply(state.MonitorFailed{Group: web, Inc: g.Owner, Epoch: g.Epoch, Resource: g.Held[0].ID, Why: "exit 1"})
}

// setInSync adds the replica on node2 to the in-sync replicas, or removes it.
func setInSync(in bool) func(*simCluster) {
	return func(w *simCluster) {
		g := w.state.Group(web)
		cmd := state.ReplicaSet{Resource: g.Held[0].ID, Inc: g.Owner, Epoch: g.Epoch, Node: node2, Complete: in}
		if in {
			cmd.Version = w.state.Replica(cmd.Resource).Version
		}
		w.apply(cmd)
	}
}

func reportReplica(n ids.Node, is state.CopyState) func(*simCluster) {
	return func(w *simCluster) {
		r := w.state.Config.Group(web).Resources[0].ID
		c := *w.state.LatestReplicaReport(r, n)
		c.Is, c.Why = is, "reported by the test"
		applyAndSettle(state.ReplicaReport{Resource: r, Copy: c})(w)
	}
}

func loseMachine(n ids.Node, withBMC bool) func(*simCluster) {
	return func(w *simCluster) {
		w.updateMachine(n, func(m *simMachine) { m.unreachable, m.brokenBMC = true, withBMC })
	}
}

var (
	stopWeb     = state.GroupMode{Group: web, Stopped: true}
	startWeb    = state.GroupMode{Group: web}
	moveWeb     = state.Move{Group: web, To: node2}
	unmanageWeb = state.GroupManage{Group: web, Unmanaged: true}
)

var groupStates = []groupState{
	{"running", plainGroup, nil, "running", reason.PreferredNode},
	{"running with another group", webWith("with: [db]") + otherGroup, nil, "running", reason.OnlyCandidate},
	{"running apart from another group", webWith("apart: [db]") + otherGroup, nil, "running", reason.OnlyCandidate},
	{"running on its only node", strings.Replace(plainGroup, ", node2", "", 1), nil, "running", reason.OnlyCandidate},
	{"about to fail back", webWith("failback: true"), sequence(applyAndSettle(moveWeb), func(w *simCluster) { w.apply(state.Cleanup{Group: web}) }),
		"running", reason.Moved},
	{"unable to start elsewhere", plainGroup, func(w *simCluster) { w.updateMachine(node2, func(m *simMachine) { m.lacksFiles = true }) },
		"running", reason.PreferredNode},
	{"stopped", plainGroup, applyAndSettle(stopWeb), "stopped", reason.GroupStopped},
	{"stopped by the configuration", webWith("start: false"), nil, "stopped", reason.GroupStartFalse},
	{"about to stop", plainGroup, func(w *simCluster) { w.apply(stopWeb) }, "running", reason.PreferredNode},
	{"starting", plainGroup, sequence(applyAndSettle(stopWeb), applyAndDecide(startWeb)), "starting", reason.Starting},
	{"stopping", plainGroup, applyAndDecide(stopWeb), "stopping", reason.Releasing},
	{"moving", plainGroup, applyAndDecide(moveWeb), "stopping", reason.Releasing},
	{"restarting after a failure", plainGroup, failMonitor, "running", reason.PreferredNode},
	{"failed everywhere", plainGroup, sequence(applyAndSettle(stopWeb), func(w *simCluster) { w.apply(startWeb) }, failStart, failStart),
		"failed", reason.GroupFailed},
	{"halted by a failure", strings.Replace(plainGroup, "systemd: web", "systemd: web, on_fail: stop", 1), sequence(failMonitor, applyAndSettle()),
		"failed", reason.GroupHalted},
	{"failed and ignored", strings.Replace(plainGroup, "systemd: web", "systemd: web, on_fail: ignore", 1), func(w *simCluster) {
		g := w.state.Group(web)
		w.activities = []plan.GroupActivity{{Group: web, Epoch: g.Epoch, Resource: g.Held[0].ID, Op: "monitor", Failed: true, For: time.Hour}}
	}, "running", reason.FailedIgnored},
	{"failed stop, about to be fenced", plainGroup, sequence(applyAndDecide(moveWeb), failStop), "held", reason.StopFailed},
	{"failed stop, blocked", webWith("on_stop_fail: block"), sequence(applyAndDecide(moveWeb), failStop), "held", reason.StopBlocked},
	{"hung stop", plainGroup, sequence(applyAndDecide(stopWeb), func(w *simCluster) { w.updateMachine(node1, func(m *simMachine) { m.stopHangs = true }) }),
		"held", reason.StopBlocked},
	{"held", plainGroup, sequence(loseMachine(node1, true), applyAndSettle()), "held", reason.FenceUnproven},
	{"unmanaged", plainGroup, applyAndSettle(unmanageWeb), "unmanaged", reason.GroupUnmanaged},
	{"unmanaged without an owner", plainGroup, sequence(applyAndSettle(stopWeb), applyAndSettle(startWeb, unmanageWeb)), "unmanaged", reason.GroupUnmanaged},
	{"unmanaged on a lost node", plainGroup, sequence(applyAndSettle(unmanageWeb), loseMachine(node1, false), applyAndSettle()), "held", reason.WaitsForHandsOff},
	{"banned from the other node", plainGroup, applyAndSettle(state.GroupBan{Group: web, Node: node2}), "running", reason.PreferredNode},
	{"banned everywhere", plainGroup, applyAndSettle(state.GroupBan{Group: web, Node: node1}, state.GroupBan{Group: web, Node: node2}),
		"held", reason.NoCandidate},
	{"waiting for a dependency", webWith("after: [db]") + otherGroup, applyAndSettle(state.GroupMode{Group: "db", Stopped: true}),
		"held", reason.WaitsForAfter},
	{"needed by another group", plainGroup + strings.Replace(otherGroup, "{", "{after: [web], ", 1), nil, "running", reason.PreferredNode},
	{"needed by an unmanaged group", plainGroup + strings.Replace(otherGroup, "{", "{after: [web], ", 1),
		applyAndSettle(state.GroupManage{Group: "db", Unmanaged: true}), "running", reason.PreferredNode},
	{"replicated", replicatedGroup, setInSync(true), "running", reason.Eligible},
	{"replicated, standby behind", replicatedGroup, sequence(setInSync(true), setInSync(false)), "running", reason.OnlyCandidate},
	{"replicated without an eligible replica", replicatedGroup, sequence(setInSync(true), setInSync(false), loseMachine(node1, false), applyAndSettle()),
		"held", reason.WaitsForNewer},
	{"clone", strings.Replace(plainGroup, "web}", "web, clone: true}, {systemd: app}", 1), nil, "running", reason.PreferredNode},
	{"clone failed on the other node", strings.Replace(plainGroup, "web}", "web, clone: true}, {systemd: app}", 1),
		reportReplica(node2, state.CopyFailed), "running", reason.PreferredNode},
	{"following a leader", strings.Replace(plainGroup, "{systemd", "{follow: /etc/picket/scripts/leads}, {systemd", 1), nil, "running", reason.OnlyCandidate},
	{"without a leader to follow", strings.Replace(plainGroup, "{systemd", "{follow: /etc/picket/scripts/leads}, {systemd", 1),
		reportReplica(node1, state.CopyBusy), "stopped", reason.NobodyLeads},
}

// nodeState is a state that node1 or node2 is put into. The planner must then show the node with the given state.
type nodeState struct {
	name      string
	prepare   func(*simCluster, ids.Node)
	wantState string
}

// fenceAndReturn lets a node crash, be fenced and boot again.
func fenceAndReturn(w *simCluster, n ids.Node) {
	w.apply(state.Move{Group: web, To: n})
	sequence(applyAndSettle(), loseMachine(n, false), applyAndSettle())(w)
	w.boot(n, true)
	w.settle()
}

func markForFencing(w *simCluster, n ids.Node) {
	w.apply(state.FenceIntent{Target: w.state.Node(n).Up, Operator: "ann", Reason: reason.New(reason.OperatorFence)})
}

var nodeStates = []nodeState{
	{"on standby", func(w *simCluster, n ids.Node) { applyAndSettle(state.NodeMode{Node: n, Standby: true})(w) }, "online"},
	{"entering standby", func(w *simCluster, n ids.Node) { w.apply(state.NodeMode{Node: n, Standby: true}) }, "online"},
	{"in maintenance", func(w *simCluster, n ids.Node) { applyAndSettle(state.NodeMaintenance{Node: n})(w) }, "online"},
	{"unreachable", func(w *simCluster, n ids.Node) { loseMachine(n, false)(w) }, "lost"},
	{"unreachable with its BMC", func(w *simCluster, n ids.Node) { loseMachine(n, true)(w) }, "lost"},
	{"unreachable in maintenance", func(w *simCluster, n ids.Node) {
		sequence(applyAndSettle(state.NodeMaintenance{Node: n}), loseMachine(n, false), applyAndSettle())(w)
	}, "lost"},
	{"online with a broken BMC", func(w *simCluster, n ids.Node) { w.updateMachine(n, func(m *simMachine) { m.brokenBMC = true }) }, "online"},
	{"being fenced", markForFencing, "fencing"},
	{"being fenced without success", func(w *simCluster, n ids.Node) {
		markForFencing(w, n)
		sequence(loseMachine(n, true), applyAndSettle())(w)
	}, "fencing"},
	{"fenced", func(w *simCluster, n ids.Node) { markForFencing(w, n); w.settle() }, "fenced"},
	{"quarantined", func(w *simCluster, n ids.Node) {
		for range state.DefaultQuarantine.Count {
			fenceAndReturn(w, n)
		}
	}, "online"},
	{"rejoining", func(w *simCluster, n ids.Node) { markForFencing(w, n); w.settle(); w.boot(n, false) }, "fenced"},
	{"rebooted unnoticed", func(w *simCluster, n ids.Node) { w.boot(n, true) }, "online"},
	{"shutting down", func(w *simCluster, n ids.Node) { w.apply(state.NodeLeave{Inc: w.state.Node(n).Up}) }, "online"},
	{"shut down", func(w *simCluster, n ids.Node) {
		applyAndSettle(state.NodeLeave{Inc: w.state.Node(n).Up})(w)
		sequence(applyAndSettle(state.NodeLeave{Inc: w.state.Node(n).Up, Done: true}), loseMachine(n, false))(w)
	}, "left"},
	{"never started", func(w *simCluster, n ids.Node) { readmit(w, n, state.Member); loseMachine(n, false)(w) }, "joining"},
	{"a witness", func(w *simCluster, n ids.Node) { readmit(w, n, state.Witness); w.boot(n, true); w.settle() }, "online"},
}

func readmit(w *simCluster, n ids.Node, role state.Role) {
	links := w.state.Node(n).Links
	applyAndSettle(state.NodeMode{Node: n, Standby: true})(w)
	w.apply(state.NodeRemove{Name: n})
	w.admit(n, role, links)
}
