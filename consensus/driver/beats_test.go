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
