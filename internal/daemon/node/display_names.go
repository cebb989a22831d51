package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
)

// maxDisplayNames bounds the names that a process remembers from earlier configurations.
const maxDisplayNames = 4096

// displayNames removes the arguments of programs from the node's output. It remembers the resources of earlier
// configurations, because events still mention them.
type displayNames struct {
	state func() state.State

	mu       sync.Mutex
	revision uint64
	names    redact.Names // replaced, but never changed
}

func (d *displayNames) hide(text string) string {
	if !redact.MayContainID(text) {
		return text
	}
	return d.current().Hide(text)
}

func (d *displayNames) current() redact.Names {
	s := d.state()
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.Revision != d.revision {
		names := redact.Names{}
		if len(d.names) < maxDisplayNames {
			maps.Copy(names, d.names)
		}
		maps.Copy(names, redact.NamesIn(&s))
		d.revision, d.names = s.Revision, names
	}
	return d.names
}

// hidingHandler passes the message and the attributes of each log record through hide.
type hidingHandler struct {
	slog.Handler
	hide func(string) string
}

func (h hidingHandler) Handle(ctx context.Context, r slog.Record) error {
	hidden := slog.NewRecord(r.Time, r.Level, h.hide(r.Message), r.PC)
	for a := range r.Attrs {
		hidden.AddAttrs(h.hideAttr(a))
	}
	return h.Handler.Handle(ctx, hidden)
}

func (h hidingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var hidden []slog.Attr
	for _, a := range attrs {
		hidden = append(hidden, h.hideAttr(a))
	}
	return hidingHandler{h.Handler.WithAttrs(hidden), h.hide}
}

func (h hidingHandler) WithGroup(name string) slog.Handler {
	return hidingHandler{h.Handler.WithGroup(name), h.hide}
}

func (h hidingHandler) hideAttr(a slog.Attr) slog.Attr {
	if text := fmt.Sprint(a.Value.Resolve()); redact.MayContainID(text) {
		return slog.String(a.Key, h.hide(text))
	}
	return a
}
