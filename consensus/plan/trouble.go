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

// Trouble summarizes a problem for an on-call operator: the affected groups, the impact, the root cause and the
// remedy.
type Trouble struct {
	// Groups lists the groups that share the cause.
	Groups []ids.Group
	// Down is true if no node serves the groups. Silent is true if it is unknown whether they are served, for
	// example because a health check gets no answer. If neither is set, the groups are running but at risk.
	Down, Silent bool
	// For is how long the groups have been down or silent, or 0 if that is unknown.
	For time.Duration
	// Ordered is true if the trouble results from a request and not from a failure, as with a slow switchover
	// or an unmanaged group.
	Ordered bool
	// Where is "on all nodes" or "".
	Where string
	// Cause describes the cause for all the groups. Action is the remedy, or "" if none is needed.
	Cause, Action string
	Code          reason.Code
	// Node is the node that Cause is about, or "". Summary is the beginning of Cause if that names the root cause on
	// its own, and otherwise "".
	Node    ids.Node
	Summary string
}

// Text describes the groups, the impact and the cause in one sentence.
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

// rank returns the severity: 2 for down, 1 for silent and 0 for at risk.
func (t Trouble) rank() int {
	switch {
	case t.Down:
		return 2
	case t.Silent:
		return 1
	}
	return 0
}

// maxListedGroups is the number of group names after which FormatGroups abbreviates a list.
const maxListedGroups = 5

// FormatGroups formats group names for a sentence, as in "a, b and c". It abbreviates a long list to its first
// names and a count of the rest.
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

// Troubles returns the troubles of all groups that should be running and are down, silent or at risk, in that
// order. p must be the plan for s and f, and survivals is the result of PredictSurvival. A group that is
// waiting for another group has that group's cause, and groups with the same cause and impact share one
// Trouble.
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

// RootCauseGroup returns the view of the group that is the root cause of g's status. That is g itself unless a
// constraint makes it wait for another group. It returns nil if g is unknown.
func RootCauseGroup(p Plan, g ids.Group) *GroupView {
	i := slices.IndexFunc(p.Groups, func(x GroupView) bool { return x.Name == g })
	if i < 0 {
		return nil
	}
	return followDependencies(p.Groups, &p.Groups[i])
}

