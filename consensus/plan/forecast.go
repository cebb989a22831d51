package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ProofAssumption says what a forecast assumes of the fence devices of the nodes that it takes away.
type ProofAssumption string

// Assumptions on proof.
const (
	ProofChecked ProofAssumption = "checked" // a device does what its newest check from the executing node says it can
	ProofGiven   ProofAssumption = "given"   // every device answers and proves its machine off
	ProofNone    ProofAssumption = "none"    // no device answers: node and BMC lost their power together
)

// Assumptions is what a forecast takes for granted beside the state and the facts.
type Assumptions struct {
	// Lost are the nodes that die at this moment.
	Lost  []ids.Node
	Proof ProofAssumption
	// Cannot is what nodes were found to be unable to start of a new configuration. Simulate goes by the facts.
	Cannot []StartBlocker
	// Watchdogs says of nodes whether they will declare a watchdog once a new configuration asks for one.
	Watchdogs map[ids.Node]bool
	// Goes is asked before each round, and false ends the forecast unsettled: whoever asked may be gone, or others have to
	// have their turn. Nil: it goes on.
	Goes func() bool
}

// Kinds of a forecast's steps.
const (
	StepLost    = "lost"     // the node dies
	StepElect   = "elect"    // another leader is elected
	StepQuorum  = "quorum"   // too few voters are left: nothing is decided any more
	StepCondemn = "condemn"  // the node's boot is condemned
	StepPower   = "power"    // a fence device was used, and what came of it
	StepProof   = "proof"    // the boot counts as dead
	StepPowerOn = "power-on" // the node is switched on again, in the background
	StepRevoke  = "revoke"   // the owner is told to stop a group
	StepStop    = "stop"     // it has stopped and released it
	StepGrant   = "grant"    // a node becomes owner
	StepStart   = "start"    // it has started the group
	StepFail    = "fail"     // it cannot start the group, or what is new in it
	StepChange  = "change"   // the owner of a group that goes on running stops and starts resources of it
	StepLater   = "later"    // the same, put off until the group or its node is managed again
	StepUnsure  = "unsure"   // at the end: where the group is depends on what cannot be known
	StepHeld    = "held"     // at the end: the group runs nowhere, or may still run on a dead node
)

// Step is one thing that would happen, in order.
type Step struct {
	Kind  string
	Node  ids.Node
	Group ids.Group
	// Reason is why; zero for what only follows from the step before.
	Reason reason.Reason
	// Text is one sentence for people.
	Text string
}

// Forecast is what would happen, as far as the planner and the state machine decide it. It assumes that
// every start and stop on a living node succeeds, and it tells no times.
type Forecast struct {
	// Voters of the cluster; Reachable of them now, Left after the loss, Needed for a quorum.
	Voters, Reachable, Left, Needed int
	// Quorum says that Left is enough.
	Quorum bool
	// Apart are those of Left that do not count, for another one cannot be of one majority with them.
	Apart []BlockedPeerFact
	// Third says why nobody who is left has the third vote of two nodes.
	Third string
	Steps []Step
	// Groups are all groups at the end.
	Groups []GroupView
	// Nodes are all nodes at the end, and State is the replicated state then. Both are empty without a quorum.
	Nodes []NodeView
	State state.State
	// Owners are the owners at the end; a group without one is not in it.
	Owners map[ids.Group]ids.Node
	// Down are the groups that a living node serves now and none does at the end.
	Down []ids.Group
	// Settled says that nothing more would happen; false where the forecast was cut off.
	Settled bool
}

// maxRounds bounds a forecast: a fence of all devices by all nodes, and a start, take far fewer than the first number. Groups
// that stop and start one after the other (`after`) take two each.
func (w *world) maxRounds() int { return 200 + 4*len(w.s.Groups) }

// Simulate says what would happen from here on if those nodes died now; with none, what the planner still
// has to do. Neither the state nor the facts are changed.
func Simulate(s state.State, f Facts, a Assumptions) Forecast {
	a.Cannot = f.Cannot
	return simulateAllOrders(func() *world { return newWorld(s, f, a) })
}

// SimulateEntry says what would happen if an entry were applied now: another configuration, say, of which nodes cannot start
// something. Of one that the state machine refuses, only the refusal is told.
func SimulateEntry(s state.State, f Facts, e state.Entry, a Assumptions) (Forecast, state.Result) {
	if _, r := state.Apply(s, s.Index+1, e); !r.OK() {
		return Forecast{}, r
	}
	return simulateAllOrders(func() *world {
		w := newWorld(s, f, a)
		w.s, _ = state.Apply(w.s, s.Index+1, e)
		w.declareWatchdogs()
		return w
	}), state.Result{}
}

