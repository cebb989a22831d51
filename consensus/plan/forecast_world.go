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

// world is a state and facts that a forecast moves on: the planner decides, the state machine applies, and
// living nodes and fence devices do what they are told.
type world struct {
	s      state.State
	f      Facts
	assume Assumptions
	out    Forecast
	// attemptLimits are the power attempts that a fence may still begin before it is given up.
	attemptLimits map[uint64]int
	// initialOwners are the groups that were served when it began.
	initialOwners map[ids.Group]ids.Node
	// running are the resources of each group that run, as far as owners were told, and put off is for which configuration it
	// was told that they stay so.
	running    map[ids.Group][]state.ResourceConfig
	deferredAt map[ids.Group]uint64
	order      ownerOrder
}

// ownerOrder is how the owners of several groups come to an end with what they were told.
type ownerOrder int

const (
	allAtOnce ownerOrder = iota
	firstGroupFirst
	lastGroupFirst
)

func newWorld(s state.State, f Facts, a Assumptions) *world {
	f = sortFacts(f).AtSteadyState(s) // both make copies: these are changed
	f.Revokes = nil                   // whoever is told to stop does so
	f.Lapses = nil                    // set by expire, once the fence devices have had their turn
	s.Groups = slices.Clone(s.Groups)
	for i := range s.Groups {
		s.Groups[i].Left = nil // a node that it had to leave has been well for long enough
	}
	w := &world{
		s:             s,
		f:             f,
		assume:        a,
		attemptLimits: map[uint64]int{},
		running:       map[ids.Group][]state.ResourceConfig{},
		deferredAt:    map[ids.Group]uint64{},
	}
	w.initialOwners = w.servedGroups()
	for _, g := range s.Groups {
		w.running[g.Name] = g.Held
	}
	for i := range w.f.Fences { // what is only a matter of waiting has been waited for
		x := &w.f.Fences[i]
		x.SinceIntent = max(x.SinceIntent, maxAge)
		x.SinceTick = 0 // set by power, once the fence devices have had their turn
		if x.SinceProof >= 0 {
			x.SinceProof = maxAge
		}
		if x.SinceEnd >= 0 {
			x.SinceEnd = maxAge
		}
		x.Expired, x.Overdue = slices.Clone(x.Expired), slices.Clone(x.Overdue)
	}
	for i := range w.f.Devices { // no check comes after an attempt
		if d := &w.f.Devices[i]; d.Wait == 0 {
			d.Age = maxAge
		}
	}
	return w
}

// declareWatchdogs lets the nodes say what they find when a configuration gives them a watchdog. What it proves is not
// known yet: it only lets them own groups.
func (w *world) declareWatchdogs() {
	w.s.Nodes = slices.Clone(w.s.Nodes)
	for i := range w.s.Nodes {
		n := &w.s.Nodes[i]
		if w.assume.Watchdogs[n.Name] && n.Watchdog == nil {
			n.Watchdog = &state.Watchdog{} // without a Guard it proves no death
		} else if has, known := w.assume.Watchdogs[n.Name]; known && !has {
			n.Watchdog, n.Guard = nil, nil
		}
	}
}

// settleConnectivity lets what the nodes see of their clients' network last. Who dies sees nothing, and who has not said anything yet
// is not waited for.
func (w *world) settleConnectivity() {
	w.f.Reach = slices.DeleteFunc(w.f.Reach, func(r ReachFact) bool { return r.Pending || w.isLost(r.Node) })
	w.f.Ahead = nil
	if x := w.f.Inspection; x != nil && x.Revision != w.s.Revision {
		w.f.Inspection = nil // A new configuration will be inspected at once, and Assume.Cannot lists what will fail.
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

func (w *world) addStep(s Step) { w.out.Steps = append(w.out.Steps, s) }

func (w *world) isLost(n ids.Node) bool { return slices.Contains(w.assume.Lost, n) }

// isAlive reports whether a node is heard and still there.
func (w *world) isAlive(n ids.Node) bool {
	if w.isLost(n) {
		return false
	}
	x, ok := w.f.node(n)
	return n == w.f.Self || (ok && x.Ever && !x.Silent)
}

// servedGroups are the groups that a living, uncondemned owner runs or is starting.
func (w *world) servedGroups() map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for i := range w.s.Groups {
		g := &w.s.Groups[i]
		if (g.Phase == state.PhaseStarted || g.Phase == state.PhaseGranted) && !w.s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) && w.isHeard(g.Owner.Node) {
			out[g.Name] = g.Owner.Node
		}
	}
	return out
}

// isHeard reports whether the facts, as they are now, have the node speak.
func (w *world) isHeard(n ids.Node) bool {
	x, ok := w.f.node(n)
	return n == w.f.Self || (ok && x.Ever && !x.Silent)
}

