package netlab

import (
	"slices"
	"testing"
	"time"
)

// The same seed decides the same for the same frames, whatever the clock says.
func TestFate(t *testing.T) {
	play := func(seed uint64, start time.Time) (order []byte) {
		f := newFrameFaults(Cut{Amount: 20, Loss: 10, Twice: 10, Seed: seed}, true, 0)
		for i := range 200 {
			f.take(start.Add(time.Duration(i)*time.Millisecond), []byte{byte(i)})
		}
		for b := f.due(start.Add(time.Hour)); b != nil; b = f.due(start.Add(time.Hour)) {
			order = append(order, b[0])
		}
		return order
	}
	now := time.Now()
	a := play(1, now)
	if !slices.Equal(a, play(1, now.Add(time.Minute))) || slices.Equal(a, play(2, now)) {
		t.Error("the order does not follow from the seed alone")
	}
	if slices.IsSorted(a) || len(a) < 170 || len(a) > 230 {
		t.Errorf("%d frames, in this order: %v", len(a), a)
	}
	f := newFrameFaults(Cut{Amount: 1000}, true, 0)
	for range 2 * relayQueue {
		f.take(now, []byte{1})
	}
	if len(f.wait) != relayQueue {
		t.Errorf("%d frames wait: the bound is %d", len(f.wait), relayQueue)
	}
}
