package call

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

// lastQuestion is a server that reads off some times, and the context of the call to it. The time of the call is up
// during the next question, which a socket notices a moment before the context does.
type lastQuestion struct {
	context.Context
	answers int
	over    atomic.Bool
}

func (q *lastQuestion) Deadline() (time.Time, bool) { return time.Now(), q.over.Load() }

func (q *lastQuestion) On(context.Context) (bool, error) {
	if q.answers--; q.answers >= 0 {
		return false, nil
	}
	q.over.Store(true)
	return false, errors.New("it stopped answering")
}

func (*lastQuestion) Switch(context.Context, fencing.Op) (bool, error) { return true, nil }
func (*lastQuestion) UUID(context.Context) (string, error)             { return "", nil }
func (*lastQuestion) Close()                                           {}
func (*lastQuestion) Forbid() int                                      { return 0 }
func (*lastQuestion) Heard() bool                                      { return true }

// A device that has answered all along is not blamed for the question during which the time was up: one without a
// reading counts as too slow to be asked.
func TestTimeIsUpDuringAQuestion(t *testing.T) {
	for answers, want := range map[int]string{0: "stopped answering", 3: "may not know yet"} {
		q := &lastQuestion{Context: t.Context(), answers: answers}
		d := New(Server{Kind: "BMC"}, device.Params{Node: "node2", Unsure: true})
		d.PollMax = time.Millisecond
		a := newAttempt(fencing.OpOff)
		a.conn = q
		d.switchTo(q, a, q, func(context.Context) error { return errors.New("the gate was asked") })
		if a.rep.Outcome == "" {
			d.expired(a)
		}
		if a.rep.Outcome != fencing.OutcomeExpired || a.rep.OffReadings != answers || !strings.Contains(a.rep.Detail, want) {
			t.Errorf("after %d answers: got %+v, want %q", answers, a.rep, want)
		}
	}
}
