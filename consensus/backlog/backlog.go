// Package backlog keeps whoever reads a log from holding up who writes it: journald may hang, a disk behind a redirect
// be full, a terminal be stopped. Lines wait here for a writer of their own.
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

// Logger returns a logger that writes where l does and never waits for that. It is l itself where that never waits.
func Logger(l *slog.Logger) *slog.Logger {
	if _, is := l.Handler().(handler); is {
		return l
	}
	return slog.New(handler{l.Handler(), &queue{root: l.Handler()}})
}

// Flush waits until everything is written that a Logger was given, and no longer than that.
func Flush(l *slog.Logger, within time.Duration) {
	h, is := l.Handler().(handler)
	if !is {
		return
	}
	t := time.NewTimer(within)
	defer t.Stop()
	select {
	case <-h.q.emptied():
	case <-t.C:
	}
}

type handler struct {
	to slog.Handler
	q  *queue
}

func (h handler) Enabled(ctx context.Context, l slog.Level) bool { return h.to.Enabled(ctx, l) }
func (h handler) WithAttrs(a []slog.Attr) slog.Handler           { return handler{h.to.WithAttrs(a), h.q} }
func (h handler) WithGroup(name string) slog.Handler             { return handler{h.to.WithGroup(name), h.q} }

func (h handler) Handle(_ context.Context, r slog.Record) error {
	now := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		now.AddAttrs(settled(a))
		return true
	})
	h.q.put(record{h.to, now})
	return nil
}

// settled is an attribute as it is now: what it refers to may have changed when it is written.
func settled(a slog.Attr) slog.Attr {
	switch a.Value = a.Value.Resolve(); a.Value.Kind() {
	case slog.KindAny:
		if m, is := a.Value.Any().(encoding.TextMarshaler); is {
			if b, err := m.MarshalText(); err == nil {
				return slog.String(a.Key, string(b))
			}
		}
		return slog.String(a.Key, fmt.Sprintf("%+v", a.Value.Any()))
	case slog.KindGroup:
		var all []slog.Attr
		for _, x := range a.Value.Group() {
			all = append(all, settled(x))
		}
		a.Value = slog.GroupValue(all...)
	}
	return a
}

type record struct {
	to slog.Handler
	slog.Record
}

// queue has one goroutine that writes, as long as there is something to write.
type queue struct {
	root  slog.Handler
	mu    sync.Mutex
	lines Lines[record]
	empty chan struct{} // closed when nothing is left to write; nil: nobody waits for that
}

func (q *queue) put(r record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lines.Put(r) {
		go q.write()
	}
}

func (q *queue) write() {
	for {
		q.mu.Lock()
		r, lost, ok := q.lines.Next()
		if !ok && q.empty != nil {
			close(q.empty)
			q.empty = nil
		}
		q.mu.Unlock()
		switch {
		case !ok:
			return
		case lost > 0:
			r = record{q.root, slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because the log destination was blocked", 0)}
			r.Add("code", reason.LogLinesDropped, "lost", lost)
		}
		_ = r.to.Handle(context.Background(), r.Record) // there is nowhere to tell of it
	}
}

func (q *queue) emptied() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.empty == nil {
		q.empty = make(chan struct{})
	}
	c := q.empty
	if !q.lines.writing {
		close(c)
		q.empty = nil
	}
	return c
}