// stepPlanner lets the planner decide and the state machine apply. It reports whether anything happened.
func (w *world) stepPlanner() bool {
	progressed := false
	p, _, _ := decideOps(w.s, sortFacts(w.f))
	for _, op := range p.Ops {
		if b, ok := op.Cmd.(state.FenceBegin); ok && b.Op == fencing.OpOff && w.attemptsExhausted(b.Fence) {
			continue
		}
		before := w.s
		if !w.tryApply(op.Cmd) {
			continue // decided together with something that came first
		}
		progressed = true
		w.recordStep(before, op.Cmd)
	}
	return progressed
}

// tryApply has the state machine apply an entry.
func (w *world) tryApply(cmd state.Command) bool {
	next, r := state.Apply(w.s, w.s.Index+1, state.Entry{Cmd: cmd})
	if r.OK() {
		w.s = next
	}
	return r.OK()
}

// attemptsExhausted reports whether every device was tried by every node that could: one more round tells nothing.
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

// recordStep writes the step of one command, and what the leader would know of it.
func (w *world) recordStep(before state.State, cmd state.Command) {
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
		owner := before.Group(c.Group).Owner.Node
		w.addStep(Step{
			Kind:   StepRevoke,
			Node:   owner,
			Group:  c.Group,
			Reason: c.Why,
			Text:   fmt.Sprintf("the %s of group %s on %s are no longer renewed: %s", before.Group(c.Group).DescribeExpiring(), c.Group, owner, c.Why.Text()),
		})
	case state.Lapsed:
		step := Step{Kind: StepProof, Node: before.Group(c.Group).Owner.Node, Group: c.Group}
		if g := w.s.Group(c.Group); g != nil { // one that was removed is gone with it
			step.Reason, step.Text = g.Why, g.Why.Text()
		} else {
			step.Text = fmt.Sprintf("group %s, which was removed, can no longer be active on %s", c.Group, step.Node)
		}
		w.addStep(step)
	case state.Revoke:
		owner := before.Group(c.Group).Owner.Node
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

// renewLease says that a node holds its lease from now on: a leader counts the age of its ticks from the grant, and what
// it knew of one that owned nothing says nothing.
func (w *world) renewLease(n ids.Node) {
	if i := slices.IndexFunc(w.f.Nodes, func(x NodeFact) bool { return x.Name == n }); i >= 0 {
		w.f.Nodes[i].TickAge = 0
	}
}

// stepEnvironment lets living nodes and fence devices do what they were told, and waits end. It reports whether
// anything happened.
func (w *world) stepEnvironment() bool {
	progressed := false
	for i := range w.s.Fences {
		progressed = w.stepFence(w.s.Fences[i].ID) || progressed
	}
	progressed = progressed || w.finishLapseWaits()
	progressed = w.reportReplicas() || progressed
	groups := slices.Clone(w.s.Groups)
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

// stepFence ends the attempts of one fence that are under way.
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
		case w.s.Unsettled(a) && !slices.Contains(x.Expired, a.N):
			// Its executor is gone, or its command may still strike: the life of the BMC's session ends.
			x.Expired, x.Overdue, progressed = append(x.Expired, a.N), append(x.Overdue, a.N), true
		}
	}
	if fe := w.s.Fence(id); fe.Open() && fe.Bound > 0 && x.SinceTick < fe.Bound && w.attemptsExhausted(id) && !slices.ContainsFunc(fe.Attempts, func(a state.Attempt) bool { return a.End == 0 }) {
		x.SinceTick, progressed = fe.Bound, true
	}
	return progressed
}

// finishLapseWaits lets the wait for addresses end, where no fence device proves anything sooner.
func (w *world) finishLapseWaits() (progressed bool) {
	for i := range w.s.Groups {
		g := &w.s.Groups[i]
		if g.LapseAt != 0 && w.f.lapseAge(g.Name) < g.LapseFor {
			w.f.Lapses, progressed = append(w.f.Lapses, LapseFact{Group: g.Name, Age: g.LapseFor}), true
		}
	}
	return progressed
}

// finishAttempt ends one attempt with what the fence device would say.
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

// markPoweredOff silences a machine that was switched off: the condemned boot, if it talked on, or a later one. One that has talked
// on after such a command does so again.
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
}

// predictReport is what a device would say to an executor.
func (w *world) predictReport(fe *state.Fence, a state.Attempt) fencing.Report {
	r := fencing.Report{Op: a.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven}
	if a.Op == fencing.OpOn { // it was read back off just before: it answers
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
		trusted = d.Trusted()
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

// notCheckedPrefix begins what is said of a fence device while nothing is known of it.
const notCheckedPrefix = "the device has not been checked from "
