package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// Event is one thing that happened. One event is one line of GET /v1/events.
type Event struct {
	// Seq rises by one per event of the answering daemon's life; it starts at 1. It is 0 for what happened before that
	// daemon.
	Seq uint64 `json:"seq"`
	// Time is when the answering node saw it, by its clock (RFC 3339, with fractions); of what the log alone tells,
	// when the entry was proposed, by the clock of the node that proposed it.
	Time time.Time `json:"time"`
	// Index is the log index it comes from, 0 when it is local.
	Index uint64 `json:"index,omitempty"`
	// Node and Group name what it concerns, "" when nothing.
	Node  string `json:"node,omitempty"`
	Group string `json:"group,omitempty"`
	// Kind is its class: node, link, fence, group, resource, config, operator, raft or gap (events
	// that are no longer kept).
	Kind string `json:"kind"`
	Code string `json:"code,omitempty"`
	Text string `json:"text"`
	// Args are the reason's arguments, in order.
	Args []Arg `json:"args,omitempty"`
	// Step identifies a step of a failover whose code does not: grant, release, power-off or power-failed. It is empty
	// for other events, and for those recorded by older versions.
	Step string `json:"step,omitempty"`
	// Cause is the same for events that a reader may take as one: the tries that fail for one reason, and what happens
	// alike to many groups. It is "" for an event that stands by itself.
	Cause string `json:"cause,omitempty"`
	// Shadow as in Status: what it tells of was decided, and not done.
	Shadow bool `json:"shadow,omitempty"`
}

// Arg is one named argument of an event's reason.
type Arg struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// EventLog keeps the newest events of a running daemon, and as many from before it was started. It serves any number of
// readers, each at its own pace. Append never waits for a reader: one that falls behind the ring is disconnected with
// an error. Use NewEventLog.
type EventLog struct {
	// OfShadow marks every event as one of a shadow cluster. It is set before the first one.
	OfShadow bool

	mu        sync.Mutex
	history   []Event // oldest first; only ever appended to, so that a reader may keep a part of it
	discarded uint64  // how many of the past are no longer kept
	ring      []*Event
	nextSeq   uint64        // Seq of the next event; the first is 1
	appended  chan struct{} // closed and replaced by every Append
	tap       chan *Event   // nil, or what Tap gave away
}

// DefaultEvents is how many events a daemon keeps.
const DefaultEvents = 4096

// NewEventLog keeps the newest size events (at least 1).
func NewEventLog(size int) *EventLog {
	return &EventLog{ring: make([]*Event, max(size, 1)), nextSeq: 1, appended: make(chan struct{})}
}

// EventOf makes an event of a reason, with the time of now.
func EventOf(kind string, r reason.Reason) Event {
	e := Event{Time: time.Now(), Kind: kind, Code: string(r.Code), Text: r.Text()}
	for _, a := range r.Args {
		e.Args = append(e.Args, Arg{Key: a.Key, Value: a.Value})
	}
	return e
}

// Tap returns a channel with every event from now on, also those that History and Remember add. Events are dropped
// while it is full.
func (l *EventLog) Tap() <-chan *Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tap = make(chan *Event, len(l.ring))
	return l.tap
}

func (l *EventLog) sendTap(e Event) {
	select {
	case l.tap <- &e:
	default: // full, or nobody has asked
	}
}

// Append adds an event and gives it the next Seq, which it returns. It never blocks on a reader. The
// caller must not change e.Args afterwards.
func (l *EventLog) Append(e Event) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Seq, e.Shadow, e.Cause = l.nextSeq, l.OfShadow, causeHash(e)
	l.ring[e.Seq%uint64(len(l.ring))] = &e
	l.nextSeq++
	l.sendTap(e)
	close(l.appended)
	l.appended = make(chan struct{})
	return e.Seq
}

