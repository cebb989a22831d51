package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// newestRecord returns the newest Record among the recorded actions, or old if there is none.
func newestRecord(b *testNode, old []RunEntry) []RunEntry {
	for _, a := range b.actions {
		if r, ok := a.(Record); ok {
			old = r.Entries
		}
	}
	return old
}

// answerRuns advances the time and answers each held operation with the result of answer.
func answerRuns(b *testNode, d time.Duration, answer func(Run) string) {
	b.holdRuns = true
	for end := b.now + d; b.now < end; {
		b.advance(50 * time.Millisecond)
		for len(b.runs) > 0 {
			r := b.runs[0]
			b.runs = b.runs[1:]
			b.finishRun(r, answer(r))
		}
	}
}

// newKeptOwner returns a follower that runs the kept group web, and its record.
func newKeptOwner(t *testing.T, list string) (*testNode, []RunEntry) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	b.configureGroups("group web n1,n2 " + list + " onquorumloss=keep\n")
	b.becomeOwner()
	b.advance(100*time.Millisecond, "n3")
	record := newestRecord(b, nil)
	if len(record) != 1 || !record[0].Keep {
		t.Fatalf("setup: record %+v", record)
	}
	return b, record
}

// TestReleasedGroupIsNotKept checks that the next process does not start a group that was given back after a failed restart.
func TestReleasedGroupIsNotKept(t *testing.T) {
	b, record := newKeptOwner(t, "ip1,svc")
	b.holdRuns = true
	b.commit("monitor web svc") // A restart in place, whose start fails.
	answerRuns(b, secs, func(r Run) string {
		if r.Request.Op == resources.OpStart {
			return "exit 1"
		}
		return ""
	})
	record = newestRecord(b, record)
	b.grantRenewalsKeepingActions() // The failure is reported only once the owner knows that there is a quorum.
	record = newestRecord(b, record)
	s := b.s // The leader commits the report. n1 is cut off before it applies the entry.
	for _, a := range b.actions {
		if m, ok := a.(Send); ok && m.Msg.Report != nil && state.Holds[state.StartFailed](m.Msg.Report.Entry) {
			e, _ := state.Decode(m.Msg.Report.Entry)
			s, _ = state.Apply(s, s.Index+1, e)
		}
	}
	s, _, r := applyLine(t, s, "grant web n2")
	if !r.OK() {
		t.Fatalf("setup: %s", r.Refused)
	}
	answerRuns(b, time.Minute, func(Run) string { return "" })
	record = newestRecord(b, record)

	next := newTestNode(t, "n1", state.State{}, Options{HasRecord: true, Record: record})
	next.advance(time.Minute)
	serves := next.c.Serving().Group("web").Serves(next.now)
	if trace := next.takeTrace(); countLines(trace, "start ") > 0 {
		t.Errorf("the log assigns web to %s and n1 owns %v, but n1 starts it (answers 200: %t):\n%s",
			s.Group("web").Owner.Node, s.OwnedGroups("n1", "a"), serves, trace)
	}
}

// TestKeptFilesystemSurvivesReload checks that a process without quorum may use the disks that the log had assigned to its group.
func TestKeptFilesystemSurvivesReload(t *testing.T) {
	b, record := newKeptOwner(t, "/srv/web@/dev/vdb,svc,ip1")
	b.commit("disk web /srv/web@/dev/vdb /dev/vdb uuid1")
	for name, s := range map[string]state.State{"no log": {}, "whole log": b.s} {
		t.Run(name, func(t *testing.T) {
			s.Nodes = slices.Clone(s.Nodes)
			if n := s.Node("n1"); n != nil {
				n.Session++ // The harness gives every process the same session.
			}
			next := newTestNode(t, "n1", s, Options{HasRecord: true, Record: record})
			answerRuns(next, 10*secs, func(r Run) string {
				if q := r.Request; q.Op == resources.OpStart && r.Resource.Device() != "" { // As in Filesystem.adoptMount.
					next.step(DiskFound{Serial: r.Serial, Seq: q.Seq, Token: q.Seq, Group: q.Group, Disk: diskAt("/srv/web")})
					for _, a := range next.actions {
						if a, ok := a.(DiskAnswer); ok && a.Final {
							return a.Why
						}
					}
				}
				return ""
			})
			if trace := next.takeTrace(); countLines(trace, "stop ") > 0 {
				t.Errorf("the working group is stopped (%s):\n%s", next.c.owner.byName["web"].runner.Failure(), trace)
			}
		})
	}
}

