package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// world is the simulated cluster of a forecast. In each round the planner decides, the state machine applies
// the operations, and the surviving nodes and the fence devices carry them out.
type world struct {
	s      state.State
	draft  state.Draft // applies the entries to s
	f      Facts
	assume Assumptions
	out    Forecast
	// attemptLimits maps a fence ID to the number of attempts after which the forecast stops trying.
	attemptLimits map[uint64]int
	// initialOwners maps each group that was served at the start of the forecast to its owner.
	initialOwners map[ids.Group]ids.Node
	// undecided maps a group to its resource whose data is only assumed to be on the group's first node.
	undecided map[ids.Group]ids.Resource
	// running holds the resources that each group's owner is running. deferredAt holds the configuration for
	// which a deferred update of the group has already been recorded.
	running    map[ids.Group][]state.ResourceConfig
	deferredAt map[ids.Group]uint64
	order      ownerOrder
}

// ownerOrder is the order in which the owners of several groups finish their starts and stops: all in the same
// round, or one group per round beginning with the first or the last group.
type ownerOrder int

const (
	allAtOnce ownerOrder = iota
	firstGroupFirst
	lastGroupFirst
	grantsLast // like allAtOnce, but the first grants wait until nothing else happens, as they may wait for a heartbeat
)

// newWorld returns a world in which every wait that depends only on time has elapsed. It copies the parts of s
// and f that the forecast modifies.
func newWorld(s state.State, f Facts, a Assumptions) *world {
	f = sortedFacts(f).AtSteadyState(s) // Both calls copy slices that the forecast modifies.
	f.Orders = nil                      // Every owner does what it is asked to.
	f.Lapses = nil                      // finishLapseWaits sets these after the fence devices have been tried.
	s.Groups = slices.Clone(s.Groups)
	for i := range s.Groups {
		s.Groups[i].Evictions = nil // Nodes that the group had to leave have been healthy for long enough.
	}
	w := &world{
		s:             s,
		f:             f,
		assume:        a,
		attemptLimits: map[uint64]int{},
		running:       map[ids.Group][]state.ResourceConfig{},
		undecided:     map[ids.Group]ids.Resource{},
		deferredAt:    map[ids.Group]uint64{},
	}
	w.initialOwners = w.servedGroups()
	for _, g := range s.Groups {
		w.running[g.Name] = g.Held
	}
	for i := range w.f.Fences { // Skip the waits of the existing fences.
		x := &w.f.Fences[i]
		x.SinceIntent = max(x.SinceIntent, maxAge)
		x.SinceTick = 0 // stepFence sets this after the fence devices have been tried.
		if x.SinceProof >= 0 {
			x.SinceProof = maxAge
			w.skipDrain(s.Fence(x.ID))
		}
		if x.SinceEnd >= 0 {
			x.SinceEnd = maxAge
		}
		x.Expired, x.Overdue = slices.Clone(x.Expired), slices.Clone(x.Overdue)
	}
	for i := range w.f.Devices { // Make every check older than any attempt.
		if d := &w.f.Devices[i]; d.Wait == 0 {
			d.Age = maxAge
		}
	}
	return w
}

// declareWatchdogs has the nodes declare their watchdogs as they would for a new configuration. Whether a newly
// declared watchdog can serve as proof is not known yet, so it only makes the node eligible to own groups.
func (w *world) declareWatchdogs() {
	w.s.Nodes = slices.Clone(w.s.Nodes)
	for i := range w.s.Nodes {
		n := &w.s.Nodes[i]
		if w.assume.Watchdogs[n.Name] && n.Watchdog == nil {
			n.Watchdog = &state.Watchdog{} // Without a Guard, it cannot confirm a fence.
		} else if has, known := w.assume.Watchdogs[n.Name]; known && !has {
			n.Watchdog, n.Guard = nil, nil
		}
	}
}

