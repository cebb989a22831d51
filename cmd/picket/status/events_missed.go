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
	log   *control.EventLog
	mu    sync.Mutex
	spans []span
	woken chan struct{}
}

// span is the entries after one index up to another.
type span struct {
	After uint64 `json:"after"`
	To    uint64 `json:"to"`
}

const (
	callEvents    = "events"
	missedTimeout = 2 * time.Second
	// missedRetry is the pause before the nodes are asked again, and missedTries how often they are.
	missedRetry = 5 * time.Second
	missedTries = 120
	// maxMissed bounds an answer, in bytes. The newest events take precedence.
	maxMissed = 4 << 20
)

// NewMissedEvents also registers the answers to other nodes.
func NewMissedEvents(log *control.EventLog, calls cluster.CallMux) *MissedEvents {
	m := &MissedEvents{log: log, woken: make(chan struct{}, 1)}
	calls.Handle(callEvents, func(_ context.Context, c cluster.Call) ([]byte, error) {
		var s span
		if err := json.Unmarshal(c.Body, &s); err != nil {
			return nil, err
		}
		return json.Marshal(m.within(s))
	})
	return m
}

// Skipped says that a snapshot replaced the entries after one index up to another. It never blocks.
func (m *MissedEvents) Skipped(after, to uint64) {
	if after >= to {
		return
	}
	m.mu.Lock()
	m.spans = append(m.spans, span{after, to})
	m.mu.Unlock()
	cluster.Wake(m.woken)
}

// within returns the events of a span's entries, the oldest first.
func (m *MissedEvents) within(s span) []control.Event {
	out, size := []control.Event{}, 0
	for _, e := range slices.Backward(m.log.All()) {
		if e.Index <= s.After || e.Index > s.To {
			continue
		}
		if size += len(e.Text) + 512; size > maxMissed {
			break
		}
		out = append(out, *e)
		out[len(out)-1].Seq = 0
	}
	slices.Reverse(out)
	return out
}

// read returns the events of an answer that belong to the span.
func (s span) read(answer []byte) (list []control.Event, ok bool) {
	ok = json.Unmarshal(answer, &list) == nil
	list = slices.DeleteFunc(list, func(e control.Event) bool { return e.Index <= s.After || e.Index > s.To || e.Time.IsZero() })
	for i := range list {
		list[i].Seq = 0
	}
	return list, ok
}

// Follow fills gaps until ctx ends. Other nodes may have missed events, too, so they are asked until all have
// answered, or for ten minutes.
func (m *MissedEvents) Follow(ctx context.Context, c cluster.Cluster) error {
	tries := 0
	return cluster.RunLoop(ctx, m.woken, func(bool) time.Duration {
		m.mu.Lock()
		spans := m.spans
		m.mu.Unlock()
		if len(spans) == 0 {
			return time.Hour
		}
		if tries++; !m.fill(ctx, c, spans) && tries < missedTries {
			return missedRetry
		}
		tries = 0
		m.mu.Lock()
		m.spans = m.spans[len(spans):]
		m.mu.Unlock()
		return time.Hour
	})
}

// fill asks all other nodes about some gaps, and reports whether all have answered.
func (m *MissedEvents) fill(ctx context.Context, c cluster.Cluster, spans []span) bool {
	ctx, cancel := context.WithTimeout(ctx, missedTimeout)
	defer cancel()
	known := map[uint64]bool{}
	for _, e := range m.log.All() {
		known[e.Index] = true
	}
	var got []control.Event
	all := true
	for _, s := range spans {
		lists, answered := m.ask(ctx, c, s)
		all = all && answered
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
	return all
}

// ask asks all other nodes for the events of a span. all says that each has answered, even if only that its
// version does not know the question.
func (m *MissedEvents) ask(ctx context.Context, c cluster.Cluster, s span) (lists [][]control.Event, all bool) {
	body, _ := json.Marshal(s)
	all = true
	for _, a := range cluster.CallAll(ctx, cluster.OtherNodes(c.State(), c.Self()), c.CallIdempotent, callEvents, body) {
		list, _ := s.read(a.Body)
		all = all && (a.Err == nil || cluster.IsRemoteError(a.Err))
		lists = append(lists, list)
	}
	return lists, all
}
