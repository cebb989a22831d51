package plan

import (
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
	// Unconfirmed is true if Down is, but nothing shows that the groups have stopped on a node that picket no longer controls.
	Unconfirmed bool
	// Reachable is true if Unconfirmed is, and the client check still succeeds. That does not show that the service can write.
	Reachable bool
	// Problem has the causes and the remedy. The remaining fields are derived from it by WithProblem.
	Problem reason.Problem

	// Cause describes the cause for all the groups. Action is the remedy, or "" if none is needed.
	Cause, Action string
	Code          reason.Code
	// Node is the node that Cause is about, or "". Summary is the first cause if that names the root cause on
	// its own, and otherwise "".
	Node    ids.Node
	Summary string
}

// WithProblem returns the trouble with problem p and the fields that are derived from it.
func (t Trouble) WithProblem(p reason.Problem) Trouble {
	t.Problem, t.Code, t.Node, t.Cause, t.Action = p, p.Code, ids.Node(p.Subject), reason.Sentence(p.Causes), p.Remedy.String()
	if t.Summary == "" {
		return t
	}
	t.Summary = p.Causes[0].Text()
	if p.Causes[0].Code == "" && len(p.Causes) > 1 { // The other causes explain the remark.
		t.Cause = t.Summary + ": " + reason.Sentence(p.Causes[1:])
	}
	return t
}

// Text describes the groups, the impact and the cause in one sentence.
func (t Trouble) Text() string {
	verb := " are "
	if len(t.Groups) == 1 {
		verb = " is "
	}
	return FormatGroups(t.Groups) + verb + t.Impact() + ": " + t.Cause
}

// Impact describes the state of the groups, such as "DOWN on all nodes".
func (t Trouble) Impact() string {
	how := [...]string{"at risk", "NOT RESPONDING", "DOWN"}[t.severity()]
	switch {
	case t.Code == reason.DatabaseConnectionsFull, t.Code == reason.DatabaseNotListening:
		how = "REFUSING CLIENTS"
	case t.Code == reason.DatabaseDiskFull, t.Code == reason.DatabaseReadOnly:
		how = "FAILING WRITES"
	case t.Reachable:
		how = "still reachable, but UNMONITORED"
	case t.Silent && t.Code == reason.Releasing:
		how = "BEING STOPPED"
	case t.Unconfirmed, t.Silent && t.Code == reason.LeaseLost:
		how = "PROBABLY DOWN"
	}
	return strings.TrimSpace(how + " " + t.Where)
}

// severity returns the severity: 2 for down, 1 for silent and 0 for at risk.
func (t Trouble) severity() int {
	switch {
	case t.Down:
		return 2
	case t.Silent:
		return 1
	}
	return 0
}

// Troubles returns the troubles of all groups that should be running and are down, silent or at risk, in that
// order. p must be the plan for s and f, and survivals is the result of PredictSurvival. A group that is
// waiting for another group has that group's cause, and groups with the same cause and impact share one
// Trouble. The caller may add conditions with the trait reason.DeniesService to p.
func Troubles(s state.State, f Facts, p Plan, survivals []Survival) []Trouble {
	type identity struct {
		impact, problem string
		ordered         bool
	}
	var out []Trouble
	indexOf := map[identity]int{}
	for i := range p.Groups {
		view := lastAwaitedGroup(p.Groups, &p.Groups[i])
		g, root := s.Group(p.Groups[i].Name), s.Group(view.Name)
		if g == nil || root == nil || g.Stopped || s.Config.Group(g.Name) == nil {
			continue
		}
		c := troubleCase{s: s, f: f, p: p, survivals: survivals, group: root, view: view, activity: f.activity(root),
			outage: f.outage(root), ownOutage: f.outage(g)}
		found := c.find()
		if found == nil || len(found.Problem.Causes) == 0 {
			continue
		}
		t := found.WithProblem(found.Problem)
		if t.severity() > 0 {
			t.For = max(t.For, c.ownOutage.Age)
		}
		id := identity{t.Impact(), t.Problem.Key(), t.Ordered}
		if _, known := indexOf[id]; !known {
			indexOf[id], out = len(out), append(out, t)
		}
		shared := &out[indexOf[id]]
		shared.Groups, shared.For = append(shared.Groups, g.Name), max(shared.For, t.For)
		shared.Problem.DeadlineMS = max(shared.Problem.DeadlineMS, t.Problem.DeadlineMS)
	}
	slices.SortStableFunc(out, func(a, b Trouble) int { return b.severity() - a.severity() })
	return out
}

// RootCauseGroup returns the view of the group that is the root cause of g's status. That is g itself unless a
// constraint makes it wait for another group. It returns nil if g is unknown.
func RootCauseGroup(p Plan, g ids.Group) *GroupView {
	i := slices.IndexFunc(p.Groups, func(x GroupView) bool { return x.Name == g })
	if i < 0 {
		return nil
	}
	return lastAwaitedGroup(p.Groups, &p.Groups[i])
}

// lastAwaitedGroup follows the chain of groups that gv is waiting for and returns the last one.
func lastAwaitedGroup(all []GroupView, gv *GroupView) *GroupView {
	for range all { // Cycles cannot occur, but the loop is bounded anyway.
		i := -1
		if gv.Reason.Code.Has(reason.AwaitsGroup) {
			i = slices.IndexFunc(all, func(o GroupView) bool { return string(o.Name) == gv.Reason.Get("group") })
		}
		if i < 0 {
			break
		}
		gv = &all[i]
	}
	return gv
}
