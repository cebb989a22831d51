package cli

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/operate"
)

// drainResponse is the daemon's response to one request of a drain.
type drainResponse struct {
	answer control.Answer
	err    error
}

func TestDrainer(t *testing.T) {
	lock := &control.Drain{Node: "node1", Entry: 7}
	moving := []control.Wait{{Reason: control.ReasonText{Code: string(reason.UnsafeMoving)}}}
	refused := func(c reason.Code) drainResponse { return drainResponse{err: control.Refused(string(c), "", "")} }
	var (
		acquired  = drainResponse{answer: control.Answer{Changed: true, Drain: lock, Waiting: moving}}
		waiting   = drainResponse{answer: control.Answer{Drain: lock, Waiting: moving}}
		drained   = drainResponse{answer: control.Answer{Drain: lock}}
		noLeader  = drainResponse{err: control.Unavailable(string(reason.NoLeader), "", "")}
		held      = refused(reason.DrainHeld)
		unchecked = refused(reason.UnsafeUnconfirmed)
	)
	const interrupted = -1
	tests := []struct {
		name   string
		noWait bool
		// responses are given in order, and the last one is repeated.
		responses          []drainResponse
		exit               int
		changed, withdrawn bool
	}{
		{"waits for its turn", false, []drainResponse{held, noLeader, acquired, noLeader, waiting, drained}, 0, true, false},
		{"is already drained", false, []drainResponse{drained}, 0, false, false},
		{"never gets its turn", false, []drainResponse{held}, control.ExitTimeout, false, false},
		{"never finds a leader", false, []drainResponse{held, noLeader}, control.ExitUnavailable, false, false},
		{"is refused for good", false, []drainResponse{refused(reason.RefusedNotFinal)}, control.ExitRefused, false, false},
		{"the move takes too long", false, []drainResponse{acquired, waiting}, control.ExitTimeout, true, true},
		{"the move fails", false, []drainResponse{acquired, refused(reason.DrainSuspended)}, control.ExitNotAchieved, true, true},
		{"is interrupted", false, []drainResponse{acquired, waiting}, interrupted, true, true},
		{"does not wait for its turn", true, []drainResponse{held, drained}, control.ExitRefused, false, false},
		{"waits for the move even with --no-wait", true, []drainResponse{unchecked, acquired, waiting, drained}, 0, true, false},
		{"gives up on an unconfirmed node with --no-wait", true, []drainResponse{unchecked}, control.ExitRefused, false, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tc.exit == interrupted {
					time.AfterFunc(time.Second, cancel)
				}
				responses, withdrawn, entry := tc.responses, false, uint64(0)
				d := drainer{op: control.Operation{Kind: operate.NodeDrain}, timeout: time.Minute, noWait: tc.noWait, notef: t.Logf}
				d.status = func(context.Context) (control.Status, error) { return control.Status{Node: "node1"}, nil }
				d.operate = func(ctx context.Context, op control.Operation) (control.Answer, error) {
					if op.Node != "node1" || op.Drain != entry || ctx.Err() != nil {
						t.Errorf("sent %+v with the context error %v, want node1 and drain %d", op, ctx.Err(), entry)
					}
					if withdrawn = op.Kind == operate.NodeUndrain; withdrawn {
						return control.Answer{Changed: true}, nil
					}
					r := responses[0]
					if len(responses) > 1 {
						responses = responses[1:]
					}
					if r.err == nil {
						entry = lock.Entry
					}
					return r.answer, r.err
				}
				a, exit, err := d.run(ctx)
				if err == context.Canceled {
					exit = interrupted
				} else if exit == 0 {
					exit = control.ExitCode(err)
				}
				if exit != tc.exit || a.Changed != tc.changed || withdrawn != tc.withdrawn {
					t.Errorf("exit %d (%v), changed %t, withdrawn %t; want %d, %t, %t", exit, err, a.Changed, withdrawn, tc.exit, tc.changed, tc.withdrawn)
				}
			})
		})
	}
}
