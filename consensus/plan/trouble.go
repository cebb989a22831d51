package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Trouble is what somebody who was woken has to know first: which services, how they are, the first cause, and what to
// do.
type Trouble struct {
	// Groups share one cause.
	Groups []ids.Group
	// Down: nobody serves them. Silent: their check has no answer, so nobody knows. Else they run, and would not survive
	// the next fault.
	Down, Silent bool
	// For is how long they have been down, or silent; 0 where that is not known.
	For time.Duration
	// Ordered says that somebody wants it so: a start or a stop that takes long, a group that is left to people.
	Ordered bool
	// Where is "on all nodes", or "".
	Where string
	// Cause is told once for all groups, Action what helps, "" where nothing is needed.
	Cause, Action string
	Code          reason.Code
	// Node is the node that Cause is about, or "". Summary is the beginning of Cause if that names the root cause on
	// its own, and otherwise "".
	Node    ids.Node
	Summary string
}

// Text is the whole of it in one sentence.
func (t Trouble) Text() string {
	is := map[bool]string{true: " is ", false: " are "}[len(t.Groups) == 1]
	return FormatGroups(t.Groups) + is + t.Impact() + ": " + t.Cause
}

// Impact describes the state of the groups, such as "DOWN on all nodes".
func (t Trouble) Impact() string {
	how := [...]string{"at risk", "NOT RESPONDING", "DOWN"}[t.rank()]
	if t.Silent && t.Code == reason.Releasing {
		how = "BEING STOPPED"
	}
	return strings.TrimSpace(how + " " + t.Where)
}

// rank is how bad it is.
func (t Trouble) rank() int {
	switch {
	case t.Down:
		return 2
	case t.Silent:
		return 1
	}
	return 0
}

// maxListedGroups bounds the groups that one sentence names.
const maxListedGroups = 5

