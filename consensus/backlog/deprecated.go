package backlog

import (
	"log/slog"
)

// Room is the former name of [MaxLines].
//
// Deprecated: Use [MaxLines] instead.
const Room = MaxLines

// OutliveReader is the former name of [SurviveBrokenPipe].
//
// Deprecated: Use [SurviveBrokenPipe] instead.
func OutliveReader() { SurviveBrokenPipe() }

// Logger is the former name of [NonBlockingLogger].
//
// Deprecated: Use [NonBlockingLogger] instead.
func Logger(l *slog.Logger) *slog.Logger { return NonBlockingLogger(l) }

// Next is the former name of [Lines.Pop].
//
// Deprecated: Use [Lines.Pop] instead.
func (l *Lines[T]) Next() (T, int, bool) { return l.Pop() }