// settleConnectivity makes the current connectivity reports old enough for every damping period to be over. It
// drops the reports of failed nodes and does not wait for nodes that have not reported yet.
func (w *world) settleConnectivity() {
	w.f.Reach = slices.DeleteFunc(w.f.Reach, func(r ReachFact) bool { return r.Pending || w.isLost(r.Node) })
	w.f.Ahead = nil
	if x := w.f.Inspection; x != nil && x.Revision != w.s.Revision {
		w.f.Inspection = nil // A new configuration will be inspected at once, and Assumptions.Cannot lists what will fail.
	}
	for i := range w.f.Reach {
		w.f.Reach[i].Since, w.f.Reach[i].Passing = maxAge, maxAge
		for _, than := range w.f.Reach {
			if a := w.f.Reach[i]; w.s.Config.Connectivity != nil && ReachesMorePingNodes(w.s.Config.Connectivity, a, than) {
				w.f.Ahead = append(w.f.Ahead, PingLeadFact{Node: a.Node, Than: than.Node, For: maxAge})
			}
		}
	}
}

func (w *world) addStep(s Step) { w.out.Steps = append(w.out.Steps, w.markIfAssumed(s)) }

func (w *world) isLost(n ids.Node) bool { return slices.Contains(w.assume.Lost, n) }

// isAlive reports whether node n is sending heartbeats and is not assumed to fail.
func (w *world) isAlive(n ids.Node) bool {
	if w.isLost(n) {
		return false
	}
	x, ok := w.f.node(n)
	return n == w.f.Self || (ok && x.Ever && !x.Silent)
}

// servedGroups returns the owner of each group that is running or starting on a node that sends heartbeats, is
// not marked for fencing, and is not kept from running the group by a lack of the Raft log.
func (w *world) servedGroups() map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for i := range w.s.Groups {
		g := &w.s.Groups[i]
		if (g.Phase == state.PhaseStarted || g.Phase == state.PhaseGranted) && !w.s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) && w.isHeard(g.Owner.Node) &&
			!w.isDownWithoutLog(g) {
			out[g.Name] = g.Owner.Node
		}
	}
	return out
}

// storesLog reports whether node n receives and stores the Raft log.
func (w *world) storesLog(n ids.Node) bool {
	x, _ := w.f.node(n)
	return n == w.f.Self || x.IsReplicating(timingOf(w.s))
}

// isDownWithoutLog reports whether the group's owner does not store the Raft log, and therefore either cannot
// complete the start or has lost its lease.
func (w *world) isDownWithoutLog(g *state.Group) bool {
	n := g.Owner.Node
	if w.storesLog(n) {
		return false
	}
	x, _ := w.f.node(n)
	leaseLost, _ := detectLeaseLoss(w.s, w.f, w.s.Node(n), x, timingOf(w.s))
	return g.Phase == state.PhaseGranted || leaseLost && !w.s.IsUnmanaged(g)
}

// isHeard reports whether, according to the current facts, node n is the leader or is sending heartbeats.
func (w *world) isHeard(n ids.Node) bool {
	x, ok := w.f.node(n)
	return n == w.f.Self || (ok && x.Ever && !x.Silent)
}

// stepPlanner runs the planner and applies its operations. It reports whether any of them was applied.
func (w *world) stepPlanner() bool {
	progressed := false
	// Until it is released, a group that is stopping can cause only the expiry of its client check failures.
	p := DecideFor(w.s, w.f, func(g *state.Group) bool { return g.Phase != state.PhaseRevoked || g.ClientFailures.Entry != 0 })
	for _, op := range p.Ops {
		if b, ok := op.Cmd.(state.FenceBegin); ok && b.Op == fencing.OpOff && w.attemptsExhausted(b.Fence) {
			continue
		}
		if _, isGrant := op.Cmd.(state.Grant); isGrant && w.order == grantsLast {
			continue
		}
		var before state.Group
		if g := w.s.Group(state.MovedGroup(op.Cmd)); g != nil {
			before = *g
		}
		if !w.tryApply(op.Cmd) {
			continue // An earlier operation of the same plan conflicts with this one.
		}
		progressed = true
		w.recordAppliedCommand(before, op.Cmd)
	}
	return progressed
}

