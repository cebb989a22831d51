package events

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestMissedEventsBackfill checks that a node queries its peers for missed events until all have responded, and
// that each event appears once and in order.
func TestMissedEventsBackfill(t *testing.T) {
	at := func(index uint64) control.Event {
		return control.Event{Index: index, Time: time.UnixMilli(int64(index) * 1000), Text: fmt.Sprintf("e%d", index)}
	}
	log := func(list ...uint64) *EventLog {
		l := NewEventLog(64)
		for _, i := range list {
			l.Append(at(i))
		}
		return l
	}
	synctest.Test(t, func(t *testing.T) {
		others := map[ids.Node]cluster.CallMux{"b": {}, "c": {}, "old": {}}
		NewMissedEvents(log(3, 4, 5, 6, 9), others["b"])
		NewMissedEvents(log(4, 7), others["c"])
		var up atomic.Bool
		localLog := log(2, 8)
		node := func(n ids.Node) state.Node {
			return state.Node{Name: n, Up: ids.Incarnation{Node: n, Boot: "x", Gen: 1}}
		}
		peers := &clustertest.Cluster{
			Name: "a",
			Answer: func(to ids.Node, method string, body []byte) ([]byte, error) {
				if !up.Load() && to != "b" {
					return nil, errors.New("nobody is there yet")
				}
				return others[to].Dispatch(t.Context(), "a", method, body)
			},
		}
		peers.SetState(state.State{Nodes: []state.Node{node("a"), node("b"), node("c"), node("old")}})
		m := NewMissedEvents(localLog, cluster.CallMux{})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- m.Run(ctx, peers) }()
		m.RecordGap(8, 8) // Nothing is missing after a restart from the node's own snapshot.
		m.RecordGap(3, 7)
		time.Sleep(time.Minute)
		if n := len(localLog.All()); n != 5 {
			t.Errorf("got %d events after the backfill from b, want 5", n)
		}
		up.Store(true)
		time.Sleep(time.Minute)
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range localLog.All() {
			got = append(got, e.Text)
		}
		if s := strings.Join(got, " "); s != "e2 e4 e5 e6 e7 e8" {
			t.Error(s)
		}
	})
}

// FuzzMissed checks that arbitrary requests and responses are handled, and that only events within the
// requested range are accepted.
func FuzzMissed(f *testing.F) {
	f.Add([]byte(`{"after":2,"to":7}`))
	f.Add([]byte(`[{"seq":3,"index":5,"time":"2026-03-04T03:00:00Z","kind":"node","text":"a\nb"},{"index":9},null]`))
	calls := cluster.CallMux{}
	localLog := NewEventLog(4)
	localLog.Append(control.Event{Index: 5, Time: time.UnixMilli(1)})
	NewMissedEvents(localLog, calls)
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := calls.Dispatch(t.Context(), "b", callEvents, b); err != nil && len(err.Error()) > 400 {
			t.Error(err)
		}
		list, _ := indexRange{After: 2, To: 7}.decodeEvents(b)
		for _, e := range list {
			if e.Index <= 2 || e.Index > 7 || e.Seq != 0 {
				t.Errorf("%+v", e)
			}
		}
	})
}
