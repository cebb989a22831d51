package shadow

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// scenario feeds a Judge with snapshots of one group, one second apart, and collects the findings.
type scenario struct {
	t      *testing.T
	j      *Judge
	now    time.Time
	past   []control.ShadowRecord
	events []string
	moves  []string // the nodes to which picket followed the service
}

func newScenario(t *testing.T) *scenario {
	return &scenario{t: t, j: &Judge{}, now: time.UnixMilli(1e12)}
}

// poll simulates n polls. The service is running on the space-separated nodes in actual, and picket has placed
// it on the node picket.
func (s *scenario) poll(n int, actual, picket string, modifiers ...func(*GroupSnapshot)) {
	s.t.Helper()
	for range n {
		g := GroupSnapshot{
			Name:      "web",
			Picket:    ids.Node(picket),
			Why:       "it likes it there",
			RealFor:   time.Second,
			PicketFor: time.Second,
		}
		for _, x := range strings.Fields(actual) {
			g.Real = append(g.Real, ids.Node(x))
		}
		for _, f := range modifiers {
			f(&g)
		}
		s.now = s.now.Add(time.Second)
		for _, f := range s.j.CompareGroups(s.now, []GroupSnapshot{g}, s.past) {
			if !f.Say.IsZero() {
				s.events = append(s.events, f.Say.Text())
			}
			if f.Follow != "" {
				s.moves = append(s.moves, string(f.Follow))
			}
			if f.Record != nil {
				s.past = slices.DeleteFunc(s.past, func(o control.ShadowRecord) bool { return o.ID == f.Record.ID })
				s.past = append(s.past, *f.Record)
			}
		}
	}
}

// expect checks the events, moves and records that have been collected, and clears them.
func (s *scenario) expect(events, moves, records []string) {
	s.t.Helper()
	if !slices.Equal(s.events, events) {
		s.t.Errorf("events are\n  %q, want\n  %q", s.events, events)
	}
	if !slices.Equal(s.moves, moves) {
		s.t.Errorf("picket followed the group to %q, want %q", s.moves, moves)
	}
	var got []string
	for _, r := range s.past {
		got = append(got, fmt.Sprintf("same=%v it %s; picket %s; %d/%d ms, %d times", r.Same, r.Other, r.Picket,
			r.OtherDownMS, r.PicketDownMS, r.Times))
	}
	if !slices.Equal(got, records) {
		s.t.Errorf("records are\n  %q, want\n  %q", got, records)
	}
	s.events, s.moves, s.past = nil, nil, nil
}

// TestJudgeSameDecision checks the events and downtimes when both cluster managers move a service to the same
// node at different speeds.
func TestJudgeSameDecision(t *testing.T) {
	s := newScenario(t)
	s.poll(5, "node1", "node1")
	s.expect(nil, nil, nil)
	s.poll(1, "", "node1")
	s.poll(1, "", "")
	s.poll(1, "", "node2")
	s.poll(3, "node2", "node2")
	s.expect([]string{"web is not running on any of its nodes", "web runs on node2 again, after 3s of downtime",
		"web moved from node1 to node2, as picket would have decided: the downtime was 3s, compared with 1s for picket"}, nil,
		[]string{"same=true it moved it from node1 to node2; picket would have done the same; 3000/1000 ms, 1 times"})
	s.poll(1, "", "node2") // a single poll does not confirm an outage
	s.poll(3, "node2", "node2")
	s.expect(nil, nil, []string{"same=true it restarted it on node2 after an outage; picket would have left it there; 1000/0 ms, 1 times"})
}