// tryApply applies cmd to the state and reports whether the state machine accepted it.
func (w *world) tryApply(cmd state.Command) bool {
	next, r := w.draft.Apply(w.s, w.s.Index+1, state.Entry{Cmd: cmd})
	if r.OK() {
		w.s = next
	}
	return r.OK()
}

// attemptsExhausted reports whether every device of the fence has been tried by every possible executor, so
// that another round would give the same result.
func (w *world) attemptsExhausted(fence uint64) bool {
	fe := w.s.Fence(fence)
	if _, ok := w.attemptLimits[fence]; !ok {
		w.attemptLimits[fence] = fe.Begun
		for _, x := range w.f.Nodes {
			for _, dev := range fe.Devices {
				d := w.f.deviceCheck(x.Name, fe.Target.Node, dev.ID)
				if x.Voter && x.Name != fe.Target.Node && w.isAlive(x.Name) && (d == nil || d.Wait == 0) {
					w.attemptLimits[fence]++
				}
			}
		}
	}
	return fe.Begun >= w.attemptLimits[fence]
}

// recordAppliedCommand adds the step for an applied command, and updates the facts as the leader would. before is the
// former state of the group that the command moves.
func (w *world) recordAppliedCommand(before state.Group, cmd state.Command) {
	switch c := cmd.(type) {
	case state.FenceIntent:
		w.f.Fences = append(w.f.Fences, FenceFact{ID: w.s.Index, SinceProof: -1, SinceEnd: -1, SinceIntent: maxAge})
		w.addStep(Step{
			Kind:   StepCondemn,
			Node:   c.Target.Node,
			Reason: c.Reason,
			Text:   fmt.Sprintf("%s is marked for fencing: %s", c.Target.Node, c.Reason.Text()),
		})
	case state.FenceConfirm:
		fe := w.s.Fence(c.Fence)
		r := state.ConfirmationReason(fe)
		w.addStep(Step{Kind: StepProof, Node: fe.Target.Node, Reason: r, Text: fmt.Sprintf("%s is confirmed down: %s", fe.Target.Node, r.Text())})
	case state.Lapse:
		owner := before.Owner.Node
		w.addStep(Step{
			Kind:   StepRevoke,
			Node:   owner,
			Group:  c.Group,
			Reason: c.Why,
			Text:   fmt.Sprintf("the %s of group %s on %s are no longer renewed: %s", before.DescribeExpiring(), c.Group, owner, c.Why.Text()),
		})
	case state.Lapsed:
		step := Step{Kind: StepProof, Node: before.Owner.Node, Group: c.Group}
		if g := w.s.Group(c.Group); g != nil { // A group that was removed from the configuration no longer exists.
			step.Reason, step.Text = g.Why, g.Why.Text()
		} else {
			step.Text = fmt.Sprintf("group %s, which was removed, can no longer be active on %s", c.Group, step.Node)
		}
		w.addStep(step)
	case state.Revoke:
		owner := before.Owner.Node
		w.addStep(Step{
			Kind:   StepRevoke,
			Node:   owner,
			Group:  c.Group,
			Reason: c.Why,
			Text:   fmt.Sprintf("%s is asked to stop group %s: %s", owner, c.Group, c.Why.Text()),
		})
	case state.Grant:
		w.renewLease(c.To.Node)
		w.addStep(Step{
			Kind:   StepGrant,
			Node:   c.To.Node,
			Group:  c.Group,
			Reason: c.Why,
			Text:   fmt.Sprintf("group %s is granted to %s: %s", c.Group, c.To.Node, c.Why.Text()),
		})
	}
}

