package headline

import (
	"cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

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
