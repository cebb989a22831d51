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

// failureCause is one cause of a group's failures, its remedy if known, and the nodes on which it occurred.
type failureCause struct {
	text  string
	fix   reason.ResourceFix
	nodes []string
}

// String returns the cause and its nodes, followed by the remedy if there is one.
func (c failureCause) String() string {
	s := c.text + " on " + strings.Join(c.nodes, ", ")
	if c.fix.Exists() {
		s += " (" + c.fix.String() + ")"
	}
	return s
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
		text, fix := reason.ParseResourceError(cmp.Or(r.Get("cause"), r.Get("why")))
		if isSooner(left, nextRetry) {
			nextRetry = left
		}
		i := slices.IndexFunc(failed, func(c failureCause) bool { return reason.MaskRunDetails(c.text) == reason.MaskRunDetails(text) })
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
func noCandidateTrouble(s state.State, g *state.Group, gv *GroupView) *Trouble {
	t := &Trouble{Down: true, Problem: reason.Problem{Code: gv.Reason.Code}}
	p := &t.Problem
	failed, barred, nextRetry := classifyExclusions(gv.Nodes)
	if gv.Is(state.GroupStarting) { // The delay has ended, so no verdict may show that there are retries.
		nextRetry = cmp.Or(nextRetry, "0s")
	}
	if len(failed) == 0 {
		for _, f := range g.Failures { // The failed node is being retried, so no verdict has the cause.
			if text, fix := reason.ParseResourceError(f.Why); text != "" {
				failed = append(failed, failureCause{text, fix, []string{string(f.Node)}})
				break
			}
		}
	} else {
		p.Code = reason.StartFailedHere
	}
	for _, c := range failed {
		p.Causes = append(p.Causes, reason.Remark("{why} on {nodes}", "why", c.text, "nodes", strings.Join(c.nodes, ", ")))
	}
	for _, x := range barred {
		p.Code, p.Causes = cmp.Or(p.Code, x.Reason.Code), append(p.Causes, exclusionCause(s, x))
	}
	easiest := easiestExclusionToClear(barred)
	switch {
	case len(failed) > 0:
		p.Remedy = failureRemedy(g.Name, failed, nextRetry, gv.Is(state.GroupRunning))
		if !gv.Is(state.GroupRunning) && slices.ContainsFunc(failed, func(c failureCause) bool { return !c.fix.Exists() }) {
			p.Remedy = slices.Insert(p.Remedy, 0, whyStep(g.Name))
		}
		if slices.Contains(operatorClearableCodes, easiest.Code) {
			p.Remedy = append(p.Remedy, asAlternative(easiest.Remedy())...)
		}
		if len(barred) == 0 && len(gv.Nodes) > 1 {
			t.Where = "on all nodes"
		}
	case len(barred) > 0:
		p.Subject, p.Remedy = string(barred[0].Node), easiest.Remedy()
	}
	addRollbackAdvice(p, s, g)
	return t
}

// failureRemedy returns the advice for a group that has failed on some nodes.
func failureRemedy(g ids.Group, failed []failureCause, nextRetry string, runsElsewhere bool) (steps reason.Remedy) {
	for _, c := range failed {
		if c.fix.Exists() {
			steps = append(steps, c.fix.On(c.nodes...))
		}
	}
	switch {
	case len(steps) > 0:
	case len(failed) > 1 || len(failed) == 1 && len(failed[0].nodes) > 1: // Many agents discard the output that would show the cause.
		steps = append(steps, reason.Do("fix the cause, such as a bad configuration"))
	default:
		steps = append(steps, reason.Do("fix the cause"))
	}
	if nextRetry == "" {
		last, cleanup := &steps[len(steps)-1], "picket group cleanup "+string(g)
		if last.Command != "" {
			return append(steps, reason.Run("then run", cleanup))
		}
		*last = reason.Run(last.Text+", then run", cleanup)
		return steps
	}
	if nextRetry == "0s" {
		nextRetry = "a moment"
	}
	then := "picket retries automatically"
	if runsElsewhere { // Nothing is retried in that case.
		then = "the group may use that node again"
	}
	return append(steps, reason.Run(then+" in "+nextRetry+", or immediately if you run", "picket group start "+string(g)))
}

// asAlternative rewords a remedy so that it can follow another one. It modifies steps.
func asAlternative(steps reason.Remedy) reason.Remedy {
	if len(steps) > 0 {
		steps[0].Text = "alternatively, " + steps[0].Text
	}
	return steps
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
		if at < rank && len(x.Reason.Remedy()) > 0 {
			best, rank = x.Reason, at
		}
	}
	return best
}

// exclusionCause describes why a node is excluded. If fencing is the reason, it adds why the node was fenced.
func exclusionCause(s state.State, x Verdict) reason.Cause {
	cause := x.Reason.Cause()
	if !slices.Contains([]reason.Code{reason.NodeFencing, reason.NodeFenced, reason.NodeLeftOff}, x.Reason.Code) {
		return cause
	}
	for i := len(s.Fences) - 1; i >= 0; i-- {
		if f := &s.Fences[i]; f.Target.Node == x.Node {
			cause.Statements[len(cause.Statements)-1] += " (" + f.Reason.BriefPast(string(x.Node)) + ")"
			break
		}
	}
	return cause
}

// addRollbackAdvice adds the current configuration revision to the causes, and a rollback to the remedy, if that
// revision changed the group and all the group's recorded failures came after it.
func addRollbackAdvice(p *reason.Problem, s state.State, g *state.Group) {
	if len(g.Failures) > 0 && !slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index < s.Revision }) {
		blameCurrentRevision(p, s, g)
	}
}

// blameCurrentRevision is like addRollbackAdvice for a failure that is known to have begun under the current revision.
func blameCurrentRevision(p *reason.Problem, s state.State, g *state.Group) {
	n := len(s.History)
	if n < 2 {
		return
	}
	now, before := s.History[n-1], s.History[n-2]
	if now.IsRollback() { // Undoing a rollback would restore the configuration that did not work.
		return
	}
	isSuspect, undoesMore := false, false
	for _, change := range now.Summary {
		concernsGroup, mayCauseFailure := reason.ParseChange(change, string(g.Name))
		isSuspect, undoesMore = isSuspect || mayCauseFailure, undoesMore || !concernsGroup
	}
	if !isSuspect {
		return
	}
	p.Causes = append(p.Causes, reason.Remark("the failures began with configuration revision {revision}, applied by {operator}",
		"revision", fmt.Sprint(now.Revision), "operator", now.Operator))
	p.Remedy = append(p.Remedy, reason.Run("to undo that change, run", fmt.Sprintf("picket config rollback %d", before.Revision)))
	if undoesMore { // For example, a group added by that revision would be stopped.
		p.Remedy = append(p.Remedy, reason.Do("add --dry-run to see what else it would undo"))
	}
}
