// Package headline derives from a status the summary that an on-call operator reads first: the cause, the
// affected groups, and whether anyone must act. Headlines are a pure function of the status, so the terminal,
// the web UI and alerts all agree.
package headline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// AddToStatus computes the headlines of s, and marks the entries of s.Brief that the headlines already cover.
func AddToStatus(s *control.Status) {
	if s.Brief == nil {
		s.Brief = &control.Brief{Troubles: s.Troubles, Conditions: slices.Clone(s.Conditions)}
	}
	for i, c := range s.Brief.Conditions {
		c = inContext(s, c)
		if node := runningOn(s, c.Subject); c.Code == string(reason.FailedHere) && node != "" {
			c = withLead(c, func(text string) string {
				return fmt.Sprintf("%s is running on %s; earlier, %s", c.Subject, node, text)
			})
		}
		s.Brief.Conditions[i] = c
	}
	if s.Survives != nil && s.Survives.AnyOne && s.HasServiceOutage() {
		s.Brief.Survives += ", for the groups that are running now"
	}
	s.Brief.Lately, s.Headlines = mergeSameIncidents(s.Lately), nil
	var seen reason.Seen
	outageCount := 0
	for _, t := range MergeSimilarTroubles(s.Troubles) {
		h := forTrouble(s, t, &seen)
		if i := slices.IndexFunc(s.Headlines, func(o control.Headline) bool { return o.Node == h.Node }); i >= 0 && h.Node != "" &&
			t.Code == string(reason.VoterDown) { // The node that blocks some groups also puts the others at risk.
			addQuorumWarning(&s.Headlines[i])
			continue
		}
		markCovered(s, &h, t.Problem, t.State == control.TroubleDown)
		s.Headlines = append(s.Headlines, h)
		if t.IsOutage() {
			outageCount = len(s.Headlines)
		}
	}
	for i := range s.Brief.Conditions {
		c := &s.Brief.Conditions[i]
		if !c.Told && (c.Severity == "critical" || c.Severity == "warning" && len(s.Headlines) == 0) {
			h := forCondition(s, *c)
			c.Told = true
			markCovered(s, &h, c.Problem, false)
			s.Headlines = append(s.Headlines, h)
		}
	}
	// Outages stay ahead of the other headlines, even if picket is handling them and another problem needs an
	// operator.
	for _, part := range [][]control.Headline{s.Headlines[:outageCount], s.Headlines[outageCount:]} {
		slices.SortStableFunc(part, func(a, b control.Headline) int {
			return slices.Index(actPriority, a.Act) - slices.Index(actPriority, b.Act)
		})
	}
	if len(s.Headlines) == 0 {
		s.Headlines = []control.Headline{healthyHeadline(s)}
	}
	addRemovals(s, outageCount)
	var given []reason.Remedy
	for i, h := range s.Headlines {
		if slices.ContainsFunc(given, func(r reason.Remedy) bool { return slices.Equal(r, h.Remedy) }) {
			h.Remedy = nil
		}
		given, s.Headlines[i] = append(given, h.Remedy), withSentences(h)
	}
}

// withSentences returns h with the fields that give its causes and its remedy as single sentences.
func withSentences(h control.Headline) control.Headline {
	harmless, risky := h.Remedy.Split()
	h.Detail, h.Action, h.Risky = strings.Join(h.Why, "; "), harmless.String(), risky.String()
	return h
}

// actPriority lists the values of control.Headline.Act in display order, most urgent first.
var actPriority = []string{control.ActNow, control.ActWait, control.ActSoon, control.ActNone}

// MergeSimilarTroubles merges troubles that differ only in the name of their group, such as twenty scripts that fail
// because of the same file server.
func MergeSimilarTroubles(list []control.Trouble) (out []control.Trouble) {
	var keys []string
	for _, t := range list {
		t = troubleWithProblem(t)
		k := t.Impact + t.Problem.Key(t.Groups...)
		i := slices.Index(keys, k)
		if i < 0 || len(t.Groups) != 1 {
			out, keys = append(out, t), append(keys, k)
			continue
		}
		first := &out[i]
		if len(first.Groups) == 1 && reason.Mentions(first.Action, first.Groups[0]) {
			p := *first.Problem
			p.Remedy = append(slices.Clip(p.Remedy), reason.Do("do the same for the other groups"))
			first.Action, first.Problem = p.Remedy.String(), &p
		}
		first.Groups = append(slices.Clip(first.Groups), t.Groups...)
	}
	return out
}

// ForTrouble returns the headline for trouble t of status s.
func ForTrouble(s *control.Status, t control.Trouble) control.Headline {
	return withSentences(forTrouble(s, troubleWithProblem(t), &reason.Seen{}))
}