// simulateAllOrders plays a world. Where several groups have to stop, it is not known which of them has stopped first, and by
// the policies another one may then take the room that became free: what depends on that is told as such.
func simulateAllOrders(makeWorld func() *world) Forecast {
	w := makeWorld()
	out := w.run()
	stops := 0
	for _, x := range out.Steps {
		if x.Kind == StepStop {
			stops++
		}
	}
	if stops < 2 || !out.Quorum || !hasPlacementContention(w.s.Config) {
		return out
	}
	finalOwners := make([][]ids.Node, len(out.Groups))
	for _, o := range []ownerOrder{allAtOnce, firstGroupFirst, lastGroupFirst} {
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
				Text:  fmt.Sprintf("group %s ends up %s, depending on which group stops first", g.Name, describeLocations(finalOwners[i])),
			})
		}
	}
	return out
}

// hasPlacementContention reports whether a group may have to wait for the room that another one has.
func hasPlacementContention(c state.Config) bool {
	return slices.ContainsFunc(c.Groups, func(g state.GroupConfig) bool { return len(g.Apart) > 0 }) ||
		slices.ContainsFunc(c.Nodes, func(n state.NodeConfig) bool { return n.MaxGroups > 0 })
}

// describeLocations lists where a group may end: "on n1 or nowhere".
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

