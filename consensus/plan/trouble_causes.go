package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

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

// splitCauseAndFix splits a resource's error message into a shortened cause and the suggested command, which is "" if
// there is none.
func splitCauseAndFix(why string) (text, fix string) {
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
			if x.Is == VerdictExcluded {
				barred = append(barred, x)
			}
			continue
		}
		left := r.Get("left")
		text, fix := splitCauseAndFix(cmp.Or(r.Get("cause"), r.Get("why")))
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
			if text, fix := splitCauseAndFix(f.Why); text != "" {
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
	fix := easiestExclusionToClear(barred)
	if len(actions) == 0 {
		actions = []string{fix.Advice()}
	}
	if len(failed) > 0 && len(barred) == 0 && len(gv.Nodes) > 1 {
		t.Where = "on all nodes"
	}
	t.Cause, t.Action = strings.Join(causeTexts, "; "), strings.Join(actions, "; ")
	if nextRetry != "" {
		if nextRetry == "0s" {
			nextRetry = "a moment"
		}
		then := "picket retries automatically"
		if gv.Is(state.GroupRunning) { // Nothing is retried while the group runs elsewhere.
			then = "the group may use that node again"
		}
		t.Action += fmt.Sprintf("; %s in %s, or immediately if you run: picket group start %s", then, nextRetry, g.Name)
	} else if len(failed) > 0 {
		t.Action += fmt.Sprintf(", then run: picket group cleanup %s", g.Name)
	}
	if len(failed) > 0 && slices.Contains(operatorClearableCodes, fix.Code) {
		t.Action += "; alternatively, " + fix.Advice()
	}
	t.addRollbackAdvice(s, g)
	return t
}

// operatorClearableCodes lists the exclusions that one harmless command removes, after which the group can
// start immediately.
var operatorClearableCodes = []reason.Code{reason.GroupBanned, reason.NodeStandby, reason.NodeStandbyFor, reason.NodeMaintenance,
	reason.NodeDrained, reason.NodeQuarantined}

// easiestExclusionToClear returns the exclusion with a remedy that is quickest to remove. It prefers the codes in
// operatorClearableCodes, in that order.
func easiestExclusionToClear(barred []Verdict) reason.Reason {
	var best reason.Reason
	rank := len(operatorClearableCodes) + 1
	for _, x := range barred {
		at := slices.Index(operatorClearableCodes, x.Reason.Code)
		if at < 0 {
			at = len(operatorClearableCodes)
		}
		if at < rank && x.Reason.Advice() != "" {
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
	mayCauseFailure := func(l string) bool {
		// Neither a client check nor a connection drain can make a resource fail.
		return concernsGroup(l) && !slices.ContainsFunc([]string{" is new", " client_check", "(client_check)", " before a planned stop"},
			func(suffix string) bool { return strings.HasSuffix(l, suffix) })
	}
	if slices.ContainsFunc(now.Summary, mayCauseFailure) {
		t.Cause += fmt.Sprintf("; the failures began with configuration revision %d, applied by %s", now.Revision, now.Operator)
		t.Action += fmt.Sprintf("; to undo that change, run: picket config rollback %d", before.Revision)
		// For example, a group added by that revision would be stopped.
		if slices.ContainsFunc(now.Summary, func(l string) bool { return !concernsGroup(l) }) {
			t.Action += " (add --dry-run to see what else it would undo)"
		}
	}
}