// FormatGroups lists groups in a sentence, the first few by their names.
func FormatGroups(list []ids.Group) string {
	names := strings.Split(joinGroups(list), ",")
	if more := len(names) - maxListedGroups; more > 1 {
		names = append(names[:maxListedGroups:maxListedGroups], fmt.Sprintf("%d more", more))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return names[0]
}

// Troubles says of every service that is wanted whether it is down or in danger, by the views of a plan and the facts
// that it was made from, and by what the loss of each node would mean. What waits for another group has that one's
// cause. The services that are down come first.
func Troubles(s state.State, f Facts, p Plan, survivals []Survival) []Trouble {
	var out []Trouble
	add := func(g ids.Group, t Trouble) {
		for i := range out {
			if o := &out[i]; o.rank() == t.rank() && o.Ordered == t.Ordered && o.Where == t.Where && o.Cause == t.Cause {
				o.Groups, o.For = append(o.Groups, g), max(o.For, t.For)
				return
			}
		}
		t.Groups = []ids.Group{g}
		out = append(out, t)
	}
	for i := range p.Groups {
		gv := followDependencies(p.Groups, &p.Groups[i])
		if g := s.Group(p.Groups[i].Name); g == nil || g.Stopped || s.Config.Group(g.Name) == nil {
			continue
		} else if t := groupTrouble(s, f, p, gv, f.outage(g), survivals); t.Cause != "" {
			if t.rank() > 0 {
				t.For = f.outage(g).Age
			}
			add(g.Name, t)
		}
	}
	slices.SortStableFunc(out, func(a, b Trouble) int { return b.rank() - a.rank() })
	return out
}

// RootCauseGroup is the view of the group whose trouble a group has: its own, unless it waits for another; nil for an unknown group.
func RootCauseGroup(p Plan, g ids.Group) *GroupView {
	i := slices.IndexFunc(p.Groups, func(x GroupView) bool { return x.Name == g })
	if i < 0 {
		return nil
	}
	return followDependencies(p.Groups, &p.Groups[i])
}

// followDependencies follows a group that waits for another one to that one.
func followDependencies(all []GroupView, gv *GroupView) *GroupView {
	for range all { // there are no circles, and none would hold it up
		i := -1
		switch gv.Reason.Code {
		case reason.WithNowhere, reason.WaitsForWith, reason.WaitsForAfter, reason.AfterGone:
			i = slices.IndexFunc(all, func(o GroupView) bool { return string(o.Name) == gv.Reason.Get("group") })
		}
		if i < 0 {
			break
		}
		gv = &all[i]
	}
	return gv
}

// groupTrouble is that of a group, or of the one that it waits for. own is the outage of the first.
func groupTrouble(s state.State, f Facts, p Plan, gv *GroupView, ownOutage Outage, survivals []Survival) Trouble {
	g := s.Group(gv.Name)
	if g == nil {
		return Trouble{}
	}
	r, outage, activity := gv.Reason, f.outage(g), f.activity(g)
	inTransition := gv.State == "starting" || gv.State == "stopping"
	switch {
	case len(NodesRunningClones(&s, g.Name, p.Nodes)) > 0:
		return Trouble{} // its clones serve, whoever owns it
	case r.Code == reason.NobodyLeads && outage.Age >= externalElectionTimeout:
		return Trouble{Down: true, Cause: r.Text(), Action: "check the service that elects the leader; the group only follows that leader", Code: r.Code}
	case gv.State == "unmanaged" && (g.Epoch == 0 || g.Phase != state.PhaseStarted && outage.isReportable()):
		return Trouble{
			Down:    true,
			Cause:   fmt.Sprintf("group %s is unmanaged, so picket does not start it", g.Name),
			Action:  r.Action(),
			Code:    r.Code,
			Ordered: true,
		}
	case gv.State == "unmanaged" && activity.checksOldDefinition(&s, g):
		return Trouble{}
	case gv.State == "unmanaged" && activity != nil && (activity.Op == "monitor" || activity.Failed):
		return Trouble{
			Down:    activity.Failed,
			Silent:  !activity.Failed,
			Cause:   fmt.Sprintf("%s; resource %s failed on %s: %s", r.Text(), activity.Resource, g.Owner.Node, activity.Why),
			Action:  fmt.Sprintf("fix the resource on %s; or, to have it restarted automatically, run: %s", g.Owner.Node, resumeCommand(r)),
			Code:    r.Code,
			Ordered: true,
		}
	case r.Code == reason.RestartLasts || r.Code == reason.StopLasts:
		return Trouble{Down: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Ordered: !outage.Failed}
	case r.Code == reason.MonitorUnsure:
		t := Trouble{Silent: !activity.Unasked, Cause: r.Text(), Action: r.Action(), Code: r.Code}
		if activity.Unasked {
			t.Action = "fix the problem on " + r.Get("node") + ", because a restart of the resource would fail"
		}
		return t
	case gv.State == "starting" && outage.Failed:
		t := noCandidateTrouble(s, g, gv)
		if t.Where, t.Action = "", ""; t.Cause != "" {
			t.Cause += "; "
		}
		t.Cause += r.Text()
		return t
	case gv.State == "stopping" && !outage.Failed && outage.Age >= briefSwitchover && activity != nil && activity.Op != "start":
		return slowStopTrouble(g, activity, r)
	case gv.State == "starting" && ownOutage.isReportable() && !outage.isReportable():
		cause := "the group is waiting for group " + string(g.Name)
		if r.Code == reason.Starting {
			cause += ", which is starting on " + r.Get("node")
		} else {
			cause += ": " + r.Text()
		}
		return Trouble{Down: true, Cause: cause, Code: r.Code, Ordered: !ownOutage.Failed}
	case inTransition && outage.isReportable():
		t := Trouble{Down: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Ordered: !outage.Failed}
		if activity != nil {
			t.Cause += "; " + describeWait(activity, r)
			if t.Action == "" {
				t.Action = fmt.Sprintf("find out what is blocking %s on %s, and fix it", activity.Resource, g.Owner.Node)
			}
		}
		return t
	case r.Code == reason.WaitsForFence && g.Phase == state.PhaseStarted && isInRestartGrace(s, f, g.Owner):
		return Trouble{
			Cause:  fmt.Sprintf("the group is still running but is not monitored; %s is fenced unless its daemon returns within %s", g.Owner.Node, formatDuration(timingOf(s).RestartGrace)),
			Action: fmt.Sprintf("to see why the daemon exited, run on %s: journalctl -u picket", g.Owner.Node),
			Code:   r.Code,
		}
	case gv.State == "held" || gv.State == "failed":
		return downTrouble(s, f, p, g, gv)
	case gv.State == "running":
		if t := unheardOwnerTrouble(s, f, g); t.Cause != "" {
			return t
		}
		if r.Code == reason.ReachDamped {
			return Trouble{Cause: "clients may be unable to reach the group: " + r.Get("why") + "; the group moves if this persists", Code: r.Code}
		}
		if t := repeatedFailureTrouble(s, g); t.Cause != "" {
			return t
		}
		return failoverRiskTrouble(s, p, g, gv, survivals)
	case inTransition && g.Epoch != 0:
		return unheardOwnerTrouble(s, f, g)
	}
	return Trouble{}
}

// isInRestartGrace reports whether the machine of an owner runs, and its daemon still has time to come back.
func isInRestartGrace(s state.State, f Facts, owner ids.Incarnation) bool {
	x, _ := f.node(owner.Node)
	return x.Refused && x.Boot == owner.Boot && x.Age < timingOf(s).RestartGrace && !s.IsMarkedForFencing(owner.Node, owner.Boot)
}

// unheardOwnerTrouble is for the seconds after a power failure in which the log still calls a group running or stopping: its owner has not been
// heard yet.
func unheardOwnerTrouble(s state.State, f Facts, g *state.Group) Trouble {
	x, known := f.node(g.Owner.Node)
	if dead := timingOf(s).Dead; known && g.Owner.Node != f.Self && !x.Ever && !x.Answers && (x.TickAge < 0 || x.TickAge >= dead) &&
		f.Uptime >= dead {
		r := reason.New(reason.NodeLost, "node", string(g.Owner.Node), "why", neverHeardText)
		return Trouble{Silent: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Node: g.Owner.Node}
	}
	return Trouble{}
}

// describeWait names what a start or a stop waits for. A start is not cut short for a stop: it may be a recovery.
func describeWait(activity *GroupActivity, r reason.Reason) string {
	if activity.Op == "start" && r.Code == reason.Releasing {
		return "the start of resource " + string(activity.Resource) + " must first finish or exceed its start_timeout"
	}
	return "picket is waiting for resource " + string(activity.Resource)
}

// slowStopTrouble says what an ordered stop waits for. The group is down once one of its resources has stopped. Until then,
// picket cannot tell whether it still serves clients.
func slowStopTrouble(g *state.Group, activity *GroupActivity, r reason.Reason) Trouble {
	owner := g.Owner.Node
	t := Trouble{
		Silent:  true,
		Cause:   fmt.Sprintf("%s; %s, and the service may still respond", r.Text(), describeWait(activity, r)),
		Action:  fmt.Sprintf("find out what is blocking %s on %s, and fix it", activity.Resource, owner),
		Code:    r.Code,
		Ordered: true,
	}
	if activity.Incomplete {
		t.Down, t.Silent, t.Cause = true, false, r.Text()+"; "+describeWait(activity, r)
	}
	if g.RevokeFor > 0 {
		t.Action += fmt.Sprintf("; a stop that takes longer than %s counts as failed, and %s may then be fenced", formatDuration(g.RevokeFor), owner)
	}
	return t
}

// downTrouble says why nobody serves a group.
func downTrouble(s state.State, facts Facts, p Plan, g *state.Group, gv *GroupView) Trouble {
	r := gv.Reason
	t := Trouble{Down: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Node: ids.Node(r.Get("node"))}
	switch {
	case r.Code == reason.WaitsForInitial:
		return Trouble{} // the cluster has just begun: nothing is known against anybody
	case r.Code == reason.NoCandidate || r.Code == reason.GroupFailed:
		return noCandidateTrouble(s, g, gv)
	case g.Epoch == 0 || r.Code == reason.StopFailed || isRejoining(r):
		return t
	}
	owner := g.Owner.Node
	if f := s.OpenFence(owner, g.Owner.Boot); f != nil {
		cause := f.Reason.BriefPast(string(owner))
		if x, _ := facts.node(owner); x.Silent && owner != facts.Self {
			cause = f.Reason.Brief(string(owner))
			t.Summary = cause
		}
		t.Node = owner
		t.Cause = cause + "; " + describeFenceWait(r, owner)
		for _, x := range gv.Nodes {
			if x.Reason.Code == reason.NextAfterFence && r.Code == reason.WaitsForDrain { // it is proven
				t.Cause += "; then " + string(x.Node) + " takes over"
			} else if x.Reason.Code == reason.NextAfterFence {
				t.Cause += "; once fencing is confirmed, " + string(x.Node) + " takes over"
			}
		}
		if isOnlyInSyncNode(&s, g.Name, owner) {
			t.Cause += fmt.Sprintf("; %s then waits for %s, which may have newer writes", g.Name, owner)
		}
		return t
	}
	for _, x := range p.Nodes {
		if x.Name == owner && x.State != "online" && !x.Reason.IsZero() && r.Code == reason.WaitsForFence {
			t.Node, t.Summary = owner, x.Reason.Brief(string(owner))
			t.Cause = x.Reason.Brief(string(owner)) + "; fencing of " + string(owner) + " has not begun yet"
		}
	}
	return t
}

// describeFenceWait says in few words what the end of an owner waits for.
func describeFenceWait(r reason.Reason, owner ids.Node) string {
	switch r.Code {
	case reason.FenceUnproven, reason.FenceIdentity, reason.RebootUnproven:
		return fmt.Sprintf("fencing of %s is not confirmed: %s", owner, r.Get("why"))
	case reason.WaitsForFence, reason.NodeFencing:
		return fmt.Sprintf("%s is being fenced", owner)
	}
	return r.Text()
}

// failureCause is one reason why a group fails, and the nodes on which it does.
type failureCause struct {
	text, fix string
	nodes     []string
}

// String is the cause with its nodes, and the remedy where the resource names one.
func (c failureCause) String() string {
	s := c.text + " on " + strings.Join(c.nodes, ", ")
	if c.fix != "" {
		s += " (" + c.fix + ")"
	}
	return s
}

// remedyPrefixes are what the commands begin with that resources name as the way out, after the cause and a colon.
var remedyPrefixes = []string{"chmod ", "chown ", "systemctl ", "install "}

// splitCause shortens what was said of a failed resource, and takes the remedy off.
func splitCause(why string) (text, fix string) {
	why = strings.Replace(why, " on this node", "", 1) // its name follows
	text = why
	if id, rest, ok := strings.Cut(strings.TrimPrefix(why, "resource "), " failed to start: "); ok && rest != "" {
		if _, name, _ := strings.Cut(id, ":"); !strings.Contains(rest, name) {
			rest = id + ": " + rest
		}
		text = rest
	}
	for _, v := range remedyPrefixes {
		if i := strings.LastIndex(text, ": "+v); i > 0 {
			return text[:i], text[i+2:]
		}
	}
	return text, ""
}

// classifyExclusions says why none of a group's nodes may own it: what failed, each cause once, then why others are barred. again
// is when the first of them is tried again, "" for not by itself.
func classifyExclusions(nodes []Verdict) (failed []failureCause, barred []Verdict, nextRetry string) {
	for _, x := range nodes {
		r := x.Reason
		switch r.Code {
		case reason.StartFailedHere, reason.FailedOften:
		case reason.NodeWitness, reason.NodeNotListed:
			continue
		default:
			if x.Is == "excluded" {
				barred = append(barred, x)
			}
			continue
		}
		left := r.Get("left")
		text, fix := splitCause(cmp.Or(r.Get("cause"), r.Get("why")))
		if isSooner(left, nextRetry) {
			nextRetry = left
		}
		i := slices.IndexFunc(failed, func(c failureCause) bool { return c.text == text })
		if i < 0 {
			i, failed = len(failed), append(failed, failureCause{text: text, fix: fix})
		}
		failed[i].nodes = append(failed[i].nodes, string(x.Node))
	}
	return failed, barred, nextRetry
}

// isSooner reports whether a time is the shorter one of two that may be "", for never.
func isSooner(a, b string) bool {
	x, errA := time.ParseDuration(a)
	y, errB := time.ParseDuration(b)
	return errA == nil && (errB != nil || x < y)
}

// describeExclusions is causes as one text, for the reason of a group without an owner.
func describeExclusions(nodes []Verdict) string {
	var out []string
	failed, barred, nextRetry := classifyExclusions(nodes)
	for _, c := range failed {
		out = append(out, c.String())
	}
	for _, x := range barred {
		out = append(out, x.Reason.Text())
	}
	if len(out) == 0 {
		for _, x := range nodes { // witnesses, and nodes that are not listed
			out = append(out, x.Reason.Text())
		}
	}
	if nextRetry != "" {
		out = append(out, "the next attempt is in "+nextRetry)
	}
	return strings.Join(out, "; ")
}

// noCandidateTrouble says why none of a group's nodes may own it, and what to do.
func noCandidateTrouble(s state.State, g *state.Group, gv *GroupView) Trouble {
	t := Trouble{Down: true, Code: gv.Reason.Code}
	failed, barred, nextRetry := classifyExclusions(gv.Nodes)
	if len(failed) == 0 {
		for _, f := range g.Failures { // of a node that is tried again just now
			if text, fix := splitCause(f.Why); text != "" {
				failed = append(failed, failureCause{text, fix, []string{string(f.Node)}})
				break
			}
		}
	} else {
		t.Code = reason.StartFailedHere
	}
	var causeTexts, actions []string
	for _, c := range failed {
		if c.fix != "" {
			actions = append(actions, c.fix+" on "+strings.Join(c.nodes, ", "))
		}
		c.fix = ""
		causeTexts = append(causeTexts, c.String())
	}
	if len(failed) > 0 && len(actions) == 0 {
		actions = []string{"fix the cause"}
	}
	if len(failed) == 0 && len(barred) > 0 {
		t.Node = barred[0].Node
	}
	for _, x := range barred {
		causeTexts = append(causeTexts, x.Reason.Text()+fenceCauseSuffix(s, x))
		t.setDefaultCode(x.Reason)
	}
	fix := quickestToClear(barred)
	if len(actions) == 0 {
		actions = []string{fix.Action()}
	}
	if len(failed) > 0 && len(barred) == 0 && len(gv.Nodes) > 1 {
		t.Where = "on all nodes"
	}
	if t.Cause, t.Action = strings.Join(causeTexts, "; "), strings.Join(actions, "; "); nextRetry != "" {
		if nextRetry == "0s" {
			nextRetry = "a moment"
		}
		then := "picket retries automatically"
		if gv.State == "running" { // nothing is tried while it runs elsewhere
			then = "the group may use that node again"
		}
		t.Action += fmt.Sprintf("; %s in %s, or immediately if you run: picket group start %s", then, nextRetry, g.Name)
	} else if len(failed) > 0 {
		t.Action += fmt.Sprintf(", then run: picket group cleanup %s", g.Name)
	}
	if len(failed) > 0 && slices.Contains(operatorClearableCodes, fix.Code) {
		t.Action += "; alternatively, " + fix.Action()
	}
	t.addRollbackAdvice(s, g)
	return t
}

// operatorClearableCodes are the reasons that one harmless command ends: with it the group is served at once.
var operatorClearableCodes = []reason.Code{reason.GroupBanned, reason.NodeStandby, reason.NodeStandbyFor, reason.NodeMaintenance,
	reason.NodeQuarantined}

// quickestToClear is the reason that is ended soonest, of those that keep a group from its nodes.
func quickestToClear(barred []Verdict) reason.Reason {
	var best reason.Reason
	rank := len(operatorClearableCodes) + 1
	for _, x := range barred {
		at := slices.Index(operatorClearableCodes, x.Reason.Code)
		if at < 0 {
			at = len(operatorClearableCodes)
		}
		if at < rank && x.Reason.Action() != "" {
			best, rank = x.Reason, at
		}
	}
	return best
}

// setDefaultCode takes the code of the first reason.
func (t *Trouble) setDefaultCode(r reason.Reason) {
	if t.Code == "" {
		t.Code = r.Code
	}
}

// fenceCauseSuffix adds to a node that is out for a fence what that was for.
func fenceCauseSuffix(s state.State, x Verdict) string {
	for i := len(s.Fences) - 1; i >= 0; i-- {
		if f := &s.Fences[i]; f.Target.Node == x.Node &&
			slices.Contains([]reason.Code{reason.NodeFencing, reason.NodeFenced, reason.NodeLeftOff}, x.Reason.Code) {
			return " (" + f.Reason.BriefPast(string(f.Target.Node)) + ")"
		}
	}
	return ""
}

// addRollbackAdvice names the cluster file that a failure began with, and the way back.
func (t *Trouble) addRollbackAdvice(s state.State, g *state.Group) {
	n := len(s.History)
	if n < 2 || len(g.Failures) == 0 ||
		slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index < s.Revision }) {
		return
	}
	now, before := s.History[n-1], s.History[n-2]
	if now.IsRollback() { // to what worked, from what did not
		return
	}
	concernsGroup := func(l string) bool { return strings.HasPrefix(l, "group "+string(g.Name)+" ") }
	if slices.ContainsFunc(now.Summary, func(l string) bool { return concernsGroup(l) && !strings.HasSuffix(l, " is new") }) {
		t.Cause += fmt.Sprintf("; the failures began with configuration revision %d, applied by %s", now.Revision, now.Operator)
		t.Action += fmt.Sprintf("; to undo that change, run: picket config rollback %d", before.Revision)
		if slices.ContainsFunc(now.Summary, func(l string) bool { return !concernsGroup(l) }) { // a group that is new since would end
			t.Action += " (add --dry-run to see what else it would undo)"
		}
	}
}

