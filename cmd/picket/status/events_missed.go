package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
)

// MissedEvents asks the other nodes for the events that this node missed. A snapshot has the state of the cluster, and
// not how it came about. So a new node knows the days before it joined, and one that was down knows what
// happened meanwhile.
type MissedEvents struct {
	log  *control.EventLog
	mu   sync.Mutex
	gaps []indexRange
	wake chan struct{}
}

// indexRange is the entries after one index up to another.
type indexRange struct {
	After uint64 `json:"after"`
	To    uint64 `json:"to"`
}

const (
	callEvents      = "events"
	backfillTimeout = 2 * time.Second
	// backfillRetryInterval is the pause before the nodes are asked again, and maxBackfillAttempts how often they are.
	backfillRetryInterval = 5 * time.Second
	maxBackfillAttempts   = 120
	// maxBackfillSize bounds an answer, in bytes. The newest events take precedence.
	maxBackfillSize = 4 << 20
)

// NewMissedEvents also registers the answers to other nodes.
func NewMissedEvents(log *control.EventLog, calls cluster.CallMux) *MissedEvents {
	m := &MissedEvents{log: log, wake: make(chan struct{}, 1)}
	calls.Handle(callEvents, func(_ context.Context, c cluster.Call) ([]byte, error) {
		var s indexRange
		if err := json.Unmarshal(c.Body, &s); err != nil {
			return nil, err
		}
		return json.Marshal(m.eventsInRange(s))
	})
	return m
}

// RecordGap says that a snapshot replaced the entries after one index up to another. It never blocks.
func (m *MissedEvents) RecordGap(after, to uint64) {
	if after >= to {
		return
	}
	m.mu.Lock()
	m.gaps = append(m.gaps, indexRange{after, to})
	m.mu.Unlock()
	cluster.Wake(m.wake)
}

// eventsInRange returns the events of a span's entries, the oldest first.
func (m *MissedEvents) eventsInRange(s indexRange) []control.Event {
	out, size := []control.Event{}, 0
	for _, e := range slices.Backward(m.log.All()) {
		if e.Index <= s.After || e.Index > s.To {
			continue
		}
		if size += len(e.Text) + 512; size > maxBackfillSize {
			break
		}
		out = append(out, *e)
		out[len(out)-1].Seq = 0
	}
	slices.Reverse(out)
	return out
}

// decodeEvents returns the events of an answer that belong to the span.
func (s indexRange) decodeEvents(answer []byte) (list []control.Event, ok bool) {
	ok = json.Unmarshal(answer, &list) == nil
	list = slices.DeleteFunc(list, func(e control.Event) bool { return e.Index <= s.After || e.Index > s.To || e.Time.IsZero() })
	for i := range list {
		list[i].Seq = 0
	}
	return list, ok
}

// Run fills gaps until ctx ends. Other nodes may have missed events, too, so they are asked until all have
// answered, or for ten minutes.
func (m *MissedEvents) Run(ctx context.Context, c cluster.Cluster) error {
	tries := 0
	return cluster.RunLoop(ctx, m.wake, func(bool) time.Duration {
		m.mu.Lock()
		gaps := m.gaps
		m.mu.Unlock()
		if len(gaps) == 0 {
			return time.Hour
		}
		if tries++; !m.fillGaps(ctx, c, gaps) && tries < maxBackfillAttempts {
			return backfillRetryInterval
		}
		tries = 0
		m.mu.Lock()
		m.gaps = m.gaps[len(gaps):]
		m.mu.Unlock()
		return time.Hour
	})
}

// fillGaps asks all other nodes about some gaps, and reports whether all have answered.
func (m *MissedEvents) fillGaps(ctx context.Context, c cluster.Cluster, gaps []indexRange) bool {
	ctx, cancel := context.WithTimeout(ctx, backfillTimeout)
	defer cancel()
	known := map[uint64]bool{}
	for _, e := range m.log.All() {
		known[e.Index] = true
	}
	var got []control.Event
	allAnswered := true
	for _, s := range gaps {
		lists, answered := m.requestEvents(ctx, c, s)
		allAnswered = allAnswered && answered
		for _, e := range slices.Concat(lists...) {
			if !known[e.Index] {
				known[e.Index] = true
				got = append(got, e)
			}
		}
	}
	if len(got) > 0 {
		m.log.Remember(got...)
	}
	return allAnswered
}

// requestEvents asks all other nodes for the events of a span. all says that each has answered, even if only that its
// version does not know the question.
func (m *MissedEvents) requestEvents(ctx context.Context, c cluster.Cluster, s indexRange) (lists [][]control.Event, allAnswered bool) {
	body, _ := json.Marshal(s)
	allAnswered = true
	for _, a := range cluster.CallAll(ctx, cluster.OtherNodes(c.State(), c.Self()), c.CallIdempotent, callEvents, body) {
		list, _ := s.decodeEvents(a.Body)
		allAnswered = allAnswered && (a.Err == nil || cluster.IsRemoteError(a.Err))
		lists = append(lists, list)
	}
	return lists, allAnswered
}
