package resources

import (
	"maps"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestInheritInconclusiveChecks checks that a new process reports a hung service before its own first check, checks it at once, and
// continues the count, but fails it only on the evidence of that check.
func TestInheritInconclusiveChecks(t *testing.T) {
	unsure, notAsked := Result{Err: "timed out", Unsure: true}, Result{Err: "no launcher", Unsure: true, Unasked: true}
	for _, c := range []struct {
		name       string
		inherited  int
		isObserved bool
		result     Result
		want       int
		hasFailed  bool
	}{
		{name: "second in a row", inherited: 1, result: unsure, want: 2},
		{name: "third in a row", inherited: 2, result: unsure, want: 3, hasFailed: true},
		{name: "failed but not restarted", inherited: 3, result: unsure, want: 3, hasFailed: true},
		{name: "recovered", inherited: 3},
		{name: "not asked", inherited: 2, result: notAsked, want: 1},
		{name: "stopped", inherited: 2, result: Result{Err: "not running"}, hasFailed: true},
		{name: "unmanaged", inherited: 2, isObserved: true, result: unsure, want: 3, hasFailed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := NewRunner("web", []Spec{{ID: "ip"}, {ID: "svc", Monitor: time.Minute}}, 0, 0)
			r.InheritInconclusiveChecks(0, map[ids.Resource]int{"svc": c.inherited, "ip": 1, "removed": 1})
			var requests []Request
			mustDoubt := func() {
				t.Helper()
				if p, _ := r.Problem(0); p.ID != "svc" || p.Op != OpMonitor || p.Failed || p.Err != msgInheritedDoubt {
					t.Fatalf("got the problem %+v in phase %v, want an inherited doubt about svc", p, r.Phase())
				}
				if got, want := r.InconclusiveChecks(), map[ids.Resource]int{"svc": min(c.inherited, 2)}; !maps.Equal(got, want) {
					t.Fatalf("the next process would inherit %v, want %v", got, want)
				}
			}
			mustDoubt()
			if c.isObserved {
				requests = r.Observe(0, 7, map[ids.Resource]bool{"svc": true})
			} else {
				requests = r.Start(0, 7, true)
			}
			for len(requests) == 1 && requests[0].Op == OpStart {
				mustDoubt()
				requests = append(r.HandleResult(0, Result{Seq: requests[0].Seq}), r.Tick(0)...)
			}
			mustDoubt()
			if len(requests) != 1 || requests[0].Op != OpMonitor {
				t.Fatalf("got %+v, want an immediate health check", requests)
			}
			c.result.Seq = requests[0].Seq
			r.HandleResult(0, c.result)
			p, hasProblem := r.Problem(0)
			if got := r.InconclusiveChecks()["svc"]; got != c.want || p.Failed != c.hasFailed || hasProblem != (c.result.Err != "") || p.Inherited {
				t.Errorf("got the count %d and the problem %+v, want %d and Failed = %t", got, p, c.want, c.hasFailed)
			}
		})
	}
}

// TestFreshStartInheritsNothing checks that the count of an earlier process does not apply to a new instance of the service.
func TestFreshStartInheritsNothing(t *testing.T) {
	r := NewRunner("web", []Spec{{ID: "svc", Monitor: time.Minute}}, 0, 0)
	r.InheritInconclusiveChecks(0, map[ids.Resource]int{"svc": 2})
	r.HandleResult(0, Result{Seq: r.Start(0, 7, false)[0].Seq})
	if p, ok := r.Problem(0); ok || r.InconclusiveChecks() != nil || r.NextTick() != time.Minute {
		t.Errorf("got the problem %+v, the counts %v and a check at %v", p, r.InconclusiveChecks(), r.NextTick())
	}
}

// TestObservationPassesOnItsCount checks that the adoption at the end of maintenance mode continues the count, and that a resource which
// is not observed does not stay in doubt.
func TestObservationPassesOnItsCount(t *testing.T) {
	r := NewRunner("web", []Spec{{ID: "pool", Monitor: time.Minute}, {ID: "svc", Monitor: time.Minute}}, 0, 0)
	r.InheritInconclusiveChecks(0, map[ids.Resource]int{"pool": 1, "svc": 1})
	check := r.Observe(0, 7, map[ids.Resource]bool{"svc": true})[0]
	r.HandleResult(0, Result{Seq: check.Seq, Err: "timed out", Unsure: true})
	r.Start(0, 7, true)
	if p, _ := r.Problem(0); p.ID != "svc" || !p.Inherited || !maps.Equal(r.InconclusiveChecks(), map[ids.Resource]int{"svc": 2}) {
		t.Errorf("got the problem %+v and the counts %v, want two inconclusive checks of svc", p, r.InconclusiveChecks())
	}
}
