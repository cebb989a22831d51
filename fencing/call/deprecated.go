package call

import (
	"context"
	"time"
)

// Over is the former name of [IsExpired].
//
// Deprecated: Use [IsExpired] instead.
func Over(ctx context.Context) bool { return IsExpired(ctx) }

// RefusedPause is the former name of [LoginBackoff].
//
// Deprecated: Use [LoginBackoff] instead.
func RefusedPause(refusals int) time.Duration { return LoginBackoff(refusals) }

// Fail is the former name of [Server.Errorf].
//
// Deprecated: Use [Server.Errorf] instead.
func (s *Server) Fail(fault Fault, cause error, format string, args ...any) *Error {
	return s.Errorf(fault, cause, format, args...)
}

// Send is the former name of [Counter.PermitSend].
//
// Deprecated: Use [Counter.PermitSend] instead.
func (c *Counter) Send() bool { return c.PermitSend() }

// Answered is the former name of [Counter.MarkAnswered].
//
// Deprecated: Use [Counter.MarkAnswered] instead.
func (c *Counter) Answered() { c.MarkAnswered() }

// Pause is the former name of [Sleep].
//
// Deprecated: Use [Sleep] instead.
func Pause(ctx context.Context, d time.Duration) bool { return Sleep(ctx, d) }
