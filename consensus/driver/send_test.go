package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestRenewalsBypassQueues checks that a lease renewal waits behind neither received messages nor outgoing
// messages to the same peer.
func TestRenewalsBypassQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		renewal, report := core.Message{Renew: &core.Renew{}}, core.Message{Report: &core.Report{}}
		began, hold := make(chan struct{}), make(chan struct{})
		w.d.queue <- func() { close(began); <-hold }
		w.d.Start(w, w, w)
		<-began
		for range 100 {
			w.d.inboundQueueFor(report) <- func() { w.recordCall("report") }
		}
		w.d.inboundQueueFor(renewal) <- func() { w.recordCall("renewal") }
		close(hold)
		wait.Until(t, 10*time.Second, "everything is taken in", func() bool { return len(w.recordedCalls()) == 101 })
		if got := w.recordedCalls(); got[0] != "renewal" {
			t.Errorf("the first message handled is a %s, want a renewal", got[0])
		}

		busy := make(chan struct{})
		calls := make(chan struct{}, 16)
		first := true
		w.mu.Lock()
		w.send = func(ctx context.Context, _ ids.Node) error {
			w.mu.Lock()
			slow := first
			first = false
			w.mu.Unlock()
			calls <- struct{}{}
			if slow {
				<-busy
			}
			return ctx.Err()
		}
		w.mu.Unlock()
		next := func(what string) {
			t.Helper()
			select {
			case <-calls:
			case <-time.After(20 * time.Second):
				t.Fatalf("%s was not sent", what)
			}
		}
		w.d.enqueueMessage(core.Send{To: "b", Msg: report})
		next("a report")
		w.d.enqueueMessage(core.Send{To: "b", Msg: report})
		w.d.enqueueMessage(core.Send{To: "b", Msg: renewal})
		next("the renewal, while a report is on its way,")
		close(busy)
		next("the other report")
	})
}

// TestRenewalsOvertakeEachOther checks that a renewal whose packet is being retransmitted does not hold up the next one.
func TestRenewalsOvertakeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		inFlight := make(chan struct{}, 16)
		w.send = func(ctx context.Context, _ ids.Node) error {
			inFlight <- struct{}{}
			<-ctx.Done()
			return nil
		}
		w.d.Start(w, w, w)
		synctest.Wait()
		for range 3 {
			w.d.enqueueMessage(core.Send{To: "b", Msg: core.Message{Renew: &core.Renew{}}})
		}
		if synctest.Wait(); len(inFlight) != 3 {
			t.Errorf("%d renewals are in flight, want 3", len(inFlight))
		}
	})
}
