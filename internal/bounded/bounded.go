// Package bounded has the buffers that limit how much of a program's output is kept, and a wait that a context limits.
package bounded

import (
	"context"
	"time"
)

// Head is an io.Writer that keeps the first Limit bytes, and never fails.
type Head struct {
	Limit     int
	Bytes     []byte
	Truncated bool
}

func (h *Head) Write(b []byte) (int, error) {
	n := min(len(b), h.Limit-len(h.Bytes))
	h.Bytes = append(h.Bytes, b[:n]...)
	h.Truncated = h.Truncated || n < len(b)
	return len(b), nil
}

func (h *Head) String() string { return string(h.Bytes) }

// Tail is an io.Writer that keeps the last Limit bytes, and never fails.
type Tail struct {
	Limit     int
	Bytes     []byte
	Truncated bool
}

func (t *Tail) Write(b []byte) (int, error) {
	t.Truncated = t.Truncated || len(t.Bytes)+len(b) > t.Limit
	kept := b[max(len(b)-t.Limit, 0):]
	over := max(len(t.Bytes)+len(kept)-t.Limit, 0)
	t.Bytes = append(t.Bytes[:copy(t.Bytes, t.Bytes[over:])], kept...)
	return len(b), nil
}

func (t *Tail) String() string { return string(t.Bytes) }

// Sleep waits for d or until ctx is done, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
