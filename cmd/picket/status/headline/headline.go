// Package headline derives from a status the summary that an on-call operator reads first: the cause, the
// affected groups, and whether anyone must act. Headlines are a pure function of the status, so the terminal,
// the web UI and alerts all agree.
package headline

import (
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
	if s.Brief == nil { // An older leader sends only the full lists.
		s.Brief = &control.Brief{Troubles: s.Troubles, Conditions: slices.Clone(s.Conditions)}
		if s.Survives != nil {
			s.Brief.Survives = s.Survives.Text
		}
	}
	for i, c := range s.Brief.Conditions {
		s.Brief.Conditions[i].Text = ConditionText(s, c)
		if node := runningOn(s, c.Subject); c.Code == string(reason.FailedHere) && node != "" {
			s.Brief.Conditions[i].Text = fmt.Sprintf("%s is running on %s; earlier, %s", c.Subject, node, c.Text)
		}
	}
	if s.Survives != nil && s.Survives.AnyOne && s.HasServiceOutage() {
		s.Brief.Survives += ", for the groups that are running now"
	}
	s.Brief.Lately, s.Headlines = mergeSameIncidents(s.Lately), nil
	seen, outageCount := SeenClauses{}, 0
	for _, t := range MergeSimilarTroubles(s.Troubles) {
		h := ForTrouble(s, t)
		if i := slices.IndexFunc(s.Headlines, func(o control.Headline) bool { return o.Node == h.Node }); i >= 0 && h.Node != "" &&
			t.Code == string(reason.VoterDown) { // The node that blocks some groups also puts the others at risk.
			addQuorumWarning(&s.Headlines[i])
			continue
		}
		markCovered(s, &h, t.Action, t.State == control.TroubleDown)
		if rest, _ := seen.DropSeen(h.Sentence()); len(s.Headlines) > 0 {
			h.Detail = trimLeadingClause(rest, h.Text)
		}
		if s.Headlines = append(s.Headlines, h); t.State != control.TroubleDanger {
			outageCount = len(s.Headlines)
		}
	}
	for _, c := range s.Brief.Conditions {
		if !isCovered(s, c) && (c.Severity == "critical" || c.Severity == "warning" && len(s.Headlines) == 0) {
			h := forCondition(s, c)
			markCovered(s, &h, c.Action, false)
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
	seenActions := map[string]bool{}
	for i := range s.Headlines {
		h := &s.Headlines[i]
		if seenActions[h.Action+h.Risky] {
			h.Action, h.Risky = "", ""
		}
		seenActions[h.Action+h.Risky] = true
	}
}

// actPriority lists the values of control.Headline.Act in display order, most urgent first.
var actPriority = []string{control.ActNow, control.ActWait, control.ActSoon, control.ActNone}

// MergeSimilarTroubles merges troubles that differ only in the name of their group, such as twenty scripts that fail
// because of the same file server.
func MergeSimilarTroubles(list []control.Trouble) (out []control.Trouble) {
	var keys []string
	for _, t := range list {
		parts := fillLegacyFields(t, nil)
		// Numbers stay in the cause: a different exit code or address is a different cause.
		k := t.Code + MaskNumbersAndNames(parts.Impact) + maskNames(parts.Cause, t.Groups)
		i := slices.Index(keys, k)
		if i < 0 || len(t.Groups) != 1 {
			out, keys = append(out, t), append(keys, k)
			continue
		}
		if len(out[i].Groups) == 1 && strings.Contains(out[i].Action, " "+out[i].Groups[0]) {
			out[i].Action += "; do the same for the other groups"
		}
		out[i].Groups = append(slices.Clip(out[i].Groups), t.Groups...)
	}
	return out
}

// ForTrouble returns the headline for trouble t of status s.
func ForTrouble(s *control.Status, t control.Trouble) control.Headline {
	h := control.Headline{Act: TroubleUrgency(t), Groups: t.Groups, Codes: []string{t.Code}}
	h.Action, h.Risky = SplitHarmlessAndRisky(t.Action)
	if t.Code == string(reason.Starting) && t.ForMS < startGracePeriod.Milliseconds() || IsRoutineTransition(t) {
		h.Action = "" // The operation is not overdue yet.
	}
	t = fillLegacyFields(t, s.Nodes)
	if t.Impact == "" {
		h.Text, h.Detail = splitHeading(t.Text)
		return h
	}
	h.Impact = reason.WithDuration(describeGroups(t.Groups, t.Impact), time.Duration(t.ForMS)*time.Millisecond)
	h.Detail = t.Cause
	absent := isNodeAbsent(s, t.Node)
	if absent || t.Summary != "" {
		h.Node = t.Node
	}
	if t.Summary != "" && len(t.Summary) <= maxCauseLen {
		h.Cause, h.Detail = t.Summary, trimLeadingClause(t.Cause, t.Summary)
	}
	switch {
	case s.LacksLeaderOrQuorum():
		h.Act, h.Node, h.Cause = ConditionUrgency(reason.Code(t.Code)), "", "no quorum"
		if s.Quorum.OK {
			h.Cause = "no leader"
		}
		h.Detail = trimLeadingClause(t.Cause, h.Cause+":")
	case t.State == control.TroubleDanger && absent:
		if t.Code == string(reason.VoterDown) && t.Summary != "" {
			h.Detail = trimLeadingClause(t.Summary, h.Cause) // The rest of the cause is the planner's wording of QuorumWarning.
			addQuorumWarning(&h)
		}
		if !rewriteAfterFailover(s, &h) && h.Cause == "" {
			h.Cause = DescribeNodeState(h.Node, nodeState(s, t.Node))
		}
	case t.State == control.TroubleDanger:
		h.QuorumAtRisk = slices.Contains([]reason.Code{reason.VoterDown, reason.LogUnreached, reason.LogStands}, reason.Code(t.Code))
	case h.Act == control.ActNow && h.Node == "" && h.Action == "" && h.Risky == "":
		h.Action = "fix the cause; picket keeps retrying"
	}
	h.Text = joinClauses(h.Cause, h.Impact)
	return h
}

// maxCauseLen is the maximum length of a cause that precedes the impact in a headline.
const maxCauseLen = 60

// QuorumWarning is the warning that one more node failure would cost the cluster its quorum.
const QuorumWarning = "the cluster cannot tolerate another node failure"

// addQuorumWarning adds QuorumWarning to a headline, unless the headline already has it.
func addQuorumWarning(h *control.Headline) {
	if !h.QuorumAtRisk {
		h.Detail, h.QuorumAtRisk = joinClauses(h.Detail, QuorumWarning), true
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

// TextNamesCause reports whether the text of a headline names both the node at fault and the impact, so that the action
// can be shown before the detail.
func TextNamesCause(h control.Headline) bool {
	if h.Cause == "" && h.Impact == "" {
		return legacyTextNamesCause(h)
	}
	return h.Node != "" && h.Cause != "" && h.Impact != ""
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
	h.Detail = joinClauses(h.Cause, h.Detail)
	h.Cause = DescribeNodeLoss(h.Node, wasOff || incident.Code == string(reason.NewBoot))
	if incident.Code != string(reason.LostSilent) && incident.Code != string(reason.NewBoot) && incident.Cause != "" {
		h.Cause, h.Detail = DescribeNodeState(h.Node, node.State), joinClauses(incident.Cause, h.Detail)
	}
	h.Groups, h.Impact = groups, RunAgain(groups, FormatDowntime(incident))
	h.Text = joinClauses(h.Cause, h.Impact)
	if h.QuorumAtRisk {
		h.Detail = strings.TrimSuffix(strings.TrimSuffix(h.Detail, QuorumWarning), "; ")
		h.Action = joinClauses("repair "+h.Node+": "+QuorumWarning, h.Action)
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

// forCondition returns the headline for a condition that no trouble covers, and marks the condition as covered
// in s.Brief.
func forCondition(s *control.Status, c control.Condition) control.Headline {
	h := control.Headline{Act: ConditionUrgency(reason.Code(c.Code)), Codes: []string{c.Code}, Since: c.Since}
	h.Text, h.Detail = splitHeading(c.Text)
	h.Cause = h.Text
	h.Action, h.Risky = SplitHarmlessAndRisky(c.Action)
	if c.Code == string(reason.VoterDown) {
		h.Detail = ""
		addQuorumWarning(&h)
	}
	if isNodeAbsent(s, c.Subject) && !s.LacksLeaderOrQuorum() {
		h.Node = c.Subject
		rewriteAfterFailover(s, &h)
	}
	for i := range s.Brief.Conditions {
		if o := &s.Brief.Conditions[i]; o.Code == c.Code && o.Subject == c.Subject && o.Text == c.Text {
			o.Told = true
		}
	}
	return h
}

// ConditionText returns the text of a condition for a reader who has no other context. It adds the name of the
// affected group, and omits the heartbeat and lease timings of an unreachable node.
func ConditionText(s *control.Status, c control.Condition) string {
	switch {
	case c.Code == string(reason.LostSilent):
		return reason.New(reason.LostSilent).Brief(c.Subject)
	case slices.Contains(namePattern.FindAllString(c.Text, -1), c.Subject) ||
		!slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == c.Subject }):
		return c.Text
	}
	for _, subject := range []string{"the group ", "it "} { // Older leaders write "it".
		if rest, ok := strings.CutPrefix(c.Text, subject); ok {
			return "group " + c.Subject + " " + rest
		}
	}
	return "in group " + c.Subject + ", " + c.Text
}

// LostNodeText returns the text of a condition about a lost node, followed by QuorumWarning if the remaining
// voters cannot tolerate another failure.
func LostNodeText(s *control.Status, c control.Condition) string {
	remaining := 0
	for _, n := range s.Nodes {
		if n.Voter && n.Is(state.NodeOnline) && n.Name != c.Subject {
			remaining++
		}
	}
	switch {
	case c.Code == string(reason.VoterDown):
		return "voter " + c.Subject + " is unreachable; " + QuorumWarning
	case 2*(remaining-1) > s.Quorum.Voters:
		return ConditionText(s, c)
	}
	return ConditionText(s, c) + "; " + QuorumWarning
}

// isCovered reports whether a headline covers c. It consults s.Brief rather than c itself, because an earlier
// headline may have marked the condition since c was copied.
func isCovered(s *control.Status, c control.Condition) bool {
	c.Told = true
	return slices.Contains(s.Brief.Conditions, c)
}

// markCovered marks the conditions in s.Brief that headline h states or that result from its cause, and adds
// their codes to h. action is the headline's complete remedy, and down is set if the headline is about an
// outage.
func markCovered(s *control.Status, h *control.Headline, action string, down bool) {
	sentence := h.Sentence()
	for i := range s.Brief.Conditions {
		c := &s.Brief.Conditions[i]
		first, _ := CutFirstClause(c.Text)
		code, aboutNode := reason.Code(c.Code), h.Node != "" && c.Subject == h.Node
		switch {
		case c.Told:
			continue
		case s.LacksLeaderOrQuorum() && slices.Contains([]reason.Code{reason.NoQuorum, reason.NoLeader, reason.Leaderless}, code):
		case code == reason.NodeNotAdmitted && c.Code == h.Codes[0] && c.Action != action && hasCondition(s, reason.ForeignCluster):
			// The headline has its own remedy, which warns against following this one.
		case aboutNode && code == reason.VoterDown:
			if !down {
				addQuorumWarning(h)
			}
		case aboutNode && code == reason.FenceDeviceFailed && areDevicesUnresponsive(s, h.Node):
			if !down && h.Codes[0] != string(reason.FenceUnproven) && !slices.Contains(h.Codes, c.Code) {
				h.Detail = joinClauses(h.Detail, "its fence device is not responding either")
			}
		case aboutNode && (c.Code == h.Codes[0] || c.Action == "" || c.Action == action):
		case down && slices.Contains(h.Groups, c.Subject) && (code == reason.GroupFailed || code == reason.NoCandidate || c.Code == h.Codes[0]):
		case strings.Contains(sentence, first) && (c.Action == "" || strings.Contains(action, c.Action)):
		default:
			continue
		}
		if c.Told = true; !slices.Contains(h.Codes, c.Code) {
			h.Codes = append(h.Codes, c.Code)
		}
	}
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
		h.Cause = h.Text
		markCovered(s, &h, "", false)
		return h
	}
	i := slices.IndexFunc(s.Brief.Lately, func(x control.Happening) bool {
		return x.WithNewestOutage().DownMS > 0 && !x.Planned && s.AsOf.Sub(x.Time) < recentOutageWindow
	})
	if i < 0 {
		return h
	}
	x := &s.Brief.Lately[i]
	x.Told = true
	h.Text, h.Detail, h.Since = "the cluster is healthy again", fmt.Sprintf("%s; down for %s", x.Text, FormatDowntime(x.WithNewestOutage())), x.Time
	if slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Action != "" }) {
		h.Text = "the outage is over" // A note below says what is left to fix.
	}
	h.Detail += DescribeRecurrence(*x)
	if node := runningOn(s, x.Group); node != "" && node != x.Node {
		h.Detail += fmt.Sprintf("; %s is now running on %s", x.Group, node)
	}
	return h
}

// IsRoutineTransition reports whether a trouble is an ordered start or stop that has not yet taken unusually long.
func IsRoutineTransition(t control.Trouble) bool {
	return t.Ordered && t.ForMS < startGracePeriod.Milliseconds() && !slices.Contains(Ordered, reason.Code(t.Code))
}

// TroubleUrgency returns whether and how soon an operator must act on a trouble, as a value of
// control.Headline.Act.
func TroubleUrgency(t control.Trouble) string {
	code := reason.Code(t.Code)
	switch {
	case t.State == control.TroubleDanger && slices.Contains(Ordered, code):
		return control.ActNone
	case t.State == control.TroubleDanger && code != reason.CopyFirst:
		return control.ActSoon
	case slices.Contains(transientCodes, code), IsRoutineTransition(t), code == reason.FenceUnproven && awaitsRestartedBMC(t):
		return control.ActWait
	case code == reason.MonitorUnsure: // If the health check stays inconclusive, picket treats it as failed.
		return control.ActWait
	case t.Action == "" && (code != reason.StartFailedHere || t.ForMS < startGracePeriod.Milliseconds()):
		return control.ActWait
	}
	return control.ActNow
}

// awaitingStatus equals device.AwaitingStatus, which this package cannot import. A test in package status checks that.
const awaitingStatus = "the wait for a reliable status"

// awaitsRestartedBMC reports whether fencing only waits until a restarted BMC can be trusted. The Raft log has that fact only
// as the text of the attempt.
func awaitsRestartedBMC(t control.Trouble) bool {
	return strings.Contains(t.Text, awaitingStatus) || strings.Contains(t.Text, legacyAwaitingStatus)
}

// startGracePeriod is how long a group may spend starting, stopping or moving on after a failed start before an
// operator is needed.
const startGracePeriod = 10 * time.Second

// ConditionUrgency returns whether and how soon an operator must act on a condition with the given code, as a
// value of control.Headline.Act.
func ConditionUrgency(code reason.Code) string {
	switch {
	case slices.Contains(Ordered, code):
		return control.ActNone
	case slices.Contains(transientCodes, code):
		return control.ActWait
	case reason.Explain(code).Severity == reason.Critical && code != reason.FenceNoDevice && code != reason.FenceIdentity &&
		code != reason.CleanupBlocksRejoin:
		return control.ActNow
	}
	return control.ActSoon
}

// Ordered lists the codes of the conditions that result from an operator's request.
var Ordered = append(state.AllRestrictions.Filter(state.Restriction.IsRequested).Codes(), reason.WatchdogDrill)

// transientCodes lists the reasons that resolve without an operator, at the latest through a timeout on which
// picket acts.
var transientCodes = []reason.Code{
	reason.WaitsForFence, reason.WaitsForAgreement, reason.WaitsForWatchdog, reason.WaitsForLapse, reason.WaitsForDrain,
	reason.NodeFencing, reason.Starting, reason.Releasing, reason.Restarting, reason.RestartLasts, reason.StopLasts,
	reason.NoLeader, reason.CatchingUp, reason.LinkLate, reason.CopyFirst, reason.VoteWaits, reason.NodeRejoining,
	reason.WaitsForSilence, reason.StatusUnconfirmed, reason.WaitsForDetach,
}
