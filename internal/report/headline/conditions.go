package headline

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ForCondition returns the headline for condition c of status s.
func ForCondition(s *control.Status, c control.Condition) control.Headline {
	return withSentences(forCondition(s, inContext(s, c)))
}

func forCondition(s *control.Status, c control.Condition) control.Headline {
	h := control.Headline{Act: problemUrgency(c.Problem), Codes: []string{c.Code}, Since: c.Since, Remedy: c.Problem.Remedy}
	h.Text, h.Why = splitHeading(reason.Statements(c.Problem.Causes))
	h.Cause = h.Text
	if c.Code == string(reason.VoterDown) {
		h.Why = nil
		addQuorumWarning(&h)
	}
	if isNodeAbsent(s, c.Subject) && !s.LacksLeaderOrQuorum() {
		h.Node = c.Subject
		rewriteAfterFailover(s, &h)
	}
	addDeadline(&h, c.Problem)
	return h
}

// ConditionText returns the text of a condition for a reader who has no other context. It adds the name of the
// affected group, and omits the heartbeat and lease timings of an unreachable node.
func ConditionText(s *control.Status, c control.Condition) string { return inContext(s, c).Text }

// inContext returns the condition in the wording of ConditionText.
func inContext(s *control.Status, c control.Condition) control.Condition {
	return withLead(conditionWithProblem(c), func(text string) string {
		switch {
		case c.Code == string(reason.LostSilent):
			return reason.New(reason.LostSilent).Brief(c.Subject)
		case reason.Mentions(c.Text, c.Subject), !slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == c.Subject }):
			return text
		}
		if rest, ok := strings.CutPrefix(text, "the group "); ok {
			return "group " + c.Subject + " " + rest
		}
		return "in group " + c.Subject + ", " + text
	})
}

// withLead returns a copy of the condition with its first statement rewritten.
func withLead(c control.Condition, rewrite func(string) string) control.Condition {
	p := *c.Problem
	p.Causes = slices.Clone(p.Causes)
	first := &p.Causes[0]
	first.Statements = append([]string{rewrite(first.Statements[0])}, first.Statements[1:]...)
	c.Problem, c.Text = &p, reason.Sentence(p.Causes)
	return c
}

// LostNodeText returns the text of a condition about a lost node, followed by QuorumWarning if the remaining
// voters cannot tolerate another failure.
func LostNodeText(s *control.Status, c control.Condition) string {
	switch {
	case c.Code == string(reason.VoterDown):
		return "voter " + c.Subject + " is unreachable; " + QuorumWarning
	case IsQuorumAtRiskWithout(s, c.Subject):
		return ConditionText(s, c) + "; " + QuorumWarning
	}
	return ConditionText(s, c)
}

// IsQuorumAtRiskWithout reports whether the online voters other than node cannot tolerate another failure.
func IsQuorumAtRiskWithout(s *control.Status, node string) bool {
	remaining := 0
	for _, n := range s.Nodes {
		if n.Voter && n.Is(state.NodeOnline) && n.Name != node {
			remaining++
		}
	}
	return 2*(remaining-1) <= s.Quorum.Voters
}

// isPathOf reports whether a fault of the path between two nodes involves the interface that port names.
func isPathOf(path, port reason.Cause) bool {
	node := port.Get("node")
	return path.Get("interface") == port.Get("interface") && (path.Get("self") == node || path.Get("node") == node)
}

func hasCondition(s *control.Status, code reason.Code) bool {
	return slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == string(code) })
}

// areDevicesUnresponsive reports whether a node has fence devices that failed their check, and all of those
// failed by not responding. Any other failure, such as a rejected password, has its own remedy.
func areDevicesUnresponsive(s *control.Status, node string) (unresponsive bool) {
	for _, n := range s.Nodes {
		for _, f := range n.Fence {
			if n.Name != node || f.State != "failed" {
				continue
			}
			if !f.NoAnswer {
				return false
			}
			unresponsive = true
		}
	}
	return unresponsive
}