// TestJudgeDifference checks that a difference is reported once, that picket follows the service, and that a
// repetition only increments the count.
func TestJudgeDifference(t *testing.T) {
	s := newScenario(t)
	s.poll(3, "node1", "node1")
	s.poll(2, "node1", "")
	s.poll(10, "node1", "node2")
	s.expect(nil, nil, nil)
	s.poll(5, "node1", "node2")
	const text = "web runs on node1; picket would run it on node2: it likes it there"
	record := []string{"same=false it left it on node1; picket would run it on node2; 0/2000 ms, 1 times"}
	past := s.past
	s.expect([]string{text}, []string{"node1"}, record)
	if c := s.j.Conditions(); len(c) != 1 || c[0].Reason.Text() != text {
		t.Errorf("got conditions %+v, want one that describes the difference", c)
	}
	s.poll(3, "node1", "node1")
	if c := s.j.Conditions(); len(c) != 0 {
		t.Errorf("got conditions %+v after the difference ended, want none", c)
	}
	s.expect(nil, nil, nil)
	s.past = past
	s.poll(15, "node1", "node2") // picket returns to its own choice
	record[0] = strings.Replace(record[0], "1 times", "2 times", 1)
	s.expect(nil, nil, record)

	s = newScenario(t)
	s.poll(12, "node2", "node1")
	s.expect([]string{"web runs on node2; picket would run it on node1: it likes it there"}, []string{"node2"},
		[]string{"same=false it runs it on node2; picket would run it on node1; 0/0 ms, 1 times"})
	s = newScenario(t)
	s.poll(12, "node2", "")
	s.expect([]string{"web runs on node2; picket would not run it on any node: it likes it there"}, []string{"node2"},
		[]string{"same=false it runs it on node2; picket would not run it on any node; 0/10000 ms, 1 times"})
}

// TestJudgeClearsMove checks that a move is canceled once the service has left the node to which picket
// followed it.
func TestJudgeClearsMove(t *testing.T) {
	j, now := &Judge{}, time.UnixMilli(1e12)
	for on, want := range map[ids.Node]bool{"node1": false, "node2": true} {
		f := j.CompareGroups(now, []GroupSnapshot{{Name: "web", MovedTo: "node1", Picket: on, Real: []ids.Node{on}}}, nil)
		if got := slices.ContainsFunc(f, func(f Finding) bool { return f.Forget }); got != want {
			t.Errorf("on %s: %+v", on, f)
		}
	}
}

// TestJudgeRunsTwice checks that a resource that runs on two machines is reported at the second poll, and that
// its duration is reported when that ends.
func TestJudgeRunsTwice(t *testing.T) {
	both := func(g *GroupSnapshot) { g.Twice, g.Where = "the address of web", []ids.Node{"node1", "node2"} }
	s := newScenario(t)
	s.poll(3, "node1", "node1")
	s.poll(1, "node1 node2", "node1", both)
	s.poll(1, "node1", "node1")
	s.expect(nil, nil, nil)
	s.poll(2, "node1 node2", "node1", both)
	s.expect([]string{"the address of web is active on node1 and node2 at the same time"}, nil,
		[]string{"same=false it ran the address of web on node1 and node2 at the same time; picket would have run it on only one node; 0/0 ms, 1 times"})
	s.poll(3, "node1 node2", "node1", both)
	s.poll(1, "node1", "node1")
	s.expect([]string{"the address of web is active on only one node again, after 5s on several"}, nil,
		[]string{"same=false it ran the address of web on node1 and node2 at the same time for 5s; picket would have run it on only one node; 0/0 ms, 1 times"})
}

// TestJudgeSurvivesLeaderChange checks that a new leader continues with the Judge of a leader that failed
// together with the service, and that the time without polls counts as downtime.
func TestJudgeSurvivesLeaderChange(t *testing.T) {
	s := newScenario(t)
	s.poll(3, "node1", "node1")
	b, err := json.Marshal(s.j)
	if err != nil {
		t.Fatal(err)
	}
	s.j = &Judge{}
	if err := json.Unmarshal(b, s.j); err != nil {
		t.Fatal(err)
	}
	s.now = s.now.Add(2 * time.Second)
	s.poll(1, "", "", func(g *GroupSnapshot) { g.Unknown = "node1 does not answer" })
	s.poll(1, "", "")
	s.poll(1, "node2", "node2")
	s.expect([]string{"web moved from node1 to node2, as picket would have decided: the downtime was 4s, compared with 4s for picket"}, nil,
		[]string{"same=true it moved it from node1 to node2; picket would have done the same; 4000/4000 ms, 1 times"})
}

