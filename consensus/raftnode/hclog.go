package raftnode

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"

	"github.com/hashicorp/go-hclog"

	"github.com/picket-ha/picket/consensus/reason"
)

// hclogAdapter forwards Raft's log output to slog, two levels lower. Raft logs every failed dial as an error
// and every election as a warning, and picket reports the events that matter in its own messages.
type hclogAdapter struct {
	logger *slog.Logger
	name   string
	args   []any
}

var _ hclog.Logger = (*hclogAdapter)(nil)

// slogLevel returns the slog level at which a Raft message of level l is logged.
func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelInfo
	case hclog.Warn:
		return slog.LevelDebug
	default:
		return slog.LevelDebug - 4
	}
}

// Log logs one message.
func (h *hclogAdapter) Log(l hclog.Level, msg string, args ...any) {
	if !h.logger.Enabled(context.Background(), slogLevel(l)) {
		return
	}
	for i, a := range args {
		if s, ok := a.(fmt.Stringer); ok && i%2 == 1 {
			args[i] = s.String()
		}
	}
	h.logger.With("code", reason.LibraryMessage).Log(context.Background(), slogLevel(l), "raft: "+msg, args...)
}

func (h *hclogAdapter) Trace(msg string, args ...any) { h.Log(hclog.Trace, msg, args...) }
func (h *hclogAdapter) Debug(msg string, args ...any) { h.Log(hclog.Debug, msg, args...) }
func (h *hclogAdapter) Info(msg string, args ...any)  { h.Log(hclog.Info, msg, args...) }
func (h *hclogAdapter) Warn(msg string, args ...any)  { h.Log(hclog.Warn, msg, args...) }
func (h *hclogAdapter) Error(msg string, args ...any) { h.Log(hclog.Error, msg, args...) }

func (h *hclogAdapter) isEnabled(l hclog.Level) bool {
	return h.logger.Enabled(context.Background(), slogLevel(l))
}

func (h *hclogAdapter) IsTrace() bool { return h.isEnabled(hclog.Trace) }
func (h *hclogAdapter) IsDebug() bool { return h.isEnabled(hclog.Debug) }
func (h *hclogAdapter) IsInfo() bool  { return h.isEnabled(hclog.Info) }
func (h *hclogAdapter) IsWarn() bool  { return h.isEnabled(hclog.Warn) }
func (h *hclogAdapter) IsError() bool { return h.isEnabled(hclog.Error) }

func (h *hclogAdapter) ImpliedArgs() []any { return h.args }
func (h *hclogAdapter) With(args ...any) hclog.Logger {
	return &hclogAdapter{logger: h.logger.With(args...), name: h.name, args: append(append([]any(nil), h.args...), args...)}
}
func (h *hclogAdapter) Name() string                   { return h.name }
func (h *hclogAdapter) Named(name string) hclog.Logger { return h.ResetNamed(name) }
func (h *hclogAdapter) ResetNamed(name string) hclog.Logger {
	return &hclogAdapter{logger: h.logger, name: name, args: h.args}
}
func (h *hclogAdapter) SetLevel(hclog.Level)  {}
func (h *hclogAdapter) GetLevel() hclog.Level { return hclog.Trace }

func (h *hclogAdapter) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(h.logger.Handler(), slog.LevelDebug)
}
func (h *hclogAdapter) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return h.StandardLogger(o).Writer()
}
