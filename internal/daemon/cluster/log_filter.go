package cluster

import (
	"context"
	"log/slog"
)

// WarnFilter is a log handler that drops records below the warning level, unless debug logging is enabled. It
// is meant for the Raft library, which logs every failed heartbeat to a dead peer although picket has already
// logged the link failure.
type WarnFilter struct{ slog.Handler }

// Enabled reports whether records of the given level pass the filter and the wrapped handler.
func (q WarnFilter) Enabled(ctx context.Context, l slog.Level) bool {
	return (l >= slog.LevelWarn || q.Handler.Enabled(ctx, slog.LevelDebug)) && q.Handler.Enabled(ctx, l)
}

// WithAttrs returns a filtered handler with the given attributes.
func (q WarnFilter) WithAttrs(a []slog.Attr) slog.Handler { return WarnFilter{q.Handler.WithAttrs(a)} }

// WithGroup returns a filtered handler with the given group.
func (q WarnFilter) WithGroup(name string) slog.Handler { return WarnFilter{q.Handler.WithGroup(name)} }
