package compose

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Told is the former name of [Composer.MarkCommitted].
//
// Deprecated: Use [Composer.MarkCommitted] instead.
func (c *Composer) Told(cmd state.Alert) { c.MarkCommitted(cmd) }

// Correct is the former name of [Composer.ResolveStaleItems].
//
// Deprecated: Use [Composer.ResolveStaleItems] instead.
func (c *Composer) Correct(s *state.State, l *Notification) { c.ResolveStaleItems(s, l) }

// Letter is the former name of [Notification].
//
// Deprecated: Use [Notification] instead.
type Letter = Notification

// NewLetter is the former name of [NewNotification].
//
// Deprecated: Use [NewNotification] instead.
func NewLetter(s *state.State, m *state.AlertMessage, t *state.AlertTarget, by ids.Node, clusterID string) Notification {
	return NewNotification(s, m, t, by, clusterID)
}

// End is the former name of [Notification.ResolveItems].
//
// Deprecated: Use [Notification.ResolveItems] instead.
func (l *Notification) End(s *state.State, isResolved func(n int, i state.AlertItem) bool) {
	l.ResolveItems(s, isResolved)
}

// IsOfLostNode is the former name of [IsAboutLostNode].
//
// Deprecated: Use [IsAboutLostNode] instead.
func IsOfLostNode(s *state.State, i state.AlertItem) bool { return IsAboutLostNode(s, i) }

// InPast is the former name of [ToPastTense].
//
// Deprecated: Use [ToPastTense] instead.
func InPast(text string) string { return ToPastTense(text) }

// Undecided is the former name of [Notification.ShouldDefer].
//
// Deprecated: Use [Notification.ShouldDefer] instead.
func (l Notification) Undecided() bool { return l.ShouldDefer() }

// Keyed is the former name of [ItemStatus].
//
// Deprecated: Use [ItemStatus] instead.
type Keyed = ItemStatus

// Keyed is the former name of [Notification.ItemStatuses].
//
// Deprecated: Use [Notification.ItemStatuses] instead.
func (l Notification) Keyed() []ItemStatus { return l.ItemStatuses() }

// SeverityWord is the former name of [SeverityName].
//
// Deprecated: Use [SeverityName] instead.
func SeverityWord(s reason.Severity) string { return SeverityName(s) }

// Service is the former name of [Recovery].
//
// Deprecated: Use [Recovery] instead.
type Service = Recovery

// Services is the former name of [RecoveryItems].
//
// Deprecated: Use [RecoveryItems] instead.
func Services(list []Recovery) []state.AlertItem { return RecoveryItems(list) }

// Opens is the former name of [PhaseOpen].
//
// Deprecated: Use [PhaseOpen] instead.
const Opens = PhaseOpen

// Closes is the former name of [PhaseClose].
//
// Deprecated: Use [PhaseClose] instead.
const Closes = PhaseClose

// Passes is the former name of [PhaseOneShot].
//
// Deprecated: Use [PhaseOneShot] instead.
const Passes = PhaseOneShot

// Next is the former name of [Composer.NextAlert].
//
// Deprecated: Use [Composer.NextAlert] instead.
func (c *Composer) Next(s *state.State, snap Snapshot) (state.Alert, bool) {
	return c.NextAlert(s, snap)
}

// Environments is the former name of [Notification.AgentEnvironments].
//
// Deprecated: Use [Notification.AgentEnvironments] instead.
func (l Notification) Environments(recipient string, now time.Time) [][]string {
	return l.AgentEnvironments(recipient, now)
}

// IsOpen is the former name of [HasOpenTopic].
//
// Deprecated: Use [HasOpenTopic] instead.
func IsOpen(s *state.State, i state.AlertItem) bool { return HasOpenTopic(s, i) }