// quorumRiskTrouble says why the cluster would not survive the loss of one more voter.
func quorumRiskTrouble(p Plan) Trouble {
	const next = "the cluster cannot tolerate another node failure"
	for _, c := range p.Conditions {
		if c.Reason.Code == reason.LogUnreached ||
			c.Reason.Code == reason.LogStands { // it is not missing, and yet of no help
			return Trouble{Code: c.Reason.Code, Cause: c.Reason.Text() + "; " + next, Action: c.Reason.Action()}
		}
	}
	if slices.ContainsFunc(p.Conditions, func(x Condition) bool { return x.Reason.Code == reason.NodeAway }) {
		return Trouble{} // a reboot is no event
	}
	t := Trouble{Code: reason.VoterDown, Cause: next, Action: "bring back the missing nodes"}
	if !slices.ContainsFunc(p.Nodes, func(x NodeView) bool { return x.State != "online" }) {
		for _, c := range p.Conditions {
			if c.Reason.Code == reason.WitnessFails || c.Reason.Code == reason.VoteSpent {
				t = Trouble{Code: c.Reason.Code, Cause: c.Reason.Text(), Action: c.Reason.Action()}
			}
		}
	}
	for _, x := range p.Nodes {
		if x.State != "online" && !x.Reason.IsZero() {
			cause := x.Reason.Brief(string(x.Name))
			if x.Reason.Code == reason.WaitsForFence { // its text is that of a group that waits
				cause = describeFenceWait(x.Reason, x.Name)
			}
			t.Cause = cause + "; " + t.Cause
			t.Node, t.Summary = x.Name, cause
			if do := x.Reason.Action(); do != "" {
				t.Action = do
			}
		}
	}
	return t
}

