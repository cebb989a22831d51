package events

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// MissedEvents fetches from other nodes the events that this node missed because it received a snapshot, which
// contains the cluster's state but not its history. A new node thereby learns about the days before it joined,
// and a node that was down learns what happened in its absence.
type MissedEvents struct {
	log  *EventLog
	mu   sync.Mutex
	gaps []indexRange
	wake chan struct{}
}

// indexRange is the range of Raft log indexes greater than After and up to and including To.
type indexRange struct {
	After uint64 `json:"after"`
	To    uint64 `json:"to"`
}

const (
	callEvents      = "events"
	backfillTimeout = 2 * time.Second
	// backfillRetryInterval is the delay before the other nodes are queried again, and maxBackfillAttempts
	// limits the number of queries.
	backfillRetryInterval = 5 * time.Second
	maxBackfillAttempts   = 120
	// maxBackfillSize bounds the size of a response, in bytes. The newest events take precedence.
	maxBackfillSize = 4 << 20
)

// NewMissedEvents returns a MissedEvents that fills the gaps in log, and registers its RPC handler with calls.
func NewMissedEvents(log *EventLog, calls cluster.CallMux) *MissedEvents {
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

// RecordGap records that a snapshot replaced the log entries in the range (after, to]. It never blocks.
func (m *MissedEvents) RecordGap(after, to uint64) {
	if after >= to {
		return
	}
	m.mu.Lock()
	m.gaps = append(m.gaps, indexRange{after, to})
	m.mu.Unlock()
	cluster.Wake(m.wake)
}

// eventsInRange returns this node's events for the log entries in s, oldest first and limited to
// maxBackfillSize.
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

// decodeEvents decodes a peer's response and returns the events that lie within the range. ok is false if the
// response is malformed.
func (s indexRange) decodeEvents(answer []byte) (list []control.Event, ok bool) {
	ok = json.Unmarshal(answer, &list) == nil
	list = slices.DeleteFunc(list, func(e control.Event) bool { return e.Index <= s.After || e.Index > s.To || e.Time.IsZero() })
	for i := range list {
		list[i].Seq = 0
	}
	return list, ok
}

// Run fills the recorded gaps until ctx is done. Other nodes may have missed events too, so Run repeats its
// query until all of them have responded or about ten minutes have passed.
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

// fillGaps queries all other nodes for the events in gaps and adds the new ones to the event log. It reports
// whether every node responded.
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
		for _, list := range lists {
			// One entry can cause several events, which all come from the same node.
			fresh := slices.DeleteFunc(list, func(e control.Event) bool { return known[e.Index] })
			for _, e := range fresh {
				known[e.Index] = true
			}
			got = append(got, fresh...)
		}
	}
	if len(got) > 0 {
		m.log.MergeIntoHistory(got...)
	}
	return allAnswered
}

// requestEvents queries all other nodes for the events in s. allAnswered reports whether every node responded,
// even if only with an error because its version lacks the RPC.
func (m *MissedEvents) requestEvents(ctx context.Context, c cluster.Cluster, s indexRange) (lists [][]control.Event, allAnswered bool) {
	body, _ := json.Marshal(s)
	allAnswered = true
	for _, a := range cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(c.State(), c.Self()), c.CallIdempotent, callEvents, body) {
		list, _ := s.decodeEvents(a.Body)
		allAnswered = allAnswered && (a.Err == nil || cluster.IsRemoteError(a.Err))
		lists = append(lists, list)
	}
	return lists, allAnswered
}
