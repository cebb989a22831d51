// Package plan is the leader's decision logic. [Decide] takes the replicated state and the leader's
// observations ([Facts]) and returns a [Plan]: the commands to propose, and the status of every node and group.
// Each action, and each decision not to act, has a reason. The state machine validates every proposed command
// again.
//
// The package is pure: it reads no clock and performs no I/O. A decision can therefore be saved and replayed
// ([Input]), and the planner can be run on hypothetical failures ([Simulate]). [Troubles] summarizes a plan for
// operators.
package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Op is a command that the leader should propose. Key is the same in every plan that asks for the same
// operation, so that the leader does not propose it again while it is in flight.
type Op struct {
	Key string
	Cmd state.Command
}

// Verdict is the planner's assessment of one node as a location for one group.
type Verdict struct {
	Node ids.Node `json:"node"`
	// Is is [VerdictOwner], [VerdictChosen], [VerdictEligible] or [VerdictExcluded].
	Is     string        `json:"is"`
	Reason reason.Reason `json:"reason"`
}

// The values of [Verdict.Is].
const (
	VerdictOwner    = "owner"
	VerdictChosen   = "chosen"
	VerdictEligible = "eligible"
	VerdictExcluded = "excluded"
)

// GroupView is the status of one group in a plan.
type GroupView struct {
	Name ids.Group `json:"name"`
	// State is a [state.GroupState].
	State  string        `json:"state"`
	Reason reason.Reason `json:"reason"`
	Nodes  []Verdict     `json:"nodes"`
	// TimeoutIn is the time until the start or stop that the group is waiting for times out, or 0 if that is unknown.
	TimeoutIn time.Duration `json:"timeout_in,omitempty"`
}

// Is reports whether the group is in one of the given states.
func (g GroupView) Is(states ...state.GroupState) bool {
	return slices.Contains(states, state.GroupState(g.State))
}

// FailoverTarget returns the node that will receive the group once its owner is confirmed down, or "" if there
// is none.
func (g GroupView) FailoverTarget() ids.Node {
	for _, x := range g.Nodes {
		if x.Reason.Code == reason.NextAfterFence {
			return x.Node
		}
	}
	return ""
}

// NodeView is the status of one node in a plan.
type NodeView struct {
	Name ids.Node `json:"name"`
	// State is a [state.NodeState].
	State  string        `json:"state"`
	Reason reason.Reason `json:"reason"`
}

// Is reports whether the node is in one of the given states.
func (n NodeView) Is(states ...state.NodeState) bool {
	return slices.Contains(states, state.NodeState(n.State))
}

// Condition is something about a node, group or other subject that an operator should know.
type Condition struct {
	Subject string        `json:"subject"`
	Reason  reason.Reason `json:"reason"`
}

// Plan is the result of one decision: the operations to propose, the status of every node and group, and the
// conditions to report.
type Plan struct {
	Ops        []Op
	Nodes      []NodeView
	Groups     []GroupView
	Conditions []Condition
	// Next maps each healthy group that Ops revokes to the node that will receive it.
	Next map[ids.Group]ids.Node
	// Yield is true if the leader itself needs to be fenced. It must hand over leadership, because a leader
	// never fences itself.
	Yield bool
}

// Timing of fence attempts.
const (
	// AttemptDeadline is the default time limit of one power attempt.
	AttemptDeadline = 15 * time.Second
	// maxAttemptDeadline is the limit up to which the deadline grows for a slow device.
	maxAttemptDeadline = time.Minute
	// BMCSessionLifetime is how long a BMC may keep acting on an abandoned session. The session inactivity
	// timeout of IPMI 2.0, section 6.12.15, is 60 seconds.
	BMCSessionLifetime = 63 * time.Second
	// minFenceBackoff and maxFenceBackoff bound the delay between rounds of attempts.
	minFenceBackoff = 1 * time.Second
	maxFenceBackoff = 30 * time.Second
)