// TestJudgeWithoutHistory checks that a leader that has received no Judge takes the service's previous location
// from the failed active node in the Raft log.
func TestJudgeWithoutHistory(t *testing.T) {
	s := newScenario(t)
	s.poll(3, "", "", func(g *GroupSnapshot) { g.Lost = "node1" })
	s.poll(3, "node2", "node2")
	if len(s.past) != 1 || s.past[0].Other != "moved it from node1 to node2" {
		t.Errorf("got records %+v, want one for the move from node1 to node2", s.past)
	}
}

// TestJudgeFences checks that the record of a simulated fencing operation shows whether the device would have
// worked and what really happened to the machine.
func TestJudgeFences(t *testing.T) {
	s := state.State{Fences: []state.Fence{{
		ID:        7,
		Target:    ids.Incarnation{Node: "node1", Boot: "b"},
		At:        1e12,
		Confirmed: 9,
		Reason:    reason.New(reason.LostDaemon, "node", "node1", "age", "2s"),
		Attempts: []state.Attempt{{
			Device: "ipmi-1",
			Op:     fencing.OpOff,
			Report: &fencing.Report{Outcome: fencing.OutcomeOff, Detail: detailWouldPowerOff},
		}},
	}}}
	at := func(boot ids.Boot) map[ids.Node]Observation {
		return map[ids.Node]Observation{"node1": {Machine: boot}}
	}
	now := time.UnixMilli(1e12)
	for name, x := range map[string]struct {
		then map[ids.Node]Observation
		late time.Duration
		want string
		same bool
	}{
		"left": {at("one"), time.Second, "left it running", false},
		"done": {at("two"), time.Second, "restarted it, or it restarted on its own", true},
		"gone": {nil, fenceResultWait, "left it down", true},
	} {
		j := &Judge{}
		j.CompareFences(now, state.State{}, at("one"), nil)
		f := j.CompareFences(now, s, nil, nil)
		if len(f) != 1 || f[0].Record.Other != outcomePending || !strings.Contains(f[0].Say.Text(), "ipmi-1 would have succeeded") {
			t.Fatalf("%s: first %+v", name, f)
		}
		past := []control.ShadowRecord{*f[0].Record}
		f = j.CompareFences(now.Add(x.late), s, x.then, past)
		if len(f) != 1 || f[0].Record.Other != x.want || f[0].Record.Same != x.same || !f[0].Say.IsZero() {
			t.Errorf("%s: then %+v", name, f)
			continue
		}
		if f = j.CompareFences(now.Add(2*x.late), s, x.then, []control.ShadowRecord{*f[0].Record}); len(f) != 0 {
			t.Errorf("%s: the finding was reported again: %+v", name, f)
		}
	}
}

// TestJudgeCountsRepeatedRefusalToRun checks that a difference in which picket would not run the group at all is
// counted when it recurs, and does not cause another move.
func TestJudgeCountsRepeatedRefusalToRun(t *testing.T) {
	s := newScenario(t)
	s.poll(12, "node2", "")
	past := s.past
	s.expect([]string{"web runs on node2; picket would not run it on any node: it likes it there"}, []string{"node2"},
		[]string{"same=false it runs it on node2; picket would not run it on any node; 0/10000 ms, 1 times"})
	s.poll(3, "node2", "node2")
	s.past = past
	s.poll(15, "node2", "")
	s.expect(nil, nil, []string{"same=false it runs it on node2; picket would not run it on any node; 0/10000 ms, 2 times"})
}
