package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ProofAssumption specifies how a forecast expects the fence devices of the failed nodes to behave.
type ProofAssumption string

// The possible assumptions about fence devices.
const (
	ProofChecked ProofAssumption = "checked" // a device works if its latest check by the executor succeeded
	ProofGiven   ProofAssumption = "given"   // every device responds and proves that its machine is off
	ProofNone    ProofAssumption = "none"    // no device responds, as when a node and its BMC lose power together
)

// Assumptions are the inputs of a forecast in addition to the state and the facts.
type Assumptions struct {
	// Lost lists the nodes that fail at the start of the forecast.
	Lost  []ids.Node
	Proof ProofAssumption
	// Cannot lists the resources of a new configuration that nodes were found unable to start. Simulate ignores
	// it and uses Facts.Cannot.
	Cannot []StartBlocker
	// Watchdogs tells, for each node, whether it will declare a watchdog when a new configuration requires one.
	Watchdogs map[ids.Node]bool
	// Goes, if not nil, is called before each round. If it returns false, the forecast ends unsettled. This
	// lets a caller cancel a forecast that is no longer needed, or make way for other forecasts.
	Goes func() bool
}

// The values of Step.Kind.
const (
	StepLost    = "lost"     // the node fails
	StepElect   = "elect"    // another leader is elected
	StepQuorum  = "quorum"   // quorum is lost, so no further decisions are made
	StepCondemn = "condemn"  // the node's boot is marked for fencing
	StepPower   = "power"    // a fence device is used; the text gives the result
	StepProof   = "proof"    // the boot is confirmed down
	StepPowerOn = "power-on" // the node is powered on again in the background
	StepRevoke  = "revoke"   // the owner is asked to stop a group
	StepStop    = "stop"     // the owner has stopped and released the group
	StepGrant   = "grant"    // a node becomes the owner
	StepStart   = "start"    // the owner has started the group
	StepFail    = "fail"     // the owner cannot start the group or a resource added to it
	StepChange  = "change"   // the owner stops and starts resources of a group that keeps running
	StepLater   = "later"    // such a change is deferred until the group or its node is managed again
	StepUnsure  = "unsure"   // the group's final location depends on something that cannot be predicted
	StepKeep    = "keep"     // the owner keeps the group running without quorum
	StepHeld    = "held"     // in the end, the group runs nowhere or may still run on a failed node
)

// Step is one predicted event in a forecast.
type Step struct {
	Kind  string
	Node  ids.Node
	Group ids.Group
	// Reason is the cause of the step. It is zero if the step simply follows from the previous one.
	Reason reason.Reason
	// Assumed is set if Node is only an assumption, because the data on the nodes has yet to decide. Text then names no node.
	Assumed bool
	// Text describes the step in one sentence.
	Text string
}

// Forecast is a prediction of what the planner and the state machine would do. It assumes that starts and stops
// on surviving nodes succeed, except where a StartBlocker applies or the node does not store the Raft log.
// It does not predict how long anything takes.
type Forecast struct {
	// Voters is the number of voters in the cluster. Reachable of them are reachable now, Left remain after the
	// failure, and Needed are required for quorum.
	Voters, Reachable, Left, Needed int
	// Quorum is true if Left is at least Needed.
	Quorum bool
	// Apart lists the surviving voters that are not counted in Left, because they cannot form a quorum together
	// with another survivor.
	Apart []BlockedPeerFact
	// Third explains why no survivor of a two-node cluster can use the witness vote. It is otherwise empty.
	Third string
	Steps []Step
	// Groups holds the final status of every group.
	Groups []GroupView
	// Nodes holds the final status of every node, and State is the final replicated state. Both are empty if
	// quorum is lost.
	Nodes []NodeView
	State state.State
	// Owners maps each group that is served in the end to its owner.
	Owners map[ids.Group]ids.Node
	// Down lists the groups that are served now but are not served in the end.
	Down []ids.Group
	// Settled is true if nothing more would happen, and false if the forecast was cut short.
	Settled bool
}

// maxRounds returns the limit on the rounds of a forecast. Trying every fence device from every node and then
// starting the groups takes far fewer than 200 rounds. Groups with ordering constraints (`after`) need two more
// rounds for each stop and each start.
func (w *world) maxRounds() int { return 200 + 4*len(w.s.Groups) }

// Simulate predicts what would happen if the nodes in a.Lost failed now. If a.Lost is empty, it predicts the
// planner's remaining work. It modifies neither s nor f.
func Simulate(s state.State, f Facts, a Assumptions) Forecast {
	a.Cannot = f.Cannot
	return simulateStopOrders(func() *world { return newWorld(s, f, a) })
}