// Decide returns the plan for state s and facts f, and modifies neither. It assesses the nodes, decides on
// fencing, places the groups, and then derives the status from the same intermediate results.
func Decide(s state.State, f Facts) Plan {
	f = sortedFacts(f)
	p, v, placements := decideOps(s, f)
	p.Ops = append(p.Ops, rollbackOps(&s, f)...) // It comes last, because grants name the current revision.
	p.Nodes = v.export(f)
	p.Groups = groupViews(s, f, v, placements)
	for i := range p.Nodes {
		x := v.get(p.Nodes[i].Name)
		if fe := s.OpenFence(x.node.Name, x.node.Up.Boot); fe != nil {
			p.Nodes[i].Reason = fenceWaitReason(s, f, v, fe)
		}
	}
	p.Conditions = slices.Concat(divergenceConditions(f), collectConditions(s, f, v, p.Groups, placements), voteConditions(&s, f), startBlockerConditions(f))
	return p
}

// decideOps runs the stages of Decide that produce operations, and also returns their intermediate results. The
// facts must be sorted.
func decideOps(s state.State, f Facts) (Plan, nodeViews, []placement) {
	return decideOpsFor(s, f, allGroups(&s))
}

// decideOpsFor is like decideOps, but places only the given groups.
func decideOpsFor(s state.State, f Facts, groups []*state.Group) (Plan, nodeViews, []placement) {
	v := assessNodes(s, f)
	p := Plan{Ops: slices.Concat(dueExpiryOps(s, f), quarantineOps(s))}
	p.Ops = append(p.Ops, dropOpsIfDiverged(&s, f, fenceOps(s, f, v))...)
	v.markForFencing(p.Ops)
	if x := v.get(f.Self); x != nil {
		ownIntents := fenceIntentOps(s, f, v, *x)
		p.Yield = len(ownIntents) > 0 || mustYieldLeadershipForPowerOff(s, v, x)
		v.markForFencing(dropOpsIfDiverged(&s, f, ownIntents)) // The next leader will propose them.
	}
	p.Ops = append(p.Ops, dropOpsIfDiverged(&s, f, lapseOps(s, f, v))...)
	placements := computePlacements(s, f, v, groups)
	p.Ops = append(p.Ops, revokeOps(placements)...)
	p.Ops = append(p.Ops, clientCheckExpiryOps(placements)...)
	p.Next = switchoverTargets(placements)
	p.Ops = append(p.Ops, grantOps(s, placements)...)
	p.Ops = append(p.Ops, drainOps(s, v, placements)...)
	return p, v, placements
}

// DecideFor is like [Decide], but saves the time of placing the groups that are not of concern. Its operations for the
// groups of concern, and those for fences and expiries, are the same as those of Decide. The result has only Ops, Next
// and Yield, and never rolls back a configuration.
func DecideFor(s state.State, f Facts, concerns func(*state.Group) bool) Plan {
	p, _, _ := decideOpsFor(s, sortedFacts(f), groupsToPlace(&s, concerns))
	return p
}

// groupsToPlace returns the groups of concern, together with every group whose placement can influence that of another.
func groupsToPlace(s *state.State, concerns func(*state.Group) bool) []*state.Group {
	if !s.Drain.IsZero() || hasGroupLimits(s) {
		return allGroups(s) // Any group may suspend the drain, or take a node's last slot.
	}
	linked := map[ids.Group]bool{}
	for i := range s.Config.Groups {
		g := &s.Config.Groups[i]
		for _, other := range g.RelatedGroups() {
			linked[g.Name], linked[other] = true, true
		}
		if g.ReplicaOf != nil {
			linked[g.Name] = true
		}
	}
	return slices.DeleteFunc(allGroups(s), func(g *state.Group) bool {
		mayBeRenamed := len(linked) > 0 && s.Config.Group(g.Name) == nil
		return !linked[g.Name] && !mayBeRenamed && !concerns(g)
	})
}

func hasGroupLimits(s *state.State) bool {
	return slices.ContainsFunc(s.Config.Nodes, func(n state.NodeConfig) bool { return n.MaxGroups > 0 })
}

func allGroups(s *state.State) []*state.Group {
	out := make([]*state.Group, len(s.Groups))
	for i := range s.Groups {
		out[i] = &s.Groups[i]
	}
	return out
}