// TestKeptGroupWithAddedResourceSurvivesReload checks that a resource that has never started stays optional without quorum.
func TestKeptGroupWithAddedResourceSurvivesReload(t *testing.T) {
	b, record := newKeptOwner(t, "ip1,svc")
	broken := func(r Run) string {
		if r.Request.Op == resources.OpStart && r.Request.Resource == "disk:extra" {
			return "exit 1"
		}
		return ""
	}
	b.holdRuns = true
	b.configureGroups("group web n1,n2 ip1,svc,extra onquorumloss=keep\n")
	answerRuns(b, 10*secs, broken)
	record = newestRecord(b, record)
	if !b.c.Serving().Group("web").Serves(b.now) || len(record[0].Held) != 3 {
		t.Fatal("setup: web does not run without the added resource")
	}
	next := newTestNode(t, "n1", state.State{}, Options{HasRecord: true, Record: record})
	answerRuns(next, 10*secs, broken)
	if trace := next.takeTrace(); countLines(trace, "stop disk:svc") > 0 {
		t.Errorf("the working group is stopped:\n%s", trace)
	}
}

// TestLeaseReturnsBesideKeptGroup checks that a group that never stops does not keep its node from getting a new lease.
func TestLeaseReturnsBesideKeptGroup(t *testing.T) {
	outages := map[string]func(*testNode){
		"rounds fail for 6s in one term": func(b *testNode) {
			b.holdRounds = true
			b.advanceWithBeats(6*secs, nil)
			b.holdRounds = false
		},
		"process paused for 6s": func(b *testNode) {
			b.now += 6 * secs
			b.step(ProcessDelayed{By: 6 * secs})
		},
		"elected again just before the lease ends": func(b *testNode) {
			end, _ := b.c.owner.lease.LeaseEnd()
			b.step(Leadership{Term: 2})
			b.advanceWithBeats(end-b.now-150*time.Millisecond, nil)
			b.step(Leadership{Leader: "n1", Term: 3})
			b.advanceWithBeats(300*time.Millisecond, nil)
			b.step(BarrierDone{Term: 3, OK: true})
		},
	}
	for name, outage := range outages {
		for _, setting := range []string{"stop", "keep"} {
			t.Run(name+"/"+setting, func(t *testing.T) {
				b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
				b.configureGroups("group api n1,n2 ip2\ngroup web n1,n2 ip1 onquorumloss=" + setting + "\n")
				b.becomeLeader()
				b.advanceWithBeats(3*secs, nil)
				if g := b.s.Group("api"); g.Phase != state.PhaseStarted || g.Owner.Node != "n1" {
					t.Fatal("setup")
				}
				outage(b)
				b.advanceWithBeats(5*time.Minute, nil)
				g, trace := b.s.Group("api"), b.takeTrace()
				if g.Phase != state.PhaseStarted {
					t.Errorf("after 5 minutes with quorum, api is %q on %s; %d grants, %d starts",
						g.Phase, g.Owner.Node, countLines(trace, "propose Grant"), countLines(trace, "start ip"))
				}
			})
		}
	}
}

// TestKeepReplacesWatchdog checks that a watchdog that is removed while a group runs does not reset the machine.
func TestKeepReplacesWatchdog(t *testing.T) {
	for _, setting := range []string{"stop", "keep"} {
		t.Run(setting, func(t *testing.T) {
			b := newWatchdogOwner(t)
			b.configureGroups("group web n1,n2 ip1 onquorumloss=" + setting + "\n") // This also removes the watchdog.
			for range 60 {
				b.advance(500*time.Millisecond, "n3")
				actions := slices.Clone(b.actions)
				b.commitReports()
				b.actions = actions
				b.grantRenewals()
			}
			b.takeActions()
			b.step(Leadership{Term: 2})
			b.advance(30 * secs)
			if isServed := b.c.Serving().Group("web").Serves(b.now); isServed != (setting == "keep") {
				t.Errorf("the group is served without quorum: %t", isServed)
			}
			if _, feeds, relaxes, _ := b.countWatchdogActions(); b.c.owner.watchdog.mayFire() && feeds+relaxes == 0 {
				t.Errorf("the watchdog is armed and has not been fed for 30s; declared in the log: %t, stops: %d",
					b.s.Node("n1").Watchdog != nil, countLines(b.takeTrace(), "stop ip"))
			}
		})
	}
}