// failoverRiskTrouble says why a group that runs would not survive the loss of its node, where it could if all were well.
func failoverRiskTrouble(s state.State, p Plan, g *state.Group, gv *GroupView, survivals []Survival) Trouble {
	if c := s.Config.Group(g.Name); len(c.Nodes) < 2 {
		return Trouble{}
	}
	i := slices.IndexFunc(survivals, func(x Survival) bool { return x.Node == g.Owner.Node })
	if i < 0 || survivals[i].OK || survivals[i].Reason.Code != reason.NoQuorum && !slices.Contains(survivals[i].Groups, g.Name) {
		return Trouble{}
	}
	r, owner := survivals[i].Reason, string(g.Owner.Node)
	if r.Code == reason.MajorityLeaves {
		return Trouble{} // a node is being stopped in order: no event, as its reboot is none
	}
	if r.Code == reason.WaitsForCleanup {
		return Trouble{} // The cleanup ends within seconds. Otherwise CLEANUP_BLOCKS_REJOIN reports it.
	}
	if r.Code == reason.NoQuorum {
		if voters := r.Get("voters"); voters == "1" || voters == "2" {
			return Trouble{} // a cluster that is still being made
		}
		if apart := r.Get("apart"); apart != "" {
			return Trouble{Code: r.Code, Cause: apart + "; the cluster loses quorum if " + owner + " fails", Action: r.Get("remedy")}
		}
		return quorumRiskTrouble(p)
	}
	others := GroupView{Name: g.Name, State: "running"}
	others.Nodes = slices.DeleteFunc(slices.Clone(gv.Nodes), func(x Verdict) bool { return x.Node == g.Owner.Node })
	prefix := "no node can take over if " + owner + " fails: "
	summary := strings.TrimSuffix(prefix, ": ")
	for i, x := range others.Nodes { // its condition knows whether it is a first copy, and what helps
		for _, c := range p.Conditions {
			if x.Reason.Code == reason.CopyBehind && c.Subject == string(g.Name) && isSameReplica(c.Reason, x.Reason) {
				others.Nodes[i].Reason = c.Reason
			}
		}
	}
	if !slices.ContainsFunc(others.Nodes, func(x Verdict) bool { return x.Is != "excluded" }) {
		if w := noCandidateTrouble(s, &state.Group{Name: g.Name}, &others); w.Cause != "" {
			if why := primaryFailure(p, g); !why.IsZero() {
				w.Code, w.Cause, w.Action = why.Code, why.Text()+"; "+w.Cause, why.Action()
			}
			return Trouble{Code: w.Code, Cause: prefix + w.Cause, Action: w.Action, Summary: summary}
		}
	}
	switch why := r.Get("why"); {
	case strings.HasPrefix(why, notCheckedPrefix):
		return Trouble{} // it will be, in some seconds
	case r.Code == reason.FenceUnproven || r.Code == reason.FenceIdentity:
		return Trouble{
			Node: g.Owner.Node, Summary: summary,

			Code:   r.Code,
			Cause:  prefix + "its fence device cannot confirm a power-off: " + why,
			Action: "fix the problem, then run: picket fence test " + owner,
		}
	case r.Code == reason.FenceNoDevice: // the owner runs: nobody is to say that it is off
		r = reason.New(r.Code, "node", owner)
	}
	return Trouble{Code: r.Code, Cause: prefix + r.Text(), Action: r.Action(), Summary: summary}
}
