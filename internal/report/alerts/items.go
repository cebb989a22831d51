package alerts

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/headline"
)

// headlineParts returns the parts of an item that reports a headline. Items with the same identity can be merged.
func headlineParts(h control.Headline, identity string) *state.AlertParts {
	sum := sha256.Sum256([]byte(identity))
	return &state.AlertParts{Heading: h.Text, Why: h.Why, Remedy: h.Remedy, Cause: h.Cause, Act: h.Act, DeadlineMS: h.DeadlineMS,
		QuorumAtRisk: h.QuorumAtRisk, MergeKey: hex.EncodeToString(sum[:8])}
}

// outageItem returns the critical item for a trouble.
func outageItem(st *control.Status, t control.Trouble) state.AlertItem {
	h := headline.ForTrouble(st, t)
	p := headlineParts(h, strings.Join(t.Groups, " "))
	p.DownMS, p.Unconfirmed = t.ForMS, t.ServiceState() != control.NotServed
	p.Cause = cmp.Or(p.Cause, blockingOverride(t.Problem))
	return state.AlertItem{
		Kind:     state.AlertDown,
		Code:     reason.Code(t.Code),
		Severity: reason.Critical,
		Text:     h.Sentence(),
		Action:   cmp.Or(t.Action, h.Action),
		Node:     ids.Node(h.Node),
		Groups:   groupIDs(t.Groups...),
		Parts:    p,
	}
}

// blockingOverride names the operator's override that keeps a group down, or returns "" if that is not the problem.
func blockingOverride(p *reason.Problem) string {
	if p == nil || p.Code != reason.NoCandidate && !p.Code.Has(reason.Requested) {
		return ""
	}
	for _, c := range p.Causes {
		if c.Code == reason.GroupBanned || c.Code.Has(reason.Requested) {
			name, _ := headline.CutFirstClause(c.Text())
			return name
		}
	}
	return ""
}

// repeatedFailureItems returns a critical item for each group that is running but keeps failing. Its outages may each be too
// short for a page.
func repeatedFailureItems(st *control.Status) (out []state.AlertItem) {
	for _, t := range st.Troubles {
		if t.IsOutage() || reason.Code(t.Code) != reason.FailedOften {
			continue
		}
		for _, g := range t.Groups {
			t.Groups = []string{g}
			i := outageItem(st, t)
			i.Kind, i.Subject, i.Parts.DownMS, i.Parts.Unconfirmed = state.AlertProblem, g, 0, false
			out = append(out, i)
		}
	}
	return out
}

// conditionItem returns the item for a condition.
func conditionItem(s *state.State, st *control.Status, c control.Condition) state.AlertItem {
	identity := c.Subject
	if c.Problem != nil {
		identity = reason.MaskNumbers(c.Problem.Key(c.Subject))
	}
	i := state.AlertItem{
		Kind:     state.AlertProblem,
		Code:     reason.Code(c.Code),
		Severity: reason.Code(c.Code).Severity(),
		Text:     headline.ConditionText(st, c),
		Action:   c.Action,
		Subject:  c.Subject,
		Parts:    headlineParts(headline.ForCondition(st, c), identity),
	}
	if i.Code == reason.ConfigUnconfirmed && isConfirmationLate(st.PendingConfirmation) {
		i.Severity = reason.Warning
	}
	if i.Code == reason.AlertsFail {
		i.Subject = unredactedTargetID(&s.Config, c.Subject)
	}
	if compose.IsAboutLostNode(s, i) {
		i.Text = headline.LostNodeText(st, c)
		if !i.Parts.QuorumAtRisk && headline.IsQuorumAtRiskWithout(st, c.Subject) {
			i.Parts.Why, i.Parts.QuorumAtRisk = append(i.Parts.Why, headline.QuorumWarning), true
		}
	}
	if s.Group(ids.Group(c.Subject)) != nil {
		i.Groups = groupIDs(c.Subject)
	}
	if i.Code == reason.LinkConflict && c.Problem != nil { // A target that has subscribed to the address's group needs this alert.
		for _, cause := range c.Problem.Causes {
			if g := cause.Get("group"); g != "" {
				i.Groups = groupIDs(g)
			}
		}
	}
	return i
}

// fenceItem returns the item for a completed fence.
func fenceItem(f *state.Fence) state.AlertItem {
	node := string(f.Target.Node)
	loss := f.Reason.PastCause(node)
	p := &state.AlertParts{
		Heading: node + " went down",
		Why:     reason.Statements([]reason.Cause{loss, state.ConfirmationReason(f).Cause()}),
		Cause:   loss.OmitDetail(loss.Statements[0]),
		Remedy:  reason.Remedy{reason.Do("check " + node), reason.Run("to see the fencing attempts, run", "picket fence history")},
	}
	return state.AlertItem{
		Kind:     state.AlertFence,
		Code:     f.Reason.Code,
		Severity: reason.Warning,
		Text:     p.Heading + ": " + strings.Join(p.Why, "; "),
		Action:   p.Remedy.String(),
		Subject:  node,
		Node:     f.Target.Node,
		Groups:   slices.Clone(f.Groups),
		Parts:    p,
	}
}

// eventItem returns the item for an event that a reason describes.
func eventItem(kind string, severity reason.Severity, why reason.Reason) state.AlertItem {
	statements := why.Cause().Statements
	return state.AlertItem{Kind: kind, Code: why.Code, Severity: severity, Text: why.Text(), Action: why.Advice(),
		Parts: &state.AlertParts{Heading: statements[0], Why: statements[1:], Remedy: why.Remedy()}}
}

// repairItems returns the items for restored virtual IPs. They are problems rather than events, so that repeats are damped.
func repairItems(repairs []reason.Reason) (out []state.AlertItem) {
	for _, why := range repairs {
		i := eventItem(state.AlertProblem, reason.Warning, why)
		i.Subject, i.Groups, i.Parts.Act = why.Get("group"), groupIDs(why.Get("group")), control.ActSoon
		out = append(out, i)
	}
	return out
}

// unredactedTargetID returns the ID of the target that the status shows as redacted. The state needs the real
// ID to avoid notifying a target of its own failure.
func unredactedTargetID(c *state.Config, redacted string) string {
	for _, t := range c.Alerts {
		if state.RedactTargets(t.ID) == redacted {
			return t.ID
		}
	}
	return redacted
}

func groupIDs(names ...string) (out []ids.Group) {
	for _, n := range names {
		out = append(out, ids.Group(n))
	}
	return out
}

// isConfirmationLate reports whether half of the time for the confirmation of a configuration has passed. Only then
// is it worth an alert, because most changes are confirmed sooner.
func isConfirmationLate(p *control.PendingConfirmation) bool {
	return p != nil && p.RemainingMS <= p.WithinMS/2
}

// rollbackItems returns the alert item for an automatic rollback up to log index upTo that no message has covered yet.
func rollbackItems(s *state.State, upTo uint64) []state.AlertItem {
	r := s.RolledBack
	if !r.Automatic || r.Entry <= s.Alerts.Told || r.Entry > upTo {
		return nil
	}
	return []state.AlertItem{eventItem(state.AlertConfig, reason.Warning, r.Reason())}
}