func forTrouble(s *control.Status, t control.Trouble, seen *reason.Seen) control.Headline {
	p := t.Problem
	h := control.Headline{Act: TroubleUrgency(t), Groups: t.Groups, Codes: []string{t.Code}, Remedy: p.Remedy}
	if p.Code == reason.Starting && t.ForMS < startGracePeriod.Milliseconds() || IsRoutineTransition(t) {
		h.Remedy = nil // The operation is not overdue yet.
	}
	if t.Impact == "" {
		h.Text, h.Why = splitHeading([]string{t.Text})
		return h
	}
	h.Impact = reason.WithDuration(describeGroups(t.Groups, t.Impact), time.Duration(t.ForMS)*time.Millisecond)
	absent := isNodeAbsent(s, t.Node)
	if absent || t.Summary != "" {
		h.Node = t.Node
	}
	causes := seen.Shorten(p.Causes)
	isVoterLost := t.State == control.TroubleDanger && absent && p.Code == reason.VoterDown && t.Summary != ""
	if isVoterLost {
		causes = causes[:1] // The rest is the planner's wording of QuorumWarning.
	}
	if t.Summary != "" && len(t.Summary) <= maxCauseLen && !s.LacksLeaderOrQuorum() {
		h.Cause, causes = t.Summary, causes[1:]
	}
	h.Why = reason.Statements(causes)
	switch {
	case s.LacksLeaderOrQuorum():
		h.Act, h.Node, h.Cause = problemUrgency(p), "", "no quorum"
		if s.Quorum.OK {
			h.Cause = "no leader"
		}
		h.Why[0] = trimLeadingClause(h.Why[0], h.Cause+":")
	case t.State == control.TroubleDanger && absent:
		if isVoterLost {
			addQuorumWarning(&h)
		}
		if !rewriteAfterFailover(s, &h) && h.Cause == "" {
			h.Cause = DescribeNodeState(h.Node, nodeState(s, t.Node))
		}
	case t.State == control.TroubleDanger:
		h.QuorumAtRisk = p.Code.Has(reason.ThreatensQuorum)
	case h.Act == control.ActNow && len(h.Remedy) == 0 && p.Code == reason.StartFailedHere:
		h.Remedy = reason.Remedy{reason.Do("fix the cause; picket keeps retrying")}
	case h.Act == control.ActNow && len(h.Remedy) == 0:
		h.Remedy = reason.Remedy{reason.Do("fix the cause, and picket continues automatically")}
	}
	addDeadline(&h, p)
	h.Text = joinClauses(h.Cause, h.Impact)
	return h
}

// addDeadline says until when picket handles the problem, or that this time has passed.
func addDeadline(h *control.Headline, p *reason.Problem) {
	if h.Act == control.ActWait {
		h.DeadlineMS = p.DeadlineMS
	} else if p.Overdue && h.Act != control.ActNone {
		h.Why = append(h.Why, "this has lasted longer than expected")
	}
}

// maxCauseLen is the maximum length of a cause that precedes the impact in a headline.
const maxCauseLen = 60

// QuorumWarning is the warning that one more node failure would cost the cluster its quorum.
const QuorumWarning = "the cluster cannot tolerate another node failure"

// addQuorumWarning adds QuorumWarning to a headline, unless the headline already has it.
func addQuorumWarning(h *control.Headline) {
	if !h.QuorumAtRisk {
		h.Why, h.QuorumAtRisk = append(h.Why, QuorumWarning), true
	}
}

// isNodeAbsent reports whether the status lists a node as anything other than online.
func isNodeAbsent(s *control.Status, node string) bool {
	st := state.NodeState(nodeState(s, node))
	return st != "" && st != state.NodeOnline
}

// nodeState returns the state of a node, or "" if the status does not list it.
func nodeState(s *control.Status, node string) string {
	if i := slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == node }); i >= 0 {
		return s.Nodes[i].State
	}
	return ""
}

// rewriteAfterFailover rewrites the headline about an absent node if the node's groups are running again
// elsewhere, and reports whether it did. The previous cause becomes part of the detail.
func rewriteAfterFailover(s *control.Status, h *control.Headline) bool {
	node := s.Nodes[slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == h.Node })]
	groups, incident := failedOverGroups(s, h.Node, node.Since)
	if len(groups) == 0 || node.Is(state.NodeLeft) {
		return false
	}
	wasOff := slices.ContainsFunc(s.Conditions, func(c control.Condition) bool {
		return c.Code == string(reason.NodeLeftOff) && c.Subject == h.Node
	})
	if h.Cause != "" {
		h.Why = slices.Insert(h.Why, 0, h.Cause)
	}
	h.Cause = DescribeNodeLoss(h.Node, wasOff || incident.Code == string(reason.NewBoot))
	if incident.Code != string(reason.LostSilent) && incident.Code != string(reason.NewBoot) && incident.Cause != "" {
		h.Cause, h.Why = DescribeNodeState(h.Node, node.State), slices.Insert(h.Why, 0, incident.Cause)
	}
	h.Groups, h.Impact = groups, RunAgain(groups, FormatDowntime(incident))
	h.Text = joinClauses(h.Cause, h.Impact)
	if h.QuorumAtRisk {
		h.Why = h.Why[:len(h.Why)-1] // The warning moves to the remedy.
		h.Remedy = append(reason.Remedy{reason.Do("repair " + h.Node + ": " + QuorumWarning)}, h.Remedy...)
	}
	return true
}

