package status

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/events"
)

// observeCarrier lets o observe a group that has just lost its carrier, or that has one.
func observeCarrier(o *outageRecorder, at time.Time, hasCarrier, hasReports bool) {
	s := control.Status{AsOf: at, Source: control.SourceLeader, Groups: []control.GroupStatus{{Name: "web", State: "running", Owner: "node1"}}}
	if !hasCarrier {
		p := reason.New(reason.LinkNoCarrier, "node", "node1", "interface", "eth0").Problem("node1")
		s.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Problem: &p}}
	}
	o.record(o.replay(&state.State{}), &s, hasReports)
}

// TestObservedOutageSurvivesElectionAndRestart checks that all nodes report one outage of 40 s, although its end is observed
// by another leader, whose clock is an hour ahead and which at first lacks the nodes' reports.
func TestObservedOutageSurvivesElectionAndRestart(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(1_000_000+seconds, 0) }
	const skew = 3600
	newNode := func() *outageRecorder { return &outageRecorder{log: events.NewEventLog(10)} }
	first, second, restarted := newNode(), newNode(), newNode()
	observeCarrier(first, at(0), false, true)
	second.merge(first.encode(at(1)), at(skew+1))
	file := &events.EventsFile{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	stopped, cancel := context.WithCancel(t.Context())
	cancel() // Run then writes what is queued, and returns.
	queue := make(chan *control.Event, len(first.log.All()))
	for _, e := range first.log.All() {
		queue <- e
	}
	if err := file.Run(stopped, queue); err != nil {
		t.Fatal(err)
	}
	file.Load(restarted.log.AppendHistory)

	observeCarrier(second, at(skew+37), true, false)
	observeCarrier(second, at(skew+38), false, false)
	observeCarrier(second, at(skew+40), true, false)
	observeCarrier(second, at(skew+42), true, true)
	if added := restarted.merge(second.encode(at(skew+100)), at(100)); added != 1 {
		t.Errorf("the restarted node added %d observations, want only the end", added)
	}
	for name, o := range map[string]*outageRecorder{"new leader": second, "restarted node": restarted} {
		if got := findRecoveries(o.log.All(), &state.Config{}); len(got) != 1 || got[0].DownMS != 40_000 || !got[0].Failed {
			t.Errorf("the %s reports %+v, want one failure of 40 s", name, got)
		}
	}
}

// FuzzObservations checks that any message from a peer can be replayed, and is merged only once.
func FuzzObservations(f *testing.F) {
	now, seed := time.Unix(1_000_000, 0), &outageRecorder{log: events.NewEventLog(10)}
	observeCarrier(seed, now, false, true)
	f.Add(seed.encode(now))
	f.Fuzz(func(t *testing.T, message []byte) {
		o := &outageRecorder{log: events.NewEventLog(len(message))}
		o.merge(message, now)
		findRecoveries(o.log.All(), &state.Config{})
		if added := o.merge(message, now); added != 0 {
			t.Errorf("a repeated message added %d observations", added)
		}
	})
}

func TestEventsAreReplayedOnlyAfterAChange(t *testing.T) {
	o, s := &outageRecorder{log: events.NewEventLog(1)}, &state.State{}
	add := func() { o.log.Append(control.Event{}) }
	for i, change := range []func(){add, add, func() { o.log.MergeIntoHistory(control.Event{}) }, func() { s.Revision++ }} {
		before := o.replay(s)
		change()
		after := o.replay(s)
		if after == before || after != o.replay(s) {
			t.Errorf("change %d did not cause exactly one replay", i)
		}
	}
}