// collectConditions returns the conditions of fences, groups, replicas, nodes and devices, most severe first.
func collectConditions(s state.State, f Facts, v nodeViews, groups []GroupView, placements []placement) []Condition {
	var out []Condition
	reported := map[string]bool{} // A group that is held for a fence does not repeat the fence's condition.
	add := func(subject string, r reason.Reason) {
		out = append(out, Condition{subject, r})
		reported[r.String()] = true
	}
	for i := range s.Fences {
		if r := fenceCondition(s, f, v, &s.Fences[i]); !r.IsZero() {
			add(string(s.Fences[i].Target.Node), r)
		}
	}
	for _, g := range groups {
		if (g.Is(state.GroupHeld, state.GroupFailed) || g.Reason.Code.Has(reason.Noteworthy)) && !reported[g.Reason.String()] &&
			g.Reason.Code != reason.StateDiverged {
			add(string(g.Name), g.Reason)
		}
	}
	out = append(out, groupConditions(s, f)...)
	out = append(out, formerOwnerConditions(&s, f, v)...)
	out = append(out, clientCheckConditions(&s, f, placements)...)
	out = append(out, minStandbysConditions(&s)...)
	out = append(out, replicaConditions(&s, v)...)
	for _, gc := range s.Config.Groups {
		for _, n := range gc.Nodes {
			if s.Node(n) != nil || s.Config.SingleNode {
				continue
			}
			if r := reason.New(reason.NodeNotAdmitted, "node", string(n), "group", string(gc.Name)); !reported[r.String()] {
				add(string(n), r)
			}
		}
	}
	for _, x := range v {
		name := string(x.node.Name)
		if x.state() == state.NodeFencing {
			continue // Its open fence has already been reported.
		}
		absent := x.state() != state.NodeOnline && !x.reason(f).IsZero()
		if absent {
			add(name, x.conditionReason(f))
		}
		shown := x.restrictions.WithoutDrain() // drainConditions reports a drain.
		if absent || shown.Forbids(state.ActManage) {
			shown = shown.Allowing(state.ActKeep) // The order to give up the groups has no effect for now.
		}
		for r := range shown.All() {
			add(name, x.restrictionReason(&f, r, nil))
		}
	}
	for _, c := range append(deviceConditions(s, f, v), exposedGroupConditions(s)...) {
		// An open fence reports the same problem, with advice that fits a lost node.
		same := func(x Condition) bool { return x.Subject == c.Subject && x.Reason.Code == c.Reason.Code }
		if c.Reason.Code != reason.FenceNoDevice || !slices.ContainsFunc(out, same) {
			out = append(out, c)
		}
	}
	out = append(out, drainConditions(s, f, v)...)
	out = append(out, watchdogConditions(s, v)...)
	out = append(out, reachConditions(s, f, v)...)
	out = append(out, logReplicationConditions(s, v)...)
	if r := ConfirmationReason(&s, f); !r.IsZero() {
		add("", r)
	}
	if s.Revision == 0 {
		add(string(f.Self), reason.New(reason.NoConfig))
	}
	slices.SortStableFunc(out, func(a, b Condition) int {
		return int(b.Reason.Code.Severity()) - int(a.Reason.Code.Severity())
	})
	return slices.CompactFunc(out, func(a, b Condition) bool { return a.Subject == b.Subject && a.Reason.String() == b.Reason.String() })
}

// groupConditions reports operators' overrides on groups, and the groups' recorded failures.
func groupConditions(s state.State, f Facts) []Condition {
	var out []Condition
	add := func(subject string, r reason.Reason) { out = append(out, Condition{subject, r}) }
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Unmanaged {
			add(string(g.Name), unmanagedReason(f, g))
		}
		if d := f.activity(g); d.checksOldDefinition(&s, g) {
			add(string(g.Name), reason.New(reason.CheckOutdated, "group", string(g.Name), "node", string(g.Owner.Node),
				"resource", string(d.Resource)))
		}
		// A group that the configuration stops is not a condition.
		if g.Stopped && s.Config.Group(g.Name) != nil && s.Config.StartDisabledBy(g.Name) == "" {
			add(string(g.Name), stoppedReason(&s, g))
		}
	}
	for _, g := range s.Groups {
		for _, fl := range g.Failures {
			if once := fl.RecentCount() < 2 && !fl.Away && !fl.ExcludesNode(); once && g.Phase == state.PhaseStarted {
				continue // A single successful restart appears only in the events.
			}
			add(string(g.Name), failureReason(&s, &g, fl))
		}
		for _, a := range g.Added {
			if a.Why != "" && g.Epoch != 0 {
				add(string(g.Name), addedFailureReason(&g, a))
			}
		}
	}
	return out
}