// run lets a world go on until nothing happens any more.
func (w *world) run() Forecast {
	w.countQuorum()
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
			if w.out.Settled = !w.stepPlanner() && !w.stepEnvironment(); w.out.Settled {
				break
			}
		}
		w.recordOutcome()
	}
	served := w.servedGroups()
	w.out.Owners = served
	if !w.out.Quorum {
		w.out.Owners, served = map[ids.Group]ids.Node{}, nil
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

// Survival is what the loss of one node would mean.
type Survival struct {
	Node ids.Node
	// OK: a quorum is left, and every group that is served now is served again.
	OK bool
	// Reason is why not, and Groups what would not be served.
	Reason reason.Reason
	Groups []ids.Group
	// Bound is how long the takeover waits for a watchdog, because no fence device would prove the node off; 0 where
	// none is waited for.
	Bound time.Duration
}

// PredictSurvival says for every node that is here whether the cluster would survive its loss, with proof as far as
// the newest checks of its fence devices allow. Of the assumptions only Goes counts.
func PredictSurvival(s state.State, f Facts, a Assumptions) []Survival {
	var out []Survival
	f = sortFacts(f)
	for _, x := range assessNodes(s, f) {
		if !x.present || x.lost || x.isCondemned() || !x.storesLog {
			continue
		}
		out = append(out, simulateNodeLoss(s, f, Assumptions{Lost: []ids.Node{x.node.Name}, Proof: ProofChecked, Goes: a.Goes}))
	}
	return out
}

func simulateNodeLoss(s state.State, f Facts, a Assumptions) Survival {
	n, w := a.Lost[0], newWorld(s, f, a)
	w.countQuorum()
	if w.out.Quorum && len(s.OwningBoots(n)) == 0 {
		return Survival{Node: n, OK: true} // it votes, and that is all
	}
	r := Simulate(s, f, a)
	out := Survival{Node: n, OK: r.Quorum && len(r.Down) == 0, Groups: r.Down}
	for _, st := range r.Steps {
		if d, err := time.ParseDuration(st.Reason.Get("bound")); st.Kind == StepProof && st.Reason.Code == reason.ProvenWatchdog && err == nil {
			out.Bound = max(out.Bound, d)
		}
	}
	switch {
	case !r.Quorum:
		out.Reason = r.noQuorumReason()
	case !out.OK:
		for i := range r.Groups {
			if r.Groups[i].Name == r.Down[0] {
				out.Reason = followDependencies(r.Groups, &r.Groups[i]).reasonWithoutNode(n)
			}
		}
	}
	return out
}

// reasonWithoutNode is the reason of a group that nobody serves, for a reader who knows that a node was assumed to be gone: what
// would be said of that node then is not so.
func (gv *GroupView) reasonWithoutNode(n ids.Node) reason.Reason {
	if gv.Reason.Code != reason.NoCandidate && gv.Reason.Code != reason.WaitsForNewer {
		return gv.Reason
	}
	rest := slices.DeleteFunc(slices.Clone(gv.Nodes), func(x Verdict) bool { return x.Node == n })
	return reason.New(reason.NoCandidate, "why", describeExclusions(rest))
}

// countQuorum does the arithmetic of the quorum.
func (w *world) countQuorum() {
	for _, x := range w.f.Nodes {
		if !x.Voter {
			continue
		}
		w.out.Voters++
		if x.Name == w.f.Self || (x.Ever && !x.Silent && x.IsReplicating(timingOf(w.s))) {
			w.out.Reachable++
			if !w.isLost(x.Name) {
				w.out.Left++
			}
		}
	}
	w.countWitnessVote()
	w.out.Apart = w.blockedVoters()
	w.out.Left -= len(w.out.Apart)
	w.out.Needed = w.out.Voters/2 + 1
	w.out.Quorum = w.out.Left >= w.out.Needed
}

// blockedVoters lists the voters that are left and cannot be part of one majority with all others, each with one of those that does not speak
// with it. Where the leader stays, it holds them together.
func (w *world) blockedVoters() []BlockedPeerFact {
	if !w.isLost(w.f.Self) {
		return nil
	}
	var out []BlockedPeerFact
	isListed := func(n ids.Node) bool {
		return slices.ContainsFunc(out, func(d BlockedPeerFact) bool { return d.To == n })
	}
	isRemainingVoter := func(n ids.Node) bool {
		return !w.isLost(n) && slices.ContainsFunc(w.f.Nodes, func(x NodeFact) bool {
			return x.Name == n && x.Voter && x.Ever && !x.Silent && x.IsReplicating(timingOf(w.s))
		})
	}
	for _, d := range w.f.Deaf {
		if isRemainingVoter(d.Node) && isRemainingVoter(d.To) && !isListed(d.Node) && !isListed(d.To) {
			out = append(out, d)
		}
	}
	return out
}

// noQuorumReason says that too few voters are left, and why, where they are not gone.
func (f Forecast) noQuorumReason() reason.Reason {
	args := []string{"reachable", fmt.Sprint(f.Left), "voters", fmt.Sprint(f.Voters)}
	if len(f.Apart) > 0 {
		args = append(args, "apart", f.Apart[0].text(), "remedy", f.Apart[0].remedy())
	}
	if f.Third != "" {
		args = append(args, "third", f.Third)
	}
	return reason.New(reason.NoQuorum, args...)
}

// recordQuorumLoss tells what happens when too few voters are left: owners stop as their leases end, and nobody
// takes anything over.
func (w *world) recordQuorumLoss() {
	for _, n := range w.assume.Lost {
		w.addStep(Step{Kind: StepLost, Node: n, Text: fmt.Sprintf("%s fails", n)})
	}
	why, detail := w.out.noQuorumReason(), ""
	if text := why.Get("apart"); text != "" {
		detail = " (" + text + ")"
	} else if w.out.Third != "" {
		detail = " (the witness vote is unavailable: " + w.out.Third + ")"
	}
	w.addStep(Step{
		Kind:   StepQuorum,
		Reason: why,
		Text: fmt.Sprintf("%d of %d voters remain%s, and quorum requires %d: no group is started and no node is fenced until enough nodes return",
			w.out.Left, w.out.Voters, detail, w.out.Needed),
	})
	views := Decide(w.s, w.f).Groups
	for i, g := range w.s.Groups {
		if g.Epoch == 0 {
			w.out.Groups = append(w.out.Groups, views[i])
			continue
		}
		v := GroupView{Name: g.Name, State: "held", Reason: why}
		if w.isLost(g.Owner.Node) || !w.isOwnerCurrent(&g) {
			w.addStep(Step{
				Kind:   StepHeld,
				Group:  g.Name,
				Node:   g.Owner.Node,
				Reason: why,
				Text:   fmt.Sprintf("group %s is held: it stays assigned to %s, because fencing of %s cannot be confirmed", g.Name, g.Owner.Node, g.Owner.Node),
			})
		} else {
			v.State = "stopped"
			w.addStep(Step{
				Kind:   StepStop,
				Group:  g.Name,
				Node:   g.Owner.Node,
				Reason: reason.New(reason.LeaseLost, "node", string(g.Owner.Node)),
				Text:   fmt.Sprintf("%s stops group %s within its lease of %v, because it cannot renew the lease", g.Owner.Node, g.Name, timingOf(w.s).Lease),
			})
		}
		w.out.Groups = append(w.out.Groups, v)
	}
	w.out.Settled = true
}

// failLostNodes takes the nodes away: silent everywhere, for as long as it takes to be called lost.
func (w *world) failLostNodes() {
	t := timingOf(w.s)
	silenceConfirmed := w.pickVoter("") != w.f.Self || w.pickVoter(w.f.Self) != "" || w.f.Vote.Counts()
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
		if !silenceConfirmed { // then only its lease tells
			x.TickAge, w.f.Settled = max(x.TickAge, t.LostTimeout()), max(w.f.Settled, t.LostTimeout())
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

// pickVoter is a voter that is left and is not that one, the present leader first; "" for none.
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

// recordOutcome tells how everything stands at the end.
func (w *world) recordOutcome() {
	p := Decide(w.s, w.f)
	w.out.Groups, w.out.Nodes, w.out.State = p.Groups, p.Nodes, w.s
	for _, g := range p.Groups {
		if g.State == "held" || g.State == "failed" {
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

// maxAge is an age that is past every wait of the planner.
const maxAge = 24 * time.Hour