// SimulateEntry predicts what would happen if entry e, such as a new configuration, were applied now. If the
// state machine refuses the entry, SimulateEntry returns an empty Forecast and the refusal.
func SimulateEntry(s state.State, f Facts, e state.Entry, a Assumptions) (Forecast, state.Result) {
	if _, r := state.Apply(s, s.Index+1, e); !r.OK() {
		return Forecast{}, r
	}
	return simulateStopOrders(func() *world {
		w := newWorld(s, f, a)
		w.s, _ = state.Apply(w.s, s.Index+1, e)
		w.declareWatchdogs()
		return w
	}), state.Result{}
}

// simulateStopOrders runs the forecast for the world that makeWorld returns. It is unknown whether a stop
// finishes before another stop or a grant, and constraints or group limits can make the placement depend on that
// order. In that case it repeats the forecast with different orders and adds a StepUnsure for each group whose
// final owner varies.
func simulateStopOrders(makeWorld func() *world) Forecast {
	w := makeWorld()
	out := w.run()
	stops := 0
	for _, x := range out.Steps {
		if x.Kind == StepStop {
			stops++
		}
	}
	if stops == 0 || !out.Quorum || !hasPlacementContention(w.s.Config) {
		return out
	}
	finalOwners := make([][]ids.Node, len(out.Groups))
	for _, o := range []ownerOrder{allAtOnce, firstGroupFirst, lastGroupFirst, grantsLast} {
		v := makeWorld()
		v.order = o
		r := v.run()
		for i, g := range out.Groups {
			if n := r.Owners[g.Name]; !slices.Contains(finalOwners[i], n) {
				finalOwners[i] = append(finalOwners[i], n)
			}
		}
	}
	for i, g := range out.Groups {
		if len(finalOwners[i]) > 1 {
			out.Steps = append(out.Steps, Step{
				Kind:  StepUnsure,
				Group: g.Name,
				Text:  fmt.Sprintf("group %s ends up %s, depending on how long the stops take", g.Name, describeLocations(finalOwners[i])),
			})
		}
	}
	return out
}

// hasPlacementContention reports whether a group's node may depend on when another group leaves it, because of
// anti-colocation, a preference or a limit on the node's groups.
func hasPlacementContention(c state.Config) bool {
	return slices.ContainsFunc(c.Groups, func(g state.GroupConfig) bool { return len(g.Apart) > 0 || g.HasPreferences() }) ||
		slices.ContainsFunc(c.Nodes, func(n state.NodeConfig) bool { return n.MaxGroups > 0 })
}

// describeLocations lists the possible final locations of a group, as in "on n1 or nowhere".
func describeLocations(list []ids.Node) string {
	var out []string
	for _, n := range list {
		if n == "" {
			out = append(out, "nowhere")
		} else {
			out = append(out, "on "+string(n))
		}
	}
	return strings.Join(out, " or ")
}

// run advances the world until nothing more happens, and returns the forecast.
func (w *world) run() Forecast {
	w.recordQuorumCounts()
	w.settleConnectivity()
	if !w.out.Quorum {
		w.recordQuorumLoss()
	} else {
		w.failLostNodes()
		w.failLostReplicas()
		for range w.maxRounds() {
			if w.assume.Goes != nil && !w.assume.Goes() {
				break
			}
			if w.reportReads(false) || w.stepPlanner() || w.stepEnvironment() || w.reportReads(true) {
				continue
			}
			if w.order != grantsLast {
				w.out.Settled = true
				break
			}
			w.order = allAtOnce
		}
		w.recordOutcome()
	}
	served := w.servedGroups()
	w.out.Owners = served
	if !w.out.Quorum {
		maps.DeleteFunc(served, func(g ids.Group, n ids.Node) bool { return w.isLost(n) || !w.s.IsKeptWithoutQuorum(w.s.Group(g)) })
	}
	for _, g := range w.s.Groups {
		if _, was := w.initialOwners[g.Name]; !was {
			continue
		}
		if _, is := served[g.Name]; !is {
			w.out.Down = append(w.out.Down, g.Name)
		}
	}
	return w.out
}

