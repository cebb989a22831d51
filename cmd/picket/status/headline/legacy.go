package headline

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Versions before 0.4.0 report problems only as sentences. This file recovers the structured fields from their wording,
// which no longer changes.

// fillLegacyFields fills in the structured fields of a trouble from an older leader. The result always has a Problem.
func fillLegacyFields(t control.Trouble, nodes []control.NodeStatus) control.Trouble {
	if isComplete(t.Problem) {
		return t
	}
	t = splitLegacyText(t, nodes)
	t.Problem = &reason.Problem{Code: reason.Code(t.Code), Subject: t.Node, Remedy: reason.ParseRemedy(t.Action)}
	if t.Summary != "" {
		t.Problem.Causes = []reason.Cause{legacyCause(t.Summary)}
	}
	if rest := trimLeadingClause(t.Cause, t.Summary); rest != "" || t.Summary == "" {
		t.Problem.Causes = append(t.Problem.Causes, legacyCause(rest))
	}
	return t
}

// fillLegacyProblem is fillLegacyFields for a condition.
func fillLegacyProblem(c control.Condition) control.Condition {
	if !isComplete(c.Problem) {
		c.Problem = &reason.Problem{Code: reason.Code(c.Code), Subject: c.Subject, Causes: []reason.Cause{legacyCause(c.Text)}, Remedy: reason.ParseRemedy(c.Action)}
	}
	return c
}

// FillLegacyHeadline fills in the structured fields of a headline from an older daemon.
func FillLegacyHeadline(h control.Headline) control.Headline {
	if len(h.Why) == 0 && h.Detail != "" {
		h.Why = []string{h.Detail}
	}
	if len(h.Remedy) == 0 {
		h.Remedy = reason.ParseRemedy(h.Action)
		if h.Risky != "" {
			h.Remedy = append(h.Remedy, reason.Do(h.Risky).Risky())
		}
	}
	return h
}

// RemedyOf returns the steps of a condition's action.
func RemedyOf(c control.Condition) reason.Remedy { return fillLegacyProblem(c).Problem.Remedy }

func isComplete(p *reason.Problem) bool {
	return p != nil && len(p.Causes) > 0 && len(p.Causes[0].Statements) > 0
}

func legacyCause(text string) reason.Cause { return reason.Remark("{why}", "why", text) }

// isLegacy reports whether the cause of a condition is the sentence of an older node.
func isLegacy(c reason.Cause) bool { return c.Code == "" }

// legacyStates is the function states for such a cause.
func legacyStates(p *reason.Problem, fact reason.Cause) bool {
	first, _ := CutFirstClause(fact.Text())
	return strings.Contains(reason.Sentence(p.Causes), first)
}

// splitLegacyText finds the parts of a trouble from a version up to 0.2.0. It recognizes the node at fault only if that node
// is among nodes and is not online.
func splitLegacyText(t control.Trouble, nodes []control.NodeStatus) control.Trouble {
	if t.Cause != "" {
		return t
	}
	claim, cause, _ := strings.Cut(t.Text, ": ")
	t.Cause = cause
	if t.Code == string(reason.NodeRemoved) || t.Code == string(reason.NodeReplaced) {
		return t // The sentence is about the node, and not about its groups.
	}
	claim = reason.WithoutDuration(claim, time.Duration(t.ForMS)*time.Millisecond)
	_, t.Impact, _ = strings.Cut(claim, " are ")
	if t.Impact == "" {
		_, t.Impact, _ = strings.Cut(claim, " is ")
	}
	first, _ := CutFirstClause(cause)
	if i := slices.IndexFunc(nodes, func(n control.NodeStatus) bool { return !n.Is(state.NodeOnline) && reason.Mentions(first, n.Name) }); i >= 0 {
		t.Node, t.Summary = nodes[i].Name, first
	}
	return t
}