// renewLease resets the lease age of node n after a grant. The leader counts that age from the grant, because
// the age of a node that owned nothing is meaningless.
func (w *world) renewLease(n ids.Node) {
	if i := slices.IndexFunc(w.f.Nodes, func(x NodeFact) bool { return x.Name == n }); i >= 0 {
		w.f.Nodes[i].TickAge = 0
	}
}

// stepEnvironment has the surviving nodes and the fence devices carry out their pending work, and ends waits
// for proof. It reports whether anything happened.
func (w *world) stepEnvironment() bool {
	progressed := false
	for i := range w.s.Fences {
		progressed = w.stepFence(w.s.Fences[i].ID) || progressed
	}
	progressed = progressed || w.finishLapseWaits()
	progressed = w.reportReplicas() || progressed
	groups := allGroups(&w.s)
	if w.order == lastGroupFirst {
		slices.Reverse(groups)
	}
	for _, g := range groups {
		if progressed = w.stepOwner(*w.s.Group(g.Name)) || progressed; progressed && w.order != allAtOnce {
			return true
		}
	}
	return progressed
}

// stepFence finishes the attempts of one fence that are in progress. Once all attempts are exhausted, it lets
// the watchdog bound elapse. It reports whether anything happened.
func (w *world) stepFence(id uint64) bool {
	progressed := false
	i := slices.IndexFunc(w.f.Fences, func(x FenceFact) bool { return x.ID == id })
	if i < 0 {
		w.f.Fences = append(w.f.Fences, FenceFact{ID: id, SinceProof: -1, SinceEnd: -1, SinceIntent: maxAge})
		i = len(w.f.Fences) - 1
	}
	x := &w.f.Fences[i]
	for _, a := range slices.Clone(w.s.Fence(id).Attempts) {
		switch {
		case a.End == 0 && w.isAlive(a.Executor):
			progressed = w.finishAttempt(x, a) || progressed
		case w.s.IsAttemptUnsettled(a) && !slices.Contains(x.Expired, a.N):
			// The executor has failed, or its command may still take effect, so let the BMC session expire.
			x.Expired, x.Overdue, progressed = append(x.Expired, a.N), append(x.Overdue, a.N), true
		}
	}
	if fe := w.s.Fence(id); fe.IsOpen() && fe.Bound > 0 && x.SinceTick < fe.Bound && w.attemptsExhausted(id) && !slices.ContainsFunc(fe.Attempts, func(a state.Attempt) bool { return a.End == 0 }) {
		x.SinceTick, progressed = fe.Bound, true
	}
	return progressed
}

// finishLapseWaits ends the wait for address expiry. It is called only when the fence devices make no progress,
// and reports whether any wait ended.
func (w *world) finishLapseWaits() (progressed bool) {
	for i := range w.s.Groups {
		g := &w.s.Groups[i]
		if g.LapseAt != 0 && w.f.lapseAge(g.Name) < g.LapseFor {
			w.f.Lapses, progressed = append(w.f.Lapses, LapseFact{Group: g.Name, Age: g.LapseFor}), true
		}
	}
	return progressed
}

// finishAttempt ends an attempt with the fence device's predicted report. It returns false if the state machine
// refuses that report.
func (w *world) finishAttempt(x *FenceFact, a state.Attempt) bool {
	fe := w.s.Fence(x.ID)
	target := fe.Target.Node
	r := w.predictReport(fe, a)
	s := Step{Kind: StepPower, Node: target, Text: fmt.Sprintf("%s powers %s off with %s: ", a.Executor, target, a.Device)}
	switch {
	case a.Op == fencing.OpOn:
		s = Step{
			Kind: StepPowerOn,
			Node: target,
			Text: fmt.Sprintf("%s powers %s on again with %s, in the background", a.Executor, target, a.Device),
		}
	case r.Outcome == fencing.OutcomeOff && r.GUID != "":
		s.Text += "the device reports off twice, and the machine's identity matches"
	case r.Outcome == fencing.OutcomeOff:
		s.Text += "the device reports off twice, and the result of the identity check is " + string(r.Identity)
	default:
		s.Reason = reason.New(reason.FenceDeviceFailed, "device", a.Device, "node", string(target), "executor", string(a.Executor), "why", r.Detail,
			"result", DeviceFact{}.failurePhrase())
		s.Text += "the attempt fails: " + r.Detail
	}
	if !w.applyAndRecord(state.FenceEnd{Fence: fe.ID, N: a.N, Report: r}, s) {
		return false
	}
	x.SinceEnd = maxAge
	if r.Outcome == fencing.OutcomeOff {
		x.SinceProof, x.Began = maxAge, append(slices.Clone(x.Began), AttemptFact{a.N, maxAge})
		w.markPoweredOff(fe)
	}
	return true
}

