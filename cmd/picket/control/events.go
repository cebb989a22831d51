package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// Event describes something that happened in the cluster. Each line of the response of GET /v1/events is one
// Event.
type Event struct {
	// Seq is the sequence number of the event. It starts at 1 each time the responding daemon starts and
	// increases by one per event. It is 0 for events from before that start.
	Seq uint64 `json:"seq"`
	// Time is when the responding node observed the event, by its own clock. For an event that is known only
	// from the Raft log, it is when the entry was proposed, by the clock of the proposing node.
	Time time.Time `json:"time"`
	// Index is the index of the Raft log entry that caused the event, or 0 for a local event.
	Index uint64 `json:"index,omitempty"`
	// Node is the node that the event concerns, if any.
	Node string `json:"node,omitempty"`
	// Group is the resource group that the event concerns, if any.
	Group string `json:"group,omitempty"`
	// Kind is "node", "link", "fence", "group", "service", "resource", "config", "operator", "raft" or "gap". A gap stands
	// for events that are no longer stored.
	Kind string `json:"kind"`
	// Code is the reason code, if the event has one.
	Code string `json:"code,omitempty"`
	// Text describes the event for a person.
	Text string `json:"text"`
	// Args lists the arguments of the reason, in order.
	Args []Arg `json:"args,omitempty"`
	// Step identifies a step of a failover whose Code does not: "grant", "release", "power-off" or
	// "power-failed". It is empty for other events, and for those recorded by older versions.
	Step string `json:"step,omitempty"`
	// Cause is an opaque value that is equal for events that a client may display as one, such as repeated
	// attempts that fail for the same reason, or the same thing happening to many groups. It is empty for an
	// event that should not be merged with others.
	Cause string `json:"cause,omitempty"`
	// Shadow is true in shadow mode, in which the event reports a decision that was not carried out.
	Shadow bool `json:"shadow,omitempty"`
}

// Arg is a named argument of an event's reason, such as the node or the duration that appears in its text.
type Arg struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// EventLog is the daemon's in-memory store of events. It keeps the newest events in a ring buffer. Separately,
// it keeps a history of at least as many events that have no sequence number: those from before the daemon
// started, and those that this node missed. Create one with [NewEventLog].
//
// An EventLog is safe for concurrent use and serves any number of readers, each at its own pace. Appending
// never waits for a reader; a reader that falls behind the ring buffer gets an error instead.
type EventLog struct {
	// OfShadow causes [Event.Shadow] to be set on appended events. Set it before adding the first event.
	OfShadow bool

	mu sync.Mutex
	// history holds the events without a Seq, oldest first. Its elements are never modified in place, so a
	// reader may keep a slice of it.
	history   []Event
	discarded uint64 // number of events dropped from history
	ring      []*Event
	nextSeq   uint64        // Seq of the next event, starting at 1
	appended  chan struct{} // closed and replaced by each Append
	tap       chan *Event   // the channel that Tap returned, or nil
}

// DefaultEvents is the size of the daemon's [EventLog].
const DefaultEvents = 4096

// NewEventLog returns a log that keeps the newest size events. A size below 1 is treated as 1.
func NewEventLog(size int) *EventLog {
	return &EventLog{ring: make([]*Event, max(size, 1)), nextSeq: 1, appended: make(chan struct{})}
}

// NewEvent returns an event of the given kind with the current time and the code, text and arguments of r.
func NewEvent(kind string, r reason.Reason) Event {
	e := Event{Time: time.Now(), Kind: kind, Code: string(r.Code), Text: r.Text()}
	for _, a := range r.Args {
		e.Args = append(e.Args, Arg{Key: a.Key, Value: a.Value})
	}
	return e
}

// Subscribe returns a channel that receives every event added from now on, including those from
// [EventLog.AppendHistory] and [EventLog.MergeIntoHistory]. Events are dropped while the channel is full. Only the
// channel from the latest call receives events.
func (l *EventLog) Subscribe() <-chan *Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tap = make(chan *Event, len(l.ring))
	return l.tap
}

func (l *EventLog) sendToSubscriber(e Event) {
	select {
	case l.tap <- &e:
	default: // the channel is full, or Tap has not been called
	}
}

// Append adds an event, assigns it the next sequence number and returns that number. It never blocks on a
// reader. The caller must not modify e.Args afterward.
func (l *EventLog) Append(e Event) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Seq, e.Shadow, e.Cause = l.nextSeq, l.OfShadow, causeHash(e)
	l.ring[e.Seq%uint64(len(l.ring))] = &e
	l.nextSeq++
	l.sendToSubscriber(e)
	close(l.appended)
	l.appended = make(chan struct{})
	return e.Seq
}

// AppendHistory adds an event from before the daemon started. Such events must be added oldest first. They have
// no sequence number, so only readers that start from the beginning receive them.
func (l *EventLog) AppendHistory(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Shadow, e.Cause = l.OfShadow, causeHash(e)
	l.history = append(l.history, e)
	l.sendToSubscriber(e)
	l.trimHistory()
}

// MergeIntoHistory adds events that this node missed to the history, and sorts the history by time.
func (l *EventLog) MergeIntoHistory(list ...Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range list {
		l.sendToSubscriber(e)
	}
	l.history = append(slices.Clone(l.history), list...) // readers may still hold the old slice
	slices.SortStableFunc(l.history, func(a, b Event) int { return a.Time.Compare(b.Time) })
	l.trimHistory()
}

// trimHistory discards the oldest history once it has grown to twice the size of the ring. The caller must hold
// l.mu.
func (l *EventLog) trimHistory() {
	if size := len(l.ring); len(l.history) >= 2*size { // trim rarely, because trimming copies
		l.discarded += uint64(len(l.history) - size)
		l.history = slices.Clone(l.history[len(l.history)-size:])
	}
}

// historyWithGap returns the history, preceded by a gap event if some of it has been discarded.
func (l *EventLog) historyWithGap() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.discarded == 0 {
		return l.history[:len(l.history):len(l.history)]
	}
	return slices.Insert(slices.Clone(l.history), 0, gapEvent(l.discarded, l.history[0].Time, 0))
}

// gapEvent returns the event that stands for the given number of discarded events.
func gapEvent(lost uint64, at time.Time, seq uint64) Event {
	return Event{Seq: seq, Kind: "gap", Time: at, Text: fmt.Sprintf("%d older events have been discarded", lost)}
}

// All returns all stored events, sorted by time. The events are not copied, so the caller must not modify them.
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

// eventBatchSize is the largest number of events that a reader copies while it holds the lock.
const eventBatchSize = 64

// Events implements the Events method of [Backend]. If since is 0, the reader receives the history first. If
// since is beyond the newest event, it must come from an earlier run of the daemon, and reading starts at the
// oldest event in the ring buffer.
//
// A reader that starts behind the ring buffer first receives one event of kind "gap". A reader that falls
// behind while it is reading gets an error that wraps [ErrSlowClient].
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