// DescribeNodeLoss describes the loss of a node. It says that the node went down only if wasOff is set, meaning
// that the node was already off when it was fenced.
func DescribeNodeLoss(node string, wasOff bool) string {
	if wasOff {
		return node + " went down"
	}
	return node + " became unreachable"
}

// recentOutageWindow is how long a past outage remains in the headline, so that an operator who was woken by
// its alert finds it there.
const recentOutageWindow = time.Hour

// healthyHeadline returns the headline for a status without problems. It mentions a transition in progress or a
// recent outage.
func healthyHeadline(s *control.Status) control.Headline {
	h := control.Headline{Act: control.ActNone, Text: "the cluster is healthy"}
	if i := slices.IndexFunc(s.Conditions, func(c control.Condition) bool {
		return c.Code == string(reason.GroupsMove) || c.Code == string(reason.NobodyLeads)
	}); i >= 0 {
		h.Act, h.Text, h.Codes = control.ActWait, ConditionText(s, s.Conditions[i]), []string{s.Conditions[i].Code}
		p := *conditionWithProblem(s.Conditions[i]).Problem
		LimitWait(&p, 0)
		h.Cause, h.DeadlineMS = h.Text, cmp.Or(longestTimeoutMS(s.Groups), p.DeadlineMS)
		markCovered(s, &h, &p, false)
		return h
	}
	i := slices.IndexFunc(s.Brief.Lately, func(x control.Happening) bool {
		newest := x.WithNewestOutage()
		return (newest.DownMS > 0 || newest.MostMS > 0) && !x.Planned && s.AsOf.Sub(x.Time) < recentOutageWindow
	})
	if i < 0 {
		return h
	}
	x := &s.Brief.Lately[i]
	x.Told = true
	h.Text, h.Since = "the cluster is healthy again", x.Time
	h.Why = []string{x.Text, "down for " + FormatDowntime(x.WithNewestOutage()) + DescribeRecurrence(*x)}
	if slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Action != "" }) {
		h.Text = "the outage is over" // A note below says what is left to fix.
	}
	for _, g := range s.Groups {
		if g.Name == x.Group && g.Service.State == control.ServiceUnknown {
			h.Text = "it is not known whether the outage is over"
			h.Why = append(h.Why, g.Service.Evidence)
		}
	}
	if node := runningOn(s, x.Group); node != "" && node != x.Node {
		h.Why = append(h.Why, x.Group+" is now running on "+node)
	}
	return h
}

func longestTimeoutMS(groups []control.GroupStatus) (ms int64) {
	for _, g := range groups {
		ms = max(ms, g.TimeoutInMS)
	}
	return ms
}

// addRemovals adds a headline for each recent removal of a running group, because its clients see an outage that nothing
// else in the status shows. Only the first outageCount headlines and urgent problems precede it.
func addRemovals(s *control.Status, outageCount int) {
	var added []control.Headline
	for _, x := range s.Lately {
		if x.Code != string(reason.RunningGroupRemoved) || s.AsOf.Sub(x.Time) >= recentOutageWindow {
			continue
		}
		added = append(added, control.Headline{Act: control.ActNone, Text: x.Cause, Cause: x.Cause, Codes: []string{x.Code}, Since: x.Time,
			Why: []string{"this change removed a service that was running"}, Remedy: reason.Remedy{x.Undo}})
		for i := range s.Brief.Lately {
			b := &s.Brief.Lately[i]
			b.Told = b.Told || b.Undo == x.Undo
		}
	}
	if len(added) == 0 {
		return
	}
	// A headline that says no more than that the cluster is healthy would only distract.
	s.Headlines = slices.DeleteFunc(s.Headlines, func(h control.Headline) bool { return len(h.Codes)+len(h.Why) == 0 })
	at := outageCount
	for at < len(s.Headlines) && s.Headlines[at].Act == control.ActNow {
		at++
	}
	s.Headlines = slices.Insert(s.Headlines, at, added...)
}