// markPoweredOff updates the facts so that the machine of a fence stops sending heartbeats, whether they came
// from the fenced boot or a later one. If the fenced boot has already survived a reported power-off, it is
// assumed to survive this one too.
func (w *world) markPoweredOff(fe *state.Fence) {
	offs := 0
	for _, a := range w.s.Fence(fe.ID).Attempts {
		if a.Report != nil && a.Report.Outcome == fencing.OutcomeOff {
			offs++
		}
	}
	n := w.s.Node(fe.Target.Node)
	i := slices.IndexFunc(w.f.Nodes, func(x NodeFact) bool { return x.Name == fe.Target.Node })
	if i >= 0 && n != nil && (n.Up.Boot != fe.Target.Boot || offs == 1) {
		x := &w.f.Nodes[i]
		x.Silent, x.Others, x.Answers, x.Age = true, false, false, max(x.Age, timingOf(w.s).Dead)
	}
	w.skipDrain(fe)
}

// skipDrain makes the last heartbeat of a fence's target as old as the drain time, unless the target is still sending.
func (w *world) skipDrain(fe *state.Fence) {
	if fe == nil || !fe.IsOpen() {
		return
	}
	for i := range w.f.Nodes {
		if x := &w.f.Nodes[i]; x.Name == fe.Target.Node && x.Age >= quietTime(w.s) {
			x.Age = max(x.Age, fe.Drain)
		}
	}
}

// predictReport returns the report that the fence device would give for attempt a.
func (w *world) predictReport(fe *state.Fence, a state.Attempt) fencing.Report {
	r := fencing.Report{Op: a.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven}
	if a.Op == fencing.OpOn { // The device has just reported the machine as off, so it responds.
		r.Outcome, r.Sent = fencing.OutcomeOn, 1
		return r
	}
	works, trusted := false, false
	for _, d := range w.f.Devices {
		if d.Executor == a.Executor && d.Node == fe.Target.Node && d.Device == a.Device {
			if works = d.OK; !works {
				r.Detail = cmp.Or(d.detailWithNode(), "the device failed its latest check from "+string(a.Executor))
			}
		}
	}
	if d := fe.DeviceOf(&a); d != nil {
		trusted = fe.NeedsNoUUID(*d)
	}
	if w.isLost(fe.Target.Node) && w.assume.Proof != ProofChecked {
		if works = w.assume.Proof == ProofGiven; !works {
			r.Detail = "the fence device is assumed not to answer"
		}
	}
	if !works {
		if r.Detail == "" {
			r.Detail = notCheckedPrefix + string(a.Executor) + " yet"
		}
		return r
	}
	r.Outcome = fencing.OutcomeOff
	r.OffReadings = 2
	r.Sent = 1
	r.Detail = ""
	switch {
	case fe.UUID != "":
		r.GUID, r.Identity = fe.UUID, fencing.IdentityMatched
	case trusted:
		r.Identity = fencing.IdentityTrusted
	}
	return r
}

// notCheckedPrefix begins the detail of a predicted attempt on a fence device that has not been checked yet.
const notCheckedPrefix = "the device has not been checked from "
