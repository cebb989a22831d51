package driver

import (
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
)

// TestResultsAreBatched checks that a few results are not delayed, that many share one event, and that an operation
// that hangs does not hold back the others.
func TestResultsAreBatched(t *testing.T) {
	for _, c := range []struct{ begun, finished, atOnce, later int }{
		{1, 1, 1, 1}, {fewOperations, 3, 3, 3}, {1000, 1000, 1, 1}, {1000, 999, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			events := make(chan core.Event, c.begun)
			b := resultBatcher{post: func(ev core.Event) { events <- ev }}
			step := newCohort(slices.Repeat([]core.Action{core.Run{}}, c.begun))
			for i := range c.finished {
				b.finish(step, core.RunDone{Serial: uint64(i)})
			}
			atOnce := len(events)
			time.Sleep(maxResultDelay)
			if synctest.Wait(); atOnce != c.atOnce || len(events) != c.later {
				t.Fatalf("%+v: got %d events at once and %d later", c, atOnce, len(events))
			}
			if batch, ok := (<-events).(core.Batch); ok && len(batch) != c.finished {
				t.Errorf("%+v: the batch has %d results", c, len(batch))
			}
			before := len(events)
			if b.finish(newCohort([]core.Action{core.Run{}}), core.RunDone{}); len(events) == before {
				t.Errorf("%+v: the result of a later step was delayed", c)
			}
		})
	}
}

// TestBundles checks the encoding of bundles, and that many messages take few calls.
func TestBundles(t *testing.T) {
	m := core.Message{Ready: &core.Ready{Group: "web", Epoch: 5}}
	for _, n := range []int{1, 2, maxBundle, maxBundle + 1} {
		list := slices.Repeat([]core.Message{m}, n)
		b, _ := encodeMessages(list)
		if got, err := decodeMessages(b); err != nil || !reflect.DeepEqual(got, list[:min(n, maxBundle)]) || (b[0] == '{') != (n == 1) {
			t.Errorf("%d messages were decoded as %d: %v", n, len(got), err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.d.executeAll(slices.Repeat([]core.Action{core.Send{To: "b", Msg: m}}, 200))
		if synctest.Wait(); w.sent["b"] != 2 {
			t.Errorf("200 messages took %d calls, want 2", w.sent["b"])
		}
		for _, bad := range []string{"[]", "[null]", "[1]", "["} {
			if w.d.HandleMessage("b", []byte(bad)) == nil {
				t.Errorf("%s was accepted", bad)
			}
		}
	})
}

func FuzzBundle(f *testing.F) {
	f.Add([]byte(`[{"ready":{"group":"web","epoch":5}},null,{"report":{}}]`))
	f.Add([]byte(`{"unanswered":1}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if list, err := decodeMessages(b); err == nil && (len(list) == 0 || len(list) > maxBundle) {
			t.Errorf("got %d messages", len(list))
		}
	})
}