// AppendHistory adds an event from before this daemon was started; the oldest has to come first. It has no Seq, so only those
// who read from the beginning get it.
func (l *EventLog) AppendHistory(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Shadow, e.Cause = l.OfShadow, causeHash(e)
	l.history = append(l.history, e)
	l.sendTap(e)
	l.trimHistory()
}

// Remember adds events that this node has missed, sorted by time among those without a Seq.
func (l *EventLog) Remember(list ...Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range list {
		l.sendTap(e)
	}
	l.history = append(slices.Clone(l.history), list...) // readers may keep the old one
	slices.SortStableFunc(l.history, func(a, b Event) int { return a.Time.Compare(b.Time) })
	l.trimHistory()
}

// trimHistory drops the oldest events from before this daemon.
func (l *EventLog) trimHistory() {
	if size := len(l.ring); len(l.history) >= 2*size { // seldom, since it copies
		l.discarded += uint64(len(l.history) - size)
		l.history = slices.Clone(l.history[len(l.history)-size:])
	}
}

// historyWithGap returns the past, with a gap before it where some of it is no longer kept.
func (l *EventLog) historyWithGap() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.discarded == 0 {
		return l.history[:len(l.history):len(l.history)]
	}
	return slices.Insert(slices.Clone(l.history), 0, gapEvent(l.discarded, l.history[0].Time, 0))
}

func gapEvent(lost uint64, at time.Time, seq uint64) Event {
	return Event{Seq: seq, Kind: "gap", Time: at, Text: fmt.Sprintf("%d older events have been discarded", lost)}
}

// All returns every event that is kept, sorted by time. They are not copied, and must not be changed.
func (l *EventLog) All() []*Event {
	l.mu.Lock()
	out := make([]*Event, 0, len(l.history)+len(l.ring))
	for i := range l.history {
		out = append(out, &l.history[i])
	}
	for seq := max(l.nextSeq, uint64(len(l.ring))+1) - uint64(len(l.ring)); seq < l.nextSeq; seq++ {
		out = append(out, l.ring[seq%uint64(len(l.ring))])
	}
	l.mu.Unlock()
	slices.SortStableFunc(out, func(a, b *Event) int { return a.Time.Compare(b.Time) })
	return out
}

// eventBatchSize is how many events are copied under the lock at once.
const eventBatchSize = 64

// Events implements Backend.Events. A reader that starts behind the ring gets one event of kind "gap"
// first; a reader that falls behind the ring while reading gets ErrSlowClient. since beyond the newest
// event (it was read from an earlier daemon) starts from the oldest kept. A reader from the beginning is
// told the history first.
func (l *EventLog) Events(ctx context.Context, since uint64, follow bool, emit func(Event) error) error {
	if since == 0 {
		for _, e := range l.historyWithGap() {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := emit(e); err != nil {
				return err
			}
		}
	}
	started := false
	for {
		l.mu.Lock()
		oldest := uint64(1)
		if l.nextSeq > uint64(len(l.ring)) {
			oldest = l.nextSeq - uint64(len(l.ring))
		}
		if !started && since >= l.nextSeq {
			since = 0
		}
		from, appended := since+1, l.appended
		lost := uint64(0)
		if from < oldest {
			lost, from = oldest-from, oldest
		}
		var out []Event
		for seq := from; seq < l.nextSeq && len(out) < eventBatchSize; seq++ {
			out = append(out, *l.ring[seq%uint64(len(l.ring))])
		}
		l.mu.Unlock()

		if lost > 0 {
			if started {
				return fmt.Errorf("%w: %d events were dropped; reconnect and resume from the last event received", ErrSlowClient, lost)
			}
			out = slices.Insert(out, 0, gapEvent(lost, out[0].Time, from-1))
		}
		started = true
		for _, e := range out {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := emit(e); err != nil {
				return err
			}
			since = e.Seq
		}
		if len(out) > 0 {
			continue
		}
		if !follow {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-appended:
		}
	}
}
