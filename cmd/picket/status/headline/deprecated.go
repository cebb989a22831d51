package headline

import (
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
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
