package netlab

import (
	"slices"
	"testing"
	"time"
)

// TestFrameSchedulerIsDeterministic checks that the order of delivery depends on the seed and not on the clock,
// and that the queue is bounded.
func TestFrameSchedulerIsDeterministic(t *testing.T) {
	play := func(seed uint64, start time.Time) (order []byte) {
		f := newFrameScheduler(Cut{Amount: 20, Loss: 10, Twice: 10, Seed: seed}, true, 0)
		for i := range 200 {
			f.enqueue(start.Add(time.Duration(i)*time.Millisecond), []byte{byte(i)})
		}
		for b := f.popDue(start.Add(time.Hour)); b != nil; b = f.popDue(start.Add(time.Hour)) {
			order = append(order, b[0])
		}
		return order
	}
	now := time.Now()
	a := play(1, now)
	if !slices.Equal(a, play(1, now.Add(time.Minute))) || slices.Equal(a, play(2, now)) {
		t.Error("the frame order is not determined by the seed alone")
	}
	if slices.IsSorted(a) || len(a) < 170 || len(a) > 230 {
		t.Errorf("got %d frames in the order %v, want 170 to 230 reordered frames", len(a), a)
	}
	f := newFrameScheduler(Cut{Amount: 1000}, true, 0)
	for range 2 * maxQueuedFrames {
		f.enqueue(now, []byte{1})
	}
	if len(f.queue) != maxQueuedFrames {
		t.Errorf("%d frames are queued, want %d", len(f.queue), maxQueuedFrames)
	}
}
