package headline

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/lazyregexp"
	"github.com/picket-ha/picket/consensus/reason"
)

// Alike is the former name of [MergeSimilarTroubles].
//
// Deprecated: Use [MergeSimilarTroubles] instead.
func Alike(list []control.Trouble) []control.Trouble { return MergeSimilarTroubles(list) }

// Of is the former name of [ForTrouble].
//
// Deprecated: Use [ForTrouble] instead.
func Of(s *control.Status, t control.Trouble) control.Headline { return ForTrouble(s, t) }

// NoFurther is the former name of [QuorumWarning].
//
// Deprecated: Use [QuorumWarning] instead.
const NoFurther = QuorumWarning

// Lost is the former name of [DescribeNodeLoss].
//
// Deprecated: Use [DescribeNodeLoss] instead.
func Lost(node string, wasOff bool) string { return DescribeNodeLoss(node, wasOff) }

// Worded is the former name of [ConditionText].
//
// Deprecated: Use [ConditionText] instead.
func Worded(s *control.Status, c control.Condition) string { return ConditionText(s, c) }

// OfNode is the former name of [LostNodeText].
//
// Deprecated: Use [LostNodeText] instead.
func OfNode(s *control.Status, c control.Condition) string { return LostNodeText(s, c) }

// Act is the former name of [TroubleUrgency].
//
// Deprecated: Use [TroubleUrgency] instead.
func Act(t control.Trouble) string { return TroubleUrgency(t) }

// ActOf is the former name of [ConditionUrgency].
//
// Deprecated: Use [ConditionUrgency] instead.
func ActOf(code reason.Code) string { return ConditionUrgency(code) }

// Down is the former name of [FormatDowntime].
//
// Deprecated: Use [FormatDowntime] instead.
func Down(h control.Happening) string { return FormatDowntime(h) }

// Outage is the former name of [FormatOutage].
//
// Deprecated: Use [FormatOutage] instead.
func Outage(atLeast time.Duration, atMost time.Duration) string { return FormatOutage(atLeast, atMost) }

// Said is the former name of [SeenClauses].
//
// Deprecated: Use [SeenClauses] instead.
type Said = SeenClauses

// Unsaid is the former name of [SeenClauses.DropSeen].
//
// Deprecated: Use [SeenClauses.DropSeen] instead.
func (seen SeenClauses) Unsaid(text string) (string, bool) { return seen.DropSeen(text) }

// Gist is the former name of [MaskNumbersAndNames].
//
// Deprecated: Use [MaskNumbersAndNames] instead.
func Gist(text string, names ...string) string { return MaskNumbersAndNames(text, names...) }

// Add is the former name of [AddToStatus].
//
// Deprecated: Use [AddToStatus] instead.
func Add(s *control.Status) { AddToStatus(s) }

// CauseInText is the former name of [TextNamesCause].
//
// Deprecated: Use [TextNamesCause] instead.
func CauseInText(h control.Headline) bool { return TextNamesCause(h) }

// SplitAction is the former name of [SplitHarmlessAndRisky].
//
// Deprecated: Use [SplitHarmlessAndRisky] instead.
func SplitAction(action string) (string, string) { return SplitHarmlessAndRisky(action) }

// FirstClause is the former name of [CutFirstClause].
//
// Deprecated: Use [CutFirstClause] instead.
func FirstClause(text string) (string, string) { return CutFirstClause(text) }

// SplitHarmlessAndRisky splits a remedy into its harmless part and a final part that can destroy data. Either may be
// empty.
//
// Deprecated: Use [reason.Remedy.Split] instead.
func SplitHarmlessAndRisky(action string) (harmless, risky string) {
	safeSteps, riskySteps := reason.ParseRemedy(action).Split()
	return safeSteps.String(), riskySteps.String()
}

// SeenClauses is the set of clauses that a reader has already seen. It is used to state a cause only once,
// however many groups, nodes and devices it affects.
//
// Deprecated: Use [reason.Seen] instead.
type SeenClauses map[string]bool

// seenClausePattern is like clausePattern, but also ends a clause inside parentheses.
var seenClausePattern = lazyregexp.New(`.*?(?:: |; |$)`)

// DropSeen returns text without the clauses that were seen before, and adds its clauses to the set. The first
// clause is always kept, because it names the subject of the sentence. hasNewClause reports whether any other
// clause remains.
//
// Deprecated: Use [reason.Seen.Shorten] instead.
func (seen SeenClauses) DropSeen(text string) (rest string, hasNewClause bool) {
	skipped := false
	for i, c := range seenClausePattern.FindAllString(text, -1) {
		k := MaskNumbersAndNames(c)
		if k == "" {
			continue
		}
		if i == 0 || !seen[k] {
			if skipped { // Use a semicolon: this clause is not the cause of the one before the gap.
				rest = strings.TrimRight(rest, ":; ") + "; "
			}
			rest += c
			hasNewClause = hasNewClause || i > 0
		}
		skipped = i > 0 && seen[k]
		seen[k] = true
	}
	return strings.TrimRight(rest, ":; "), hasNewClause
}

// TextNamesCause reports whether the text of a headline names both the node at fault and the impact, so that the action
// can be shown before the detail.
//
// Deprecated: The causes are now always shown before the action.
func TextNamesCause(h control.Headline) bool {
	if h.Cause == "" && h.Impact == "" {
		return legacyTextNamesCause(h)
	}
	return h.Node != "" && h.Cause != "" && h.Impact != ""
}

// legacyTextNamesCause is TextNamesCause for a headline from an older daemon.
func legacyTextNamesCause(h control.Headline) bool {
	if slices.Contains(h.Codes, string(reason.WaitsForNewer)) {
		return true
	}
	return h.Node != "" && strings.HasPrefix(h.Text, h.Node+" ") && strings.Contains(h.Text, "; ") && !strings.HasSuffix(h.Text, "in danger")
}
