// Package events keeps a node's event history, stores it across restarts, and fetches the events that the node missed.
package events

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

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
	history   []control.Event
	discarded uint64 // number of events dropped from history
	ring      []*control.Event
	nextSeq   uint64              // Seq of the next event, starting at 1
	appended  chan struct{}       // closed and replaced by each Append
	tap       chan *control.Event // the channel that Tap returned, or nil
}

// DefaultEvents is the size of the daemon's [EventLog].
const DefaultEvents = 4096

// NewEventLog returns a log that keeps the newest size events. A size below 1 is treated as 1.
func NewEventLog(size int) *EventLog {
	return &EventLog{ring: make([]*control.Event, max(size, 1)), nextSeq: 1, appended: make(chan struct{})}
}

// Subscribe returns a channel that receives every event added from now on, including those from
// [EventLog.AppendHistory] and [EventLog.MergeIntoHistory]. Events are dropped while the channel is full. Only the
// channel from the latest call receives events.
func (l *EventLog) Subscribe() <-chan *control.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tap = make(chan *control.Event, len(l.ring))
	return l.tap
}

func (l *EventLog) sendToSubscriber(e control.Event) {
	select {
	case l.tap <- &e:
	default: // the channel is full, or Tap has not been called
	}
}

// Append adds an event, assigns it the next sequence number and returns that number. It never blocks on a
// reader. The caller must not modify e.Args afterward.
func (l *EventLog) Append(e control.Event) uint64 {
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
func (l *EventLog) AppendHistory(e control.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Shadow, e.Cause = l.OfShadow, causeHash(e)
	l.history = append(l.history, e)
	l.sendToSubscriber(e)
	l.trimHistory()
}

// MergeIntoHistory adds events that this node missed to the history, and sorts the history by time.
func (l *EventLog) MergeIntoHistory(list ...control.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range list {
		l.sendToSubscriber(e)
	}
	l.history = append(slices.Clone(l.history), list...) // readers may still hold the old slice
	slices.SortStableFunc(l.history, func(a, b control.Event) int { return a.Time.Compare(b.Time) })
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
func (l *EventLog) historyWithGap() []control.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.discarded == 0 {
		return l.history[:len(l.history):len(l.history)]
	}
	return slices.Insert(slices.Clone(l.history), 0, gapEvent(l.discarded, l.history[0].Time, 0))
}

// gapEvent returns the event that stands for the given number of discarded events.
func gapEvent(lost uint64, at time.Time, seq uint64) control.Event {
	return control.Event{Seq: seq, Kind: "gap", Time: at, Text: fmt.Sprintf("%d older events have been discarded", lost)}
}

// All returns all stored events, sorted by time. The events are not copied, so the caller must not modify them.
func (l *EventLog) All() []*control.Event {
	l.mu.Lock()
	out := make([]*control.Event, 0, len(l.history)+len(l.ring))
	for i := range l.history {
		out = append(out, &l.history[i])
	}
	for seq := max(l.nextSeq, uint64(len(l.ring))+1) - uint64(len(l.ring)); seq < l.nextSeq; seq++ {
		out = append(out, l.ring[seq%uint64(len(l.ring))])
	}
	l.mu.Unlock()
	slices.SortStableFunc(out, func(a, b *control.Event) int { return a.Time.Compare(b.Time) })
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
func (l *EventLog) Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error {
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
		var out []control.Event
		for seq := from; seq < l.nextSeq && len(out) < eventBatchSize; seq++ {
			out = append(out, *l.ring[seq%uint64(len(l.ring))])
		}
		l.mu.Unlock()

		if lost > 0 {
			if started {
				return fmt.Errorf("%w: %d events were dropped; reconnect and resume from the last event received", control.ErrSlowClient, lost)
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

// causeHash computes Event.Cause. The value is meaningful only when it is compared with another.
func causeHash(e control.Event) string {
	var text string
	switch {
	case e.Step == string(state.StepPowerOff):
		text = e.Node
	case e.Step == string(state.StepPowerFailed):
		text = e.Node + " " + e.Arg("outcome") + " " + e.Arg("why")
	case e.Group == "":
		return ""
	case e.Code == string(reason.StartFailedHere): // The node on which the start failed does not matter.
		text = strings.ReplaceAll(e.Arg("why"), e.Group, "")
	default:
		text = strings.ReplaceAll(e.Text, e.Group, "")
	}
	h := fnv.New64a()
	h.Write(appendWithoutNumbers(append(make([]byte, 0, 256), e.Kind+" "+e.Code+" "...), text))
	return strconv.FormatUint(h.Sum64(), 36)
}

// appendWithoutNumbers appends text without the counts, durations and addresses in which two occurrences of one problem
// may differ. A regular expression would take longer than all the rest of recording an event.
func appendWithoutNumbers(b []byte, text string) []byte {
	inWord, inNumber := false, false
	for _, c := range text {
		digit, lower := '0' <= c && c <= '9', 'a' <= c && c <= 'z'
		inNumber = digit && !inWord || inNumber && (digit || lower || c == 'µ' || c == '.' || c == ':')
		inWord = digit || lower || 'A' <= c && c <= 'Z' || c == '_'
		if !inNumber {
			b = utf8.AppendRune(b, c)
		}
	}
	return b
}
