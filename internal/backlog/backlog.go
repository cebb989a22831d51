// Package backlog provides non-blocking logging. A log destination can block, for example when journald hangs,
// a disk is full or a terminal is stopped. This package queues the records for a separate goroutine to write,
// and drops them when the queue is full.
package backlog

import (
	"context"
	"encoding"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// NonBlockingLogger returns a logger that writes to the same destination as l, but never blocks. If l came from Logger, it
// returns l unchanged.
func NonBlockingLogger(l *slog.Logger) *slog.Logger {
	if _, ok := l.Handler().(handler); ok {
		return l
	}
	return slog.New(handler{l.Handler(), &queue{root: l.Handler()}})
}

// Wrap returns a logger that shares the queue of l, which must come from NonBlockingLogger. Its records pass through the
// handler that wrap returns, on their way from the queue to the destination.
func Wrap(l *slog.Logger, wrap func(slog.Handler) slog.Handler) *slog.Logger {
	h := l.Handler().(handler)
	h.next = wrap(h.next)
	return slog.New(h)
}

// Flush waits until all records that are queued for l have been written, or until the timeout has elapsed. It
// does nothing if l did not come from Logger.
func Flush(l *slog.Logger, timeout time.Duration) {
	h, ok := l.Handler().(handler)
	if !ok {
		return
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-h.q.whenDrained():
	case <-t.C:
	}
}

// handler is a slog.Handler that queues records for the next handler. Handlers that are derived from it share
// its queue.
type handler struct {
	next slog.Handler
	q    *queue
}

func (h handler) Enabled(ctx context.Context, l slog.Level) bool { return h.next.Enabled(ctx, l) }
func (h handler) WithAttrs(a []slog.Attr) slog.Handler           { return handler{h.next.WithAttrs(a), h.q} }
func (h handler) WithGroup(name string) slog.Handler             { return handler{h.next.WithGroup(name), h.q} }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	snapshot := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		snapshot.AddAttrs(snapshotAttr(a))
		return true
	})
	h.q.put(record{h.next, snapshot})
	return nil
}

// snapshotAttr returns a copy of a that no longer refers to the caller's data, which may change before the
// record is written.
func snapshotAttr(a slog.Attr) slog.Attr {
	switch a.Value = a.Value.Resolve(); a.Value.Kind() {
	case slog.KindAny:
		if m, ok := a.Value.Any().(encoding.TextMarshaler); ok {
			if b, err := m.MarshalText(); err == nil {
				return slog.String(a.Key, string(b))
			}
		}
		return slog.String(a.Key, fmt.Sprintf("%+v", a.Value.Any()))
	case slog.KindGroup:
		var all []slog.Attr
		for _, x := range a.Value.Group() {
			all = append(all, snapshotAttr(x))
		}
		a.Value = slog.GroupValue(all...)
	}
	return a
}

// record is a queued log record together with the handler that will write it.
type record struct {
	handler slog.Handler
	slog.Record
}

// queue holds records until they are written. While it is not empty, a single goroutine runs writeLoop.
type queue struct {
	root    slog.Handler
	mu      sync.Mutex
	lines   Lines[record]
	drained chan struct{} // closed when the queue is empty; nil if nobody is waiting
}

func (q *queue) put(r record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lines.Put(r) {
		go q.writeLoop()
	}
}

func (q *queue) writeLoop() {
	for {
		q.mu.Lock()
		r, dropped, ok := q.lines.Pop()
		if !ok && q.drained != nil {
			close(q.drained)
			q.drained = nil
		}
		q.mu.Unlock()
		switch {
		case !ok:
			return
		case dropped > 0:
			r = record{q.root, slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because the log destination was blocked", 0)}
			r.Add("code", reason.LogLinesDropped, "lost", dropped)
		}
		_ = r.handler.Handle(context.Background(), r.Record) // a logging error cannot be reported anywhere
	}
}

// whenDrained returns a channel that is closed once all queued records have been written.
func (q *queue) whenDrained() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.drained == nil {
		q.drained = make(chan struct{})
	}
	c := q.drained
	if !q.lines.writing {
		close(c)
		q.drained = nil
	}
	return c
}

// MaxLines is the number of queued lines at which further lines are dropped.
const MaxLines = 1024

// Lines is a bounded queue of log lines. When it is full, Put drops and counts the line instead of blocking.
// The zero value is ready to use. Lines is not safe for concurrent use.
type Lines[T any] struct {
	list    []line[T]
	dropped int // lines dropped since the last element of list
	writing bool
}

// line is a queued line or, if dropped is positive, a placeholder for that many dropped lines.
type line[T any] struct {
	text    T
	dropped int
}

// Put appends a line, or drops it if the queue is full. It returns true if no writer is active, in which case
// the caller must start one that calls Next until it returns false.
func (l *Lines[T]) Put(text T) (startWriter bool) {
	if len(l.list) >= MaxLines {
		l.dropped++
		return false
	}
	if l.dropped > 0 {
		l.list = append(l.list, line[T]{dropped: l.dropped})
		l.dropped = 0
	}
	l.list = append(l.list, line[T]{text: text})
	startWriter, l.writing = !l.writing, true
	return startWriter
}

// Pop removes and returns the next item to write. That is either a line or, if dropped is positive, the number
// of lines that were dropped at this position. If the queue is empty, Next returns false and the writer must
// stop.
func (l *Lines[T]) Pop() (text T, dropped int, ok bool) {
	if len(l.list) == 0 {
		dropped, l.dropped = l.dropped, 0
		l.list, l.writing = nil, dropped > 0
		return text, dropped, dropped > 0
	}
	next := l.list[0]
	l.list[0] = line[T]{}
	l.list = l.list[1:]
	return next.text, next.dropped, true
}