// TestResourceOfFormerOwnerMovesToRunningGroup checks that a running group adds a resource only after its node has stopped it for another group.
func TestResourceOfFormerOwnerMovesToRunningGroup(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	configure := func(groups string) {
		if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: mustParseConfig(t, "node n1\nnode n2\n"+groups)}); !r.OK() {
			t.Fatal(r.Refused)
		}
	}
	configure("group api n1,n2 ip2^\ngroup web n1 ip1^,svc^\n")
	b.becomeLeader()
	b.advance(3*secs, "n2", "n3")
	b.holdRuns = true
	stuck := true
	var order []string
	run := func(d time.Duration) {
		for end := b.now + d; b.now < end; b.takeActions() {
			b.advance(50*time.Millisecond, "n2", "n3")
			for len(b.runs) > 0 {
				r, err := b.runs[0], ""
				b.runs = b.runs[1:]
				if q := r.Request; stuck && q.Op == resources.OpStop && q.Resource == "disk:svc" {
					err = "hung"
				} else if q.Resource == "ip:10.9.0.1" && q.Op != resources.OpMonitor {
					order = append(order, string(q.Op)+" by "+string(q.Group))
				}
				b.finishRun(r, err)
			}
		}
	}
	b.commit("monitor web svc")
	run(time.Minute)
	if len(b.s.FormerOwners) != 1 {
		t.Fatal("setup")
	}
	order = nil
	configure("group api n1,n2 ip2^,ip1^\n")
	run(10 * secs)
	stuck = false
	run(20 * secs)
	if len(order) == 0 || order[len(order)-1] != "start by api" {
		t.Errorf("api does not end up with the address: %v", order)
	}
}

// TestUnmanagedKeptGroupIsServedAfterReload checks that maintenance mode does not make the health endpoint refuse a kept group.
func TestUnmanagedKeptGroupIsServedAfterReload(t *testing.T) {
	b, record := newKeptOwner(t, "ip1,svc")
	b.commit("unmanage web")
	b.advance(100*time.Millisecond, "n3")
	record = newestRecord(b, record)
	if !record[0].Unmanaged {
		t.Fatal("setup")
	}
	next := newTestNode(t, "n1", state.State{}, Options{HasRecord: true, Record: record})
	next.advance(time.Minute)
	if g := next.c.Serving().Group("web"); !g.Serves(next.now) {
		t.Errorf("the running group is not served: %+v", g)
	}
	next.runErr = "gone"
	next.advance(time.Minute)
	if g := next.c.Serving().Group("web"); g.Status != ServiceUnavailable {
		t.Errorf("the failed group is not unavailable: %+v", g)
	}
}

// TestFailedStopOfKeptGroupResetsNothing checks that no reset follows a stop on which no proof depends.
func TestFailedStopOfKeptGroupResetsNothing(t *testing.T) {
	b, _ := newKeptOwner(t, "ip1,svc onstopfail=block")
	b.step(Leadership{Term: 2})
	answerRuns(b, time.Minute, func(r Run) string {
		if r.Request.Resource == "disk:svc" && b.now > 110*secs {
			return "hung"
		}
		return ""
	})
	if _, _, _, resets := b.countWatchdogActions(); len(resets) > 0 && resets[0].Why.Code == reason.StopFailed {
		t.Errorf("the machine is reset: %s", resets[0].Why.Text())
	}
}

// TestKeptGroupIsRetriedWithoutQuorum checks that a kept group runs again after a restart has failed for a while.
func TestKeptGroupIsRetriedWithoutQuorum(t *testing.T) {
	b, record := newKeptOwner(t, "ip1,svc")
	b.step(Leadership{Term: 2})
	answerRuns(b, 10*secs, func(Run) string { return "" })
	answerRuns(b, 5*time.Minute, func(r Run) string {
		if r.Request.Resource == "disk:svc" && r.Request.Op != resources.OpStop {
			return "exit 1"
		}
		return ""
	})
	if b.c.Serving().Group("web").Serves(b.now) {
		t.Fatal("a group that cannot start is served")
	}
	answerRuns(b, maxKeptRestartDelay+5*secs, func(Run) string { return "" })
	if record = newestRecord(b, record); !b.c.Serving().Group("web").Serves(b.now) || len(record) != 1 || !record[0].Keep {
		t.Errorf("the group is not served after the repair, or is missing from the record %+v", record)
	}
}
