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
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// maxNamedGroups is the maximum number of groups that a headline names. More groups are only counted.
const maxNamedGroups = 4

// Names lists the groups by name if there are few of them, and otherwise returns their number, as in "20
// groups".
func Names[T ~string](groups []T) string {
	if len(groups) > maxNamedGroups {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return display.AndMore(groups, maxNamedGroups)
}

// describeGroups returns a sentence that gives the state of groups, such as "db and web are DOWN".
func describeGroups[T ~string](groups []T, state string) string {
	if len(groups) == 1 {
		return Names(groups) + " is " + state
	}
	return Names(groups) + " are " + state
}

// DescribeNodeState returns a sentence that gives the state of a node. nodeState is a value of
// control.NodeStatus.State.
func DescribeNodeState(node, nodeState string) string {
	switch state.NodeState(nodeState) {
	case state.NodeFencing:
		return node + " is being fenced"
	case state.NodeFenced:
		return node + " was fenced"
	case state.NodeLeft:
		return node + " is offline"
	case state.NodeOnline, state.NodeJoining, state.NodeLost:
	}
	return node + " is " + nodeState
}

// RunAgain returns a sentence stating that groups are running again after an outage. downtime is the formatted
// length of the longest outage among them, or "" if it is unknown.
func RunAgain[T ~string](groups []T, downtime string) string {
	text := describeGroups(groups, "running again")
	switch {
	case downtime == "":
		return text
	case len(groups) > 1:
		return text + " (longest outage " + downtime + ")"
	}
	return text + " after " + downtime
}

// FormatOutage formats the length of an outage that lasted between atLeast and atMost. A negative atMost means
// that the start of the outage is unknown. The result is "" if atLeast is not positive.
func FormatOutage(atLeast, atMost time.Duration) string {
	switch {
	case atLeast <= 0:
		return ""
	case atMost < 0:
		return formatDuration(atLeast) + " or more"
	case atMost >= atLeast+time.Second:
		return formatDuration(atLeast) + " to " + formatDuration(atMost)
	}
	return formatDuration(atLeast)
}

func formatDuration(d time.Duration) string {
	if d < 100*time.Millisecond {
		return d.Round(time.Millisecond).String()
	}
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// LastResort is the warning that precedes the risky part of a remedy wherever it is shown.
const LastResort = "last resort (a mistake can destroy data): "

// Advice returns a remedy as one sentence, in which the steps that can destroy data come last and have their warning.
func Advice(remedy reason.Remedy) string {
	steps, risky := remedy.Split()
	for _, step := range risky {
		steps = append(steps, reason.Do(LastResort+step.String()))
	}
	return steps.String()
}

// clausePattern matches one clause of a sentence, including its separator. A clause does not end inside parentheses.
var clausePattern = lazyregexp.New(`(?:\([^()]*\)|.)*?(?:: |; |$)`)

// MaskNumbersAndNames replaces the numbers in text, and any of the given names, with placeholders, so that texts that
// differ only in those compare equal.
func MaskNumbersAndNames(text string, names ...string) string {
	return reason.MaskNumbers(strings.TrimRight(reason.MaskNames(text, names...), ":;) "))
}

// CutFirstClause splits a sentence after its first clause, dropping the separator.
func CutFirstClause(text string) (first, rest string) {
	first = clausePattern.FindString(text)
	return strings.TrimRight(first, ":; "), text[len(first):]
}

// splitHeading splits the first of the statements at its first colon into a heading and the rest. No decision depends on
// where it was split.
func splitHeading(statements []string) (heading string, rest []string) {
	heading, after, found := reason.CutHeading(statements[0])
	if found {
		rest = []string{after}
	}
	return heading, append(rest, statements[1:]...)
}

// DescribeWait says until when picket handles a problem. left is the time from now until the deadline, or 0 if there is none.
func DescribeWait(now time.Time, left time.Duration) string {
	if left <= 0 {
		return "picket is handling this"
	}
	left = (left + time.Second - 1).Truncate(time.Second)
	return fmt.Sprintf("picket is handling this until %s (%s from now)", now.Add(left).Format("15:04:05 MST"), left)
}

// trimLeadingClause returns the part of text that follows prefix and its punctuation, or all of text if it does
// not start with prefix.
func trimLeadingClause(text, prefix string) string {
	return strings.TrimLeft(strings.TrimPrefix(text, prefix), ":; ")
}

// joinClauses joins the non-empty clauses with semicolons.
func joinClauses(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

// Problem is optional in the control API. An entry without one is shown as its sentences.

// troubleWithProblem returns t with a Problem that has at least one statement.
func troubleWithProblem(t control.Trouble) control.Trouble {
	if hasStatement(t.Problem) {
		return t
	}
	rest := trimLeadingClause(cmp.Or(t.Cause, t.Text), t.Summary)
	t.Problem = problemFromSentences(t.Code, t.Node, t.Action, rest)
	if t.Summary != "" {
		t.Problem = problemFromSentences(t.Code, t.Node, t.Action, t.Summary, rest)
	}
	return t
}

// conditionWithProblem is troubleWithProblem for a condition.
func conditionWithProblem(c control.Condition) control.Condition {
	if !hasStatement(c.Problem) {
		c.Problem = problemFromSentences(c.Code, c.Subject, c.Action, c.Text)
	}
	return c
}

// RemedyOf returns the steps of a condition's action.
func RemedyOf(c control.Condition) reason.Remedy { return conditionWithProblem(c).Problem.Remedy }

func hasStatement(p *reason.Problem) bool {
	return p != nil && len(p.Causes) > 0 && len(p.Causes[0].Statements) > 0
}

func problemFromSentences(code, subject, action string, causes ...string) *reason.Problem {
	p := &reason.Problem{Code: reason.Code(code), Subject: subject, Remedy: control.ReasonText{Action: action}.Remedy()}
	for _, text := range causes {
		p.Causes = append(p.Causes, reason.Remark("{why}", "why", text))
	}
	return p
}
