package control

import (
	"context"
	"net"
	"net/http"

	"github.com/picket-ha/picket/consensus/reason"
)

// SayWhyNot is the former name of [RecordStartError].
//
// Deprecated: Use [RecordStartError] instead.
func SayWhyNot(socket string, startErr error) error { return RecordStartError(socket, startErr) }

// Cut is the former name of [Truncate].
//
// Deprecated: Use [Truncate] instead.
func Cut(s string, n int) string { return Truncate(s, n) }

// History is the former name of [EventLog.AppendHistory].
//
// Deprecated: Use [EventLog.AppendHistory] instead.
func (l *EventLog) History(e Event) { l.AppendHistory(e) }

// Tries is the former name of [Event.StartsAttempt].
//
// Deprecated: Use [Event.StartsAttempt] instead.
func (e Event) Tries() bool { return e.StartsAttempt() }

// OfNode is the former name of [Client.WithNodeConfigPath].
//
// Deprecated: Use [Client.WithNodeConfigPath] instead.
func (c *Client) OfNode(file string) *Client { return c.WithNodeConfigPath(file) }

// Exit is the former name of [Error.ExitCode].
//
// Deprecated: Use [Error.ExitCode] instead.
func (e *Error) Exit() int { return e.ExitCode() }

// EventOf is the former name of [NewEvent].
//
// Deprecated: Use [NewEvent] instead.
func EventOf(kind string, r reason.Reason) Event { return NewEvent(kind, r) }

// Failed is the former name of [Event.EndsFailedAttempt].
//
// Deprecated: Use [Event.EndsFailedAttempt] instead.
func (e Event) Failed() bool { return e.EndsFailedAttempt() }

// Tap is the former name of [EventLog.Subscribe].
//
// Deprecated: Use [EventLog.Subscribe] instead.
func (l *EventLog) Tap() <-chan *Event { return l.Subscribe() }

// Remember is the former name of [EventLog.MergeIntoHistory].
//
// Deprecated: Use [EventLog.MergeIntoHistory] instead.
func (l *EventLog) Remember(list ...Event) { l.MergeIntoHistory(list...) }

// Limit is the former name of [LimitConnections].
//
// Deprecated: Use [LimitConnections] instead.
func Limit(ln net.Listener, n int) net.Listener { return LimitConnections(ln, n) }

// Favour is the former name of [MarkAuthenticated].
//
// Deprecated: Use [MarkAuthenticated] instead.
func Favour(c net.Conn) { MarkAuthenticated(c) }

// LetIn is the former name of [GrantGroupAccess].
//
// Deprecated: Use [GrantGroupAccess] instead.
func LetIn(path string, group string) error { return GrantGroupAccess(path, group) }

// MayChange is the former name of [Peer.MayRunAllOperations].
//
// Deprecated: Use [Peer.MayRunAllOperations] instead.
func (p Peer) MayChange() bool { return p.MayRunAllOperations() }

// Handler is the former name of [Server.ReadOnlyHandler].
//
// Deprecated: Use [Server.ReadOnlyHandler] instead.
func (s *Server) Handler() http.Handler { return s.ReadOnlyHandler() }

// Widen is the former name of [Happening.KeepLongerOutage].
//
// Deprecated: Use [Happening.KeepLongerOutage] instead.
func (h *Happening) Widen(o Happening) { h.KeepLongerOutage(o) }

// Unserved is the former name of [Status.HasServiceOutage].
//
// Deprecated: Use [Status.HasServiceOutage] instead.
func (s *Status) Unserved() bool { return s.HasServiceOutage() }

// InGroup is the former name of [IsUserInGroup].
//
// Deprecated: Use [IsUserInGroup] instead.
func InGroup(ctx context.Context, name string, group string) (bool, error) {
	return IsUserInGroup(ctx, name, group)
}