// failLostNodes updates the facts so that the assumed failed nodes have been unreachable for long enough to
// count as lost. If the leader is among them, it picks a new one.
func (w *world) failLostNodes() {
	t := timingOf(w.s)
	silenceConfirmed := w.pickVoter("") != w.f.Self || w.pickVoter(w.f.Self) != "" || w.f.Vote.IsInRaftConfig()
	for _, n := range w.assume.Lost {
		owns := w.s.OwningBoots(n)
		text := fmt.Sprintf("%s fails; it has no groups, so it is not fenced", n)
		if len(owns) > 0 {
			text = fmt.Sprintf("%s fails while it is the active node of %s", n, joinGroups(w.s.OwnedGroups(n, owns[0].Boot)))
		}
		w.addStep(Step{Kind: StepLost, Node: n, Text: text})
		i := slices.IndexFunc(w.f.Nodes, func(x NodeFact) bool { return x.Name == n })
		if i < 0 {
			continue
		}
		x := &w.f.Nodes[i]
		if !x.Ever {
			x.Ever, x.Age = true, 0
			if up := w.s.Node(n); up != nil {
				x.Boot = up.Up.Boot
			}
		}
		x.Silent = true
		x.Agreed = silenceConfirmed
		x.Others = false
		x.Refused = false
		x.Answers = false
		x.Age, x.TickAge = max(x.Age, t.Dead), max(x.TickAge, t.Dead)
		if !silenceConfirmed { // Without a second voter to confirm the silence, only lease expiry makes the node lost.
			x.TickAge, w.f.Settled = max(x.TickAge, t.OwnerLostTimeout()), max(w.f.Settled, t.OwnerLostTimeout())
		}
	}
	if w.isLost(w.f.Self) {
		old := w.f.Self
		w.f.Self, w.f.Boot = w.pickVoter(""), ""
		w.addStep(Step{
			Kind: StepElect,
			Node: w.f.Self,
			Text: fmt.Sprintf("%s was the leader: the remaining nodes elect a new one, assumed here to be %s", old, w.f.Self),
		})
	}
}

// pickVoter returns a surviving voter other than except, preferring the current leader. It returns "" if there
// is none.
func (w *world) pickVoter(except ids.Node) ids.Node {
	if w.f.Self != except && !w.isLost(w.f.Self) {
		return w.f.Self
	}
	for _, x := range w.f.Nodes {
		if x.Voter && x.Name != except && x.Ever && !x.Silent && x.IsReplicating(timingOf(w.s)) && !w.isLost(x.Name) {
			return x.Name
		}
	}
	return ""
}

// recordOutcome records the final status of all nodes and groups, and adds a step for each group that is held
// or failed.
func (w *world) recordOutcome() {
	p := Decide(w.s, w.f)
	w.out.Groups, w.out.Nodes, w.out.State = p.Groups, p.Nodes, w.s
	for _, g := range p.Groups {
		if g.Is(state.GroupHeld, state.GroupFailed) {
			text := fmt.Sprintf("group %s is %s: %s", g.Name, g.State, g.Reason.Text())
			if g.Reason.Code == reason.WaitsForNewer {
				text += fmt.Sprintf("; continuing with the data on %s would lose %s", g.Reason.Get("node"), g.Reason.Get("cost"))
			}
			w.addStep(Step{
				Kind:   StepHeld,
				Group:  g.Name,
				Node:   w.s.Group(g.Name).Owner.Node,
				Reason: g.Reason,
				Text:   text,
			})
		}
	}
}

// maxAge is an age that exceeds every timeout of the planner.
const maxAge = 24 * time.Hour

// reportReads has the surviving nodes judge the replicas that are undecided, and reports whether any did. As in a real
// cluster, that requires a running primary. Every other report is assumed to remain true. A former primary must restart first,
// which takes longer than moving an address, so it reports only if includeDemoted is set.
func (w *world) reportReads(includeDemoted bool) (progressed bool) {
	for i := range w.s.Config.Groups {
		gc := &w.s.Config.Groups[i]
		if gc.ReplicaOf == nil {
			continue
		}
		source := w.s.Group(gc.ReplicaOf.Group)
		for _, n := range gc.Nodes {
			if !includeDemoted && w.initialOwners[source.Name] == n {
				continue
			}
			if node := w.s.Node(n); node != nil && w.isAlive(n) && w.s.IsRunning(source) && source.Owner.Node != n &&
				w.s.ReadState(w.s.Group(gc.Name), n) == state.ReadUndecided {
				progressed = w.reportRead(gc, node.Up) || progressed
			}
		}
	}
	return progressed
}

// reportRead applies the predicted report of one node. The log does not contain the lag, so a ready replica is assumed to be
// within the limit, and a step says so. A former primary needs no such assumption.
func (w *world) reportRead(gc *state.GroupConfig, by ids.Incarnation) bool {
	of := gc.ReplicaOf
	if slices.ContainsFunc(w.s.Config.Group(of.Group).Resources, func(r state.ResourceConfig) bool {
		c := w.s.LatestReplicaReport(r.ID, by.Node)
		return r.Copies == state.Promoted && c != nil && c.Is != state.CopyReady
	}) {
		return w.tryApply(state.NewReadReport(gc, by, state.ReadUnready))
	}
	fit := state.NewReadReport(gc, by, state.ReadFit)
	if of.MaxLag == 0 || w.initialOwners[of.Group] == by.Node {
		return w.tryApply(fit)
	}
	return w.applyAndRecord(fit, Step{
		Kind:  StepUnsure,
		Node:  by.Node,
		Group: gc.Name,
		Text:  fmt.Sprintf("group %s can use %s if its replica lags by at most %s, which is assumed here", gc.Name, by.Node, state.FormatBytes(of.MaxLag)),
	})
}
