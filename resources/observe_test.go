package resources

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestObserve checks that adopted and unstarted resources are monitored, and that a stop cancels a check in progress.
func TestObserve(t *testing.T) {
	r := NewRunner("web", []Spec{{ID: "ip", Monitor: time.Second}, {ID: "pool", Monitor: time.Second}, {ID: "svc", Monitor: time.Second}}, 0, 0)
	only := func(list []Request, op Op, id ids.Resource, unstarted bool) Request {
		t.Helper()
		if len(list) != 1 || list[0].Op != op || list[0].Resource != id || list[0].Unstarted != unstarted || list[0].Epoch != 7 {
			t.Fatalf("got %+v, want one %s of %s with Unstarted = %t", list, op, id, unstarted)
		}
		return list[0]
	}
	hung := only(r.Observe(0, 7, map[ids.Resource]bool{"svc": true}), OpMonitor, "svc", true)
	adoption := only(r.AdoptOnly(0, 7, map[ids.Resource]bool{"ip": true}), OpStart, "ip", false)
	check := only(r.HandleResult(0, Result{Seq: adoption.Seq}), OpMonitor, "ip", false)
	r.HandleResult(0, Result{Seq: check.Seq, Err: "no carrier"})
	if p, _ := r.Problem(0); p.ID != "ip" || !p.Failed || r.NextTick() != time.Second {
		t.Errorf("got the problem %+v and a tick at %v, want a failure of ip and another check", p, r.NextTick())
	}
	r.MarkUnknown(0)
	if stop := only(r.Stop(0), OpStop, "svc", false); stop.Ends != hung.Seq {
		t.Errorf("%+v does not cancel %+v", stop, hung)
	}
}
