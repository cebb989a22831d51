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

// expiringSession is both a Session and the context of the call that uses it. It reports off offReadings times.
// The next query fails with the deadline reached but the context not yet done, as happens when a socket notices
// the deadline first.
type expiringSession struct {
	context.Context
	offReadings int
	expired     atomic.Bool
}

func (q *expiringSession) Deadline() (time.Time, bool) { return time.Now(), q.expired.Load() }

func (q *expiringSession) On(context.Context) (bool, error) {
	if q.offReadings--; q.offReadings >= 0 {
		return false, nil
	}
	q.expired.Store(true)
	return false, errors.New("it stopped answering")
}

func (*expiringSession) Switch(context.Context, fencing.Op) (bool, error) { return true, nil }
func (*expiringSession) UUID(context.Context) (string, error)             { return "", nil }
func (*expiringSession) Close()                                           {}
func (*expiringSession) Forbid() int                                      { return 0 }
func (*expiringSession) Heard() bool                                      { return true }

// TestDeadlineDuringStatusQuery checks that a device that has answered every earlier query is not blamed for
// the query that the deadline interrupts. Only a device without any reading is reported as too slow.
func TestDeadlineDuringStatusQuery(t *testing.T) {
	for answers, want := range map[int]string{0: "stopped answering", 3: "may not know yet"} {
		q := &expiringSession{Context: t.Context(), offReadings: answers}
		d := New(Server{Kind: "BMC"}, device.Params{Node: "node2", Unsure: true})
		d.PollMax = time.Millisecond
		a := newAttempt(fencing.OpOff)
		a.conn = q
		d.switchPower(q, a, q, func(context.Context) error { return errors.New("the gate was asked") })
		if a.report.Outcome == "" {
			d.setTimeoutOutcome(a)
		}
		if a.report.Outcome != fencing.OutcomeExpired || a.report.OffReadings != answers || !strings.Contains(a.report.Detail, want) {
			t.Errorf("after %d answers: got %+v, want %q", answers, a.report, want)
		}
	}
}
