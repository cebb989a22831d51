package driver

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/heartbeat"
)

// TestBacklogDoesNotDelayHeartbeats checks that the last heartbeats of a failed peer do not wait behind other events, which would
// make the peer appear alive until the loop has caught up.
func TestBacklogDoesNotDelayHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.freezeClock()
		w.d.Start(w, w, w)
		w.d.Post(core.Paths{Paths: []heartbeat.Path{{Peer: "b", Interface: "eth0"}}})
		hold := make(chan struct{})
		w.d.queue <- func() { <-hold }
		synctest.Wait()
		const events, eventTime = 100, 15 * time.Millisecond
		for seq := range uint64(events) {
			w.d.queue <- func() { w.advanceClock(eventTime); w.d.step(core.Tick{}) }
			w.d.PostHeartbeat(core.Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "b", Seq: seq}})
		}
		close(hold)
		synctest.Wait()
		if got := w.d.HeartbeatContent().Links[0].Age; got != events*eventTime {
			t.Errorf("the last heartbeat is %v old, want %v", got, events*eventTime)
		}
		if got := w.recordedCalls(); !slices.Contains(got, "link dead") {
			t.Errorf("the link is not dead: %v", got)
		}
	})
}

// pausingMachine pauses the process whenever a link comes up.
type pausingMachine struct{ *fakeEnv }

func (m pausingMachine) LinkChanged(l core.LinkChanged) {
	m.fakeEnv.LinkChanged(l)
	if l.State == heartbeat.LinkUp {
		m.advanceClock(time.Minute)
	}
}

// TestPauseDuringHeartbeatsIsReportedFirst checks that the event which follows the heartbeats does not take a pause for silence.
func TestPauseDuringHeartbeatsIsReportedFirst(t *testing.T) {
	w := newFakeEnv(t)
	w.freezeClock()
	w.d.log, w.d.machine, w.d.wakeAt = w, pausingMachine{w}, w.d.opts.Clock()
	w.d.step(core.Paths{Paths: []heartbeat.Path{{Peer: "b", Interface: "eth0"}}})
	w.d.PostHeartbeat(core.Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "b"}})
	w.d.runIteration(func() { w.d.step(core.Tick{}) })
	if got, want := w.recordedCalls(), []string{"link up", "journal LOOP_LATE"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestFirstHeartbeatHasStartCounter checks the heartbeats that are sent before the loop has run. Without the counter, peers would
// conclude that the node has been restored from a backup, and shut it out.
func TestFirstHeartbeatHasStartCounter(t *testing.T) {
	w := newFakeEnv(t)
	w.d.SetStartCounterAndIndex(4, 100)
	if got := w.d.HeartbeatContent().Start; got != 4 {
		t.Errorf("the start counter is %d, want 4", got)
	}
}