// followDependencies follows the chain of groups that gv is waiting for and returns the last one.
func followDependencies(all []GroupView, gv *GroupView) *GroupView {
	for range all { // Cycles cannot occur, but the loop is bounded anyway.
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

// groupTrouble returns the trouble of a group, or the zero Trouble if it has none. gv is the view of its root
// cause group, and ownOutage is the outage of the group itself.
func groupTrouble(s state.State, f Facts, p Plan, gv *GroupView, ownOutage Outage, survivals []Survival) Trouble {
	g := s.Group(gv.Name)
	if g == nil {
		return Trouble{}
	}
	r, outage, activity := gv.Reason, f.outage(g), f.activity(g)
	inTransition := gv.State == "starting" || gv.State == "stopping"
	switch {
	case len(NodesRunningClones(&s, g.Name, p.Nodes)) > 0:
		return Trouble{} // Its clones are serving, regardless of the owner.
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

// isInRestartGrace reports whether the owner's machine is up and its daemon still has time to restart before
// the node is fenced.
func isInRestartGrace(s state.State, f Facts, owner ids.Incarnation) bool {
	x, _ := f.node(owner.Node)
	return x.Refused && x.Boot == owner.Boot && x.Age < timingOf(s).RestartGrace && !s.IsMarkedForFencing(owner.Node, owner.Boot)
}

// unheardOwnerTrouble returns a trouble if the leader has had no sign of life from the group's owner since it
// started, and otherwise the zero Trouble. It covers the seconds after a power failure in which the Raft log
// still shows the group as running or stopping.
func unheardOwnerTrouble(s state.State, f Facts, g *state.Group) Trouble {
	x, known := f.node(g.Owner.Node)
	if dead := timingOf(s).Dead; known && g.Owner.Node != f.Self && !x.Ever && !x.Answers && (x.TickAge < 0 || x.TickAge >= dead) &&
		f.Uptime >= dead {
		r := reason.New(reason.NodeLost, "node", string(g.Owner.Node), "why", neverHeardText)
		return Trouble{Silent: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Node: g.Owner.Node}
	}
	return Trouble{}
}

// describeWait describes the resource that a start or stop is waiting for. A stop does not interrupt a start,
// because the start may be performing a recovery.
func describeWait(activity *GroupActivity, r reason.Reason) string {
	if activity.Op == "start" && r.Code == reason.Releasing {
		return "the start of resource " + string(activity.Resource) + " must first finish or exceed its start_timeout"
	}
	return "picket is waiting for resource " + string(activity.Resource)
}

// slowStopTrouble returns the trouble for a requested stop that is taking long. The group is down once one of
// its resources has stopped. Until then, picket cannot tell whether it still serves clients.
func slowStopTrouble(g *state.Group, activity *GroupActivity, r reason.Reason) Trouble {
	owner := g.Owner.Node
	trouble := Trouble{
		Silent:  true,
		Cause:   fmt.Sprintf("%s; %s, and the service may still respond", r.Text(), describeWait(activity, r)),
		Action:  fmt.Sprintf("find out what is blocking %s on %s, and fix it", activity.Resource, owner),
		Code:    r.Code,
		Ordered: true,
	}
	if activity.Incomplete {
		trouble.Down, trouble.Silent, trouble.Cause = true, false, r.Text()+"; "+describeWait(activity, r)
	}
	if g.RevokeFor > 0 {
		trouble.Action += fmt.Sprintf("; a stop that takes longer than %s counts as failed, and %s may then be fenced", formatDuration(g.RevokeFor), owner)
	}
	return trouble
}

// downTrouble returns the trouble for a group that is held or failed.
func downTrouble(s state.State, facts Facts, p Plan, g *state.Group, gv *GroupView) Trouble {
	r := gv.Reason
	t := Trouble{Down: true, Cause: r.Text(), Action: r.Action(), Code: r.Code, Node: ids.Node(r.Get("node"))}
	switch {
	case r.Code == reason.WaitsForInitial:
		return Trouble{} // The cluster has just started, and no failure is known.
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
			if x.Reason.Code == reason.NextAfterFence && r.Code == reason.WaitsForDrain { // The power-off is already proven.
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

// describeFenceWait briefly describes what the fence of owner is waiting for, given the fence's reason r.
func describeFenceWait(r reason.Reason, owner ids.Node) string {
	switch r.Code {
	case reason.FenceUnproven, reason.FenceIdentity, reason.RebootUnproven:
		return fmt.Sprintf("fencing of %s is not confirmed: %s", owner, r.Get("why"))
	case reason.WaitsForFence, reason.NodeFencing:
		return fmt.Sprintf("%s is being fenced", owner)
	}
	return r.Text()
}

// failureCause is one cause of a group's failures, its remedy if known, and the nodes on which it occurred.
type failureCause struct {
	text, fix string
	nodes     []string
}

// String returns the cause and its nodes, followed by the remedy if there is one.
func (c failureCause) String() string {
	s := c.text + " on " + strings.Join(c.nodes, ", ")
	if c.fix != "" {
		s += " (" + c.fix + ")"
	}
	return s
}

// remedyPrefixes lists the beginnings of the commands that a resource may suggest in an error message, after
// the cause and a colon.
var remedyPrefixes = []string{"chmod ", "chown ", "systemctl ", "install "}

// splitCause splits a resource's error message into a shortened cause and the suggested command, which is "" if
// there is none.
func splitCause(why string) (text, fix string) {
	why = strings.Replace(why, " on this node", "", 1) // The caller appends the node's name.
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

// classifyExclusions sorts the verdicts on a group's nodes into failures, merged by cause, and other
// exclusions. It skips witness nodes and nodes that the group does not list. nextRetry is the time until the
// earliest automatic retry, or "" if there will be none.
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

// isSooner reports whether formatted duration a is shorter than b. An empty string means never.
func isSooner(a, b string) bool {
	x, errA := time.ParseDuration(a)
	y, errB := time.ParseDuration(b)
	return errA == nil && (errB != nil || x < y)
}

// describeExclusions explains in one message why the given nodes are excluded, for the reason of an unowned
// group.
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
		for _, x := range nodes { // Only witness nodes and unlisted nodes remain.
			out = append(out, x.Reason.Text())
		}
	}
	if nextRetry != "" {
		out = append(out, "the next attempt is in "+nextRetry)
	}
	return strings.Join(out, "; ")
}

// noCandidateTrouble returns the trouble for a group whose nodes are all excluded, with the causes and the
// recommended remedy.
func noCandidateTrouble(s state.State, g *state.Group, gv *GroupView) Trouble {
	t := Trouble{Down: true, Code: gv.Reason.Code}
	failed, barred, nextRetry := classifyExclusions(gv.Nodes)
	if len(failed) == 0 {
		for _, f := range g.Failures { // The failed node is being retried, so no verdict has the cause.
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
		if gv.State == "running" { // Nothing is retried while the group runs elsewhere.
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

// operatorClearableCodes lists the exclusions that one harmless command removes, after which the group can
// start immediately.
var operatorClearableCodes = []reason.Code{reason.GroupBanned, reason.NodeStandby, reason.NodeStandbyFor, reason.NodeMaintenance,
	reason.NodeQuarantined}

// quickestToClear returns the exclusion with a remedy that is quickest to remove. It prefers the codes in
// operatorClearableCodes, in that order.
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

// setDefaultCode sets t.Code to the code of r unless it is already set.
func (t *Trouble) setDefaultCode(r reason.Reason) {
	if t.Code == "" {
		t.Code = r.Code
	}
}

// fenceCauseSuffix returns the cause of the node's latest fence in parentheses if the verdict excludes the node
// because of fencing, and otherwise "".
func fenceCauseSuffix(s state.State, x Verdict) string {
	for i := len(s.Fences) - 1; i >= 0; i-- {
		if f := &s.Fences[i]; f.Target.Node == x.Node &&
			slices.Contains([]reason.Code{reason.NodeFencing, reason.NodeFenced, reason.NodeLeftOff}, x.Reason.Code) {
			return " (" + f.Reason.BriefPast(string(f.Target.Node)) + ")"
		}
	}
	return ""
}

// addRollbackAdvice adds the current configuration revision to the cause, and a rollback to the action, if that
// revision changed the group and all the group's recorded failures came after it.
func (t *Trouble) addRollbackAdvice(s state.State, g *state.Group) {
	n := len(s.History)
	if n < 2 || len(g.Failures) == 0 ||
		slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index < s.Revision }) {
		return
	}
	now, before := s.History[n-1], s.History[n-2]
	if now.IsRollback() { // Undoing a rollback would restore the configuration that did not work.
		return
	}
	concernsGroup := func(l string) bool { return strings.HasPrefix(l, "group "+string(g.Name)+" ") }
	if slices.ContainsFunc(now.Summary, func(l string) bool { return concernsGroup(l) && !strings.HasSuffix(l, " is new") }) {
		t.Cause += fmt.Sprintf("; the failures began with configuration revision %d, applied by %s", now.Revision, now.Operator)
		t.Action += fmt.Sprintf("; to undo that change, run: picket config rollback %d", before.Revision)
		// For example, a group added by that revision would be stopped.
		if slices.ContainsFunc(now.Summary, func(l string) bool { return !concernsGroup(l) }) {
			t.Action += " (add --dry-run to see what else it would undo)"
		}
	}
}

// quorumRiskTrouble returns the trouble for a cluster that would lose quorum if one more voter failed. It
// returns the zero Trouble if a node is expected back from a reboot.
func quorumRiskTrouble(p Plan) Trouble {
	const next = "the cluster cannot tolerate another node failure"
	for _, c := range p.Conditions {
		if c.Reason.Code == reason.LogUnreached ||
			c.Reason.Code == reason.LogStands { // The node is online but does not contribute to quorum.
			return Trouble{Code: c.Reason.Code, Cause: c.Reason.Text() + "; " + next, Action: c.Reason.Action()}
		}
	}
	if slices.ContainsFunc(p.Conditions, func(x Condition) bool { return x.Reason.Code == reason.NodeAway }) {
		return Trouble{} // A planned reboot is not a trouble.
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
			if x.Reason.Code == reason.WaitsForFence { // The text of this code is worded for a waiting group.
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

// failoverRiskTrouble returns the trouble for a running group that would not survive the failure of its owner.
// It returns the zero Trouble if the group would survive, or if it could not even in a healthy cluster.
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
		return Trouble{} // A graceful shutdown, like a planned reboot, is not a trouble.
	}
	if r.Code == reason.WaitsForCleanup {
		return Trouble{} // The cleanup ends within seconds. Otherwise CLEANUP_BLOCKS_REJOIN reports it.
	}
	if r.Code == reason.NoQuorum {
		if voters := r.Get("voters"); voters == "1" || voters == "2" {
			return Trouble{} // The cluster is still being set up.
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
	for i, x := range others.Nodes { // A replica's condition distinguishes an initial sync and has the right advice.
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
		return Trouble{} // The device will be checked within seconds.
	case r.Code == reason.FenceUnproven || r.Code == reason.FenceIdentity:
		return Trouble{
			Node: g.Owner.Node, Summary: summary,

			Code:   r.Code,
			Cause:  prefix + "its fence device cannot confirm a power-off: " + why,
			Action: "fix the problem, then run: picket fence test " + owner,
		}
	case r.Code == reason.FenceNoDevice: // The owner is running, so drop the advice to confirm that it is off.
		r = reason.New(r.Code, "node", owner)
	}
	return Trouble{Code: r.Code, Cause: prefix + r.Text(), Action: r.Action(), Summary: summary}
}
