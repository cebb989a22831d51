package history

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// raftLogEvent returns an event that comes from the Raft log. args are pairs of keys and values.
func raftLogEvent(at time.Time, kind string, code reason.Code, args ...string) control.Event {
	e := control.NewEvent(kind, reason.New(code, args...))
	e.Time, e.Index = at, 1
	return e
}

func groupEvent(at time.Time, group string, code reason.Code, args ...string) control.Event {
	e := raftLogEvent(at, "group", code, append(args, "group", group)...)
	e.Group = group
	return e
}

func nodeEvent(at time.Time, kind, node string, code reason.Code, args ...string) control.Event {
	e := raftLogEvent(at, kind, code, append(args, "node", node)...)
	e.Node = node
	return e
}

func groupRunsEvent(at time.Time, group, node string) control.Event {
	return groupEvent(at, group, reason.GroupRuns, "node", node)
}

func byTime(past ...control.Event) (sorted []*control.Event) {
	for i := range past {
		sorted = append(sorted, &past[i])
	}
	slices.SortStableFunc(sorted, func(a, b *control.Event) int { return a.Time.Compare(b.Time) })
	return sorted
}

func replay(past []control.Event) *History {
	return Replay(byTime(past...), &state.Config{Groups: []state.GroupConfig{{Name: "web", ClientCheck: &state.ClientCheck{Interval: 2 * time.Second, Timeout: 5 * time.Second, Fall: 3},
		Resources: []state.ResourceConfig{{ID: "script:app", Monitor: 10 * time.Second}}}}})
}

// TestHistory checks the periods and incidents that result from constructed events and a status.
func TestHistory(t *testing.T) {
	origin := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	at := func(seconds int) time.Time { return origin.Add(time.Duration(seconds) * time.Second) }
	event := func(seconds int, code reason.Code, args ...string) control.Event {
		return groupEvent(at(seconds), "web", code, args...)
	}
	runs := func(seconds int, node string) control.Event { return groupRunsEvent(at(seconds), "web", node) }
	lost := func(seconds int, node string) control.Event {
		return nodeEvent(at(seconds), "fence", node, reason.LostSilent, "age", "2s")
	}
	running := func(node string, since int) control.GroupStatus {
		return control.GroupStatus{State: "running", Owner: node, Since: at(since)}
	}
	down := func(s *control.Status) {
		s.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, ForMS: 100_000}}
	}
	leaderless := func(started int) func(*control.Status) {
		return func(s *control.Status) { s.Source, s.Started = control.SourceLog, at(started) }
	}
	noLeader := nodeEvent(at(806), "node", "node3", reason.Leaderless, "age", "6s")
	noLeader.Index = 0
	released := event(100, reason.RefusedNotOwner)
	released.Step = string(state.StepRelease)

	// observed returns what a leader records if the events so far are before, and it sees the given troubles.
	observed := func(before []control.Event, seconds int, groupState string, troubles ...control.Trouble) []control.Event {
		s := control.Status{AsOf: at(seconds), Index: 1, Source: control.SourceLeader, Troubles: troubles,
			Groups: []control.GroupStatus{{Name: "web", State: groupState, Owner: "node1"}}}
		return slices.Concat(before, replay(before).Observe(&s))
	}
	trouble := func(st string, forMS int64, code reason.Code, args ...string) control.Trouble {
		p := reason.New(code, args...).Problem("")
		return control.Trouble{Groups: []string{"web"}, State: st, Code: string(code), ForMS: forMS, Problem: &p}
	}
	then := func(before []control.Event, more ...control.Event) []control.Event {
		return slices.Concat(before, more)
	}
	started := []control.Event{runs(0, "node1")}
	noCarrier := trouble(control.TroubleDown, 1000, reason.LinkNoCarrier, "interface", "eth0")
	unplugged := observed(started, 101, "running", noCarrier)
	blocked := observed(started, 105, "running", trouble(control.TroubleUnknown, 0, reason.ClientCheckBlocked))
	unmanaged := observed(started, 100, "unmanaged", trouble(control.TroubleDown, 0, reason.MonitorFailed, "resource", "script:app"))

	reachable := control.Trouble{Groups: []string{"web"}, State: control.TroubleDown, Unconfirmed: true, Reachable: true}
	frozen := observed(then(started, lost(102, "node1")), 105, "held", reachable)

	// Each case covers the seconds from 0 to 1000. A period is written as its start and its state.
	for _, c := range []struct {
		name               string
		events             []control.Event
		group              control.GroupStatus
		adjust             func(*control.Status)
		periods, incidents string
	}{{
		name: "nothing is known", group: control.GroupStatus{State: "starting"},
		periods: "0 unknown",
	}, {
		name: "only the status is known", group: running("node1", 400),
		periods: "0 unknown, 400 up node1",
	}, {
		name:   "a failover counts from the last heartbeat, and other nodes do not matter",
		events: []control.Event{runs(-50, "node1"), lost(100, "node3"), lost(502, "node1"), runs(510, "node2")}, group: running("node2", 510),
		periods: "0 up node1, 500 down, 510 up node2", incidents: "failover node1>node2 10..10",
	}, {
		name:   "events can arrive out of order",
		events: []control.Event{runs(510, "node2"), lost(502, "node1"), runs(0, "node1")}, group: running("node2", 510),
		periods: "0 up node1, 500 down, 510 up node2", incidents: "failover node1>node2 10..10",
	}, {
		name:   "an incident before the range is left out",
		events: []control.Event{runs(-90, "node1"), lost(-50, "node1"), runs(-40, "node2")}, group: running("node2", -40),
		periods: "0 up node2",
	}, {
		name: "a switchover counts from the stop of the first resource",
		events: []control.Event{runs(0, "node1"), event(100, reason.Moved, "stop_within", "1m30s"),
			event(170, reason.Moved, "down", "1m5s"), lost(172, "node1"), runs(175, "node2")}, group: running("node2", 175),
		periods: "0 up node1, 100 unknown, 105 down, 175 up node2", incidents: "switchover node1>node2 70..75",
	}, {
		name:   "a node stops a group without an order",
		events: []control.Event{runs(0, "node1"), released, runs(104, "node1")}, group: running("node1", 104),
		periods: "0 up node1, 100 down, 104 up node1", incidents: "restart node1>node1 4..4",
	}, {
		name: "a switchover whose stop fails becomes a failover",
		events: []control.Event{runs(0, "node1"), event(100, reason.Moved, "stop_within", "10s"),
			event(110, reason.StopFailed, "down", "10s"), runs(120, "node2")}, group: running("node2", 120),
		periods: "0 up node1, 100 down, 120 up node2", incidents: "failover node1>node2 20..20",
	}, {
		name:   "a health check can fail at any time since the previous one",
		events: []control.Event{runs(0, "node1"), event(100, reason.MonitorFailed, "resource", "script:app"), runs(103, "node1")}, group: running("node1", 103),
		periods: "0 up node1, 90 unknown, 100 down, 103 up node1", incidents: "recovery node1>node1 3..13",
	}, {
		name: "a requested stop is not downtime, but a failed start is",
		events: []control.Event{runs(0, "node1"), event(100, reason.GroupStopped, "stop_within", "10s"), event(100, reason.GroupStopped),
			event(600, reason.StartFailedHere), runs(650, "node2")}, group: running("node2", 650),
		periods: "0 up node1, 100 stopped, 600 down, 650 up node2", incidents: "recovery >node2 50..50",
	}, {
		name:   "a lost lease is recorded late",
		events: []control.Event{runs(0, "node1"), event(400, reason.LeaseLost, "ago", "5m0s"), runs(400, "node1")}, group: running("node1", 400),
		periods: "0 up node1, 100 down, 400 up node1", incidents: "recovery node1>node1 300..300",
	}, {
		name: "a node that does not return from a blackout may have failed when it began",
		events: []control.Event{runs(0, "node1"), nodeEvent(at(500), "node", "node2", "", "away", "400s"),
			nodeEvent(at(501), "node", "node3", "", "away", "401s"), lost(532, "node1"), runs(536, "node2")}, group: running("node2", 536),
		periods: "0 up node1, 100 unknown, 110 down, 536 up node2", incidents: "failover node1>node2 426..436",
	}, {
		name:   "an ongoing outage",
		events: []control.Event{runs(0, "node1"), lost(902, "node1")}, group: control.GroupStatus{State: "held", Owner: "node1"}, adjust: down,
		periods: "0 up node1, 900 down", incidents: "ongoing node1> 100..100",
	}, {
		name: "an outage that only the status reports", group: control.GroupStatus{State: "held", Owner: "node1"}, adjust: down,
		periods: "0 unknown, 900 down", incidents: "ongoing > 100..100",
	}, {
		name:   "discarded events",
		events: []control.Event{runs(0, "node1"), lost(200, "node3"), {Time: at(700), Seq: 5000}, runs(700, "node2")}, group: running("node2", 700),
		periods: "0 up node1, 200 unknown, 700 up node2", incidents: "move node1>node2 0..0",
	}, {
		name:   "the status fills a gap during which the group kept running",
		events: []control.Event{runs(0, "node1"), {Time: at(700), Seq: 5000}}, group: running("node1", 0),
		periods: "0 up node1",
	}, {
		name: "a move that this node missed", events: []control.Event{runs(0, "node1")}, group: running("node2", 600),
		periods: "0 unknown, 600 up node2",
	}, {
		name: "a move whose cause is missing", events: []control.Event{runs(0, "node1"), runs(600, "node2")}, group: running("node2", 600),
		periods: "0 unknown, 600 up node2", incidents: "move node1>node2 0..0",
	}, {
		name:   "nothing is known since the leader was lost",
		events: []control.Event{runs(0, "node1"), noLeader}, group: running("node1", 0), adjust: leaderless(0),
		periods: "0 up node1, 800 unknown",
	}, {
		name:   "a daemon that started without a leader knows only its saved events",
		events: []control.Event{runs(0, "node1"), lost(300, "node2"), noLeader}, group: running("node1", 0), adjust: leaderless(800),
		periods: "0 up node1, 300 unknown",
	}, {
		name: "a loss of carrier counts while no other node is eligible", group: running("node2", 140),
		events:  then(unplugged, event(137, reason.NoCarrier, "stop_within", "10s"), runs(140, "node2")),
		periods: "0 up node1, 100 down, 140 up node2", incidents: "failover node1>node2 40..40",
	}, {
		name: "the carrier returns in place", group: running("node1", 0),
		events:  observed(unplugged, 140, "running"),
		periods: "0 up node1, 100 down, 140 up node1", incidents: "recovery node1>node1 40..40",
	}, {
		name: "a new leader does not restart the count", group: running("node1", 0),
		events:  observed(observed(unplugged, 120, "running", noCarrier), 140, "running"),
		periods: "0 up node1, 100 down, 140 up node1", incidents: "recovery node1>node1 40..40",
	}, {
		name: "quorum is lost during an outage", group: running("node1", 400),
		events:  then(unplugged, event(400, reason.LeaseLost, "ago", "200s"), runs(400, "node1")),
		periods: "0 up node1, 100 down, 400 up node1", incidents: "recovery node1>node1 300..300",
	}, {
		name: "a daemon restarts without an interruption", group: running("node1", 0),
		events:  then(started, nodeEvent(at(100), "node", "node1", "", "away", "3s")),
		periods: "0 up node1", incidents: "",
	}, {
		name: "a failed client check causes a failover", group: running("node2", 105),
		events:  then(started, event(104, reason.ClientCheckFailed, "stop_within", "10s"), runs(105, "node2")),
		periods: "0 up node1, 100 down, 105 up node2", incidents: "failover node1>node2 5..?",
	}, {
		name: "the client check has failed throughout its grace period", group: running("node2", 105),
		events:  then(started, event(104, reason.ClientCheckFailed, "stop_within", "10s", "grace", "30s"), runs(105, "node2")),
		periods: "0 up node1, 70 down, 105 up node2", incidents: "failover node1>node2 35..?",
	}, {
		name: "a blocked client check has failed throughout its grace period", group: running("node1", 0),
		events:  observed(observed(started, 105, "running", trouble(control.TroubleUnknown, 0, reason.ClientCheckBlocked, "grace", "30s")), 140, "running"),
		periods: "0 up node1, 68 unknown, 140 up node1", incidents: "recovery node1>node1 0..72",
	}, {
		name: "probes have timed out before the failover", group: running("node2", 118),
		events:  then(started, event(117, reason.ClientCheckFailed, "stop_within", "10s", "detection", "17s"), runs(118, "node2")),
		periods: "0 up node1, 100 down, 118 up node2", incidents: "failover node1>node2 18..?",
	}, {
		name: "probes have timed out before the check is blocked", group: running("node1", 0),
		events:  observed(observed(started, 117, "running", trouble(control.TroubleUnknown, 15_000, reason.ClientCheckBlocked)), 140, "running"),
		periods: "0 up node1, 100 unknown, 140 up node1", incidents: "recovery node1>node1 0..40",
	}, {
		name: "the first probes time out", group: running("node1", 0),
		events:  observed(observed(started, 108, "running", trouble(control.TroubleUnknown, 0, reason.ClientCheckFailed)), 140, "running"),
		periods: "0 up node1, 100 unknown, 140 up node1", incidents: "recovery node1>node1 0..40",
	}, {
		name: "a node reports the end of a shortage late", group: running("node1", 0),
		events:  observed(observed(started, 115, "running", trouble(control.TroubleDown, 15_000, reason.DatabaseDiskFull, "end_delay", "5s")), 145, "running"),
		periods: "0 up node1, 100 down, 140 up node1", incidents: "recovery node1>node1 40..40",
	}, {
		name: "a blocked client check succeeds again", group: running("node1", 0),
		events:  observed(blocked, 140, "running"),
		periods: "0 up node1, 98 unknown, 140 up node1", incidents: "recovery node1>node1 0..42",
	}, {
		name: "a blocked client check moves the group later", group: running("node2", 140),
		events:  then(blocked, event(139, reason.ClientCheckFailed, "stop_within", "10s"), runs(140, "node2")),
		periods: "0 up node1, 105 down, 140 up node2", incidents: "failover node1>node2 35..?",
	}, {
		name: "a failure in maintenance mode is repaired by hand", group: running("node1", 0),
		events:  observed(unmanaged, 140, "unmanaged"),
		periods: "0 up node1, 89 unknown, 100 down, 140 up node1", incidents: "recovery node1>node1 40..51",
	}, {
		name: "a failure in maintenance mode is repaired when that ends", group: running("node1", 140),
		events:  then(unmanaged, event(139, reason.MonitorFailed), runs(140, "node1")),
		periods: "0 up node1, 89 unknown, 100 down, 140 up node1", incidents: "recovery node1>node1 40..51",
	}, {
		name: "addresses expire because the lease is not renewed", group: running("node2", 106),
		events:  then(started, event(104, reason.LostLease, "node", "node1", "age", "4s"), runs(106, "node2")),
		periods: "0 up node1, 100 unknown, 104 down, 106 up node2", incidents: "failover node1>node2 2..6",
	}, {
		name: "addresses expire and are renewed in place", group: running("node1", 0),
		events:  then(started, event(102, reason.AddressesExpired, "node", "node1", "for", "2s")),
		periods: "0 up node1, 100 down, 102 up node1", incidents: "recovery node1>node1 2..2",
	}, {
		name: "a requested stop ends on another node", group: running("node2", 900),
		events:  then(started, event(100, reason.GroupStopped, "stop_within", "10s"), event(100, reason.GroupStopped), runs(900, "node2")),
		periods: "0 up node1, 100 stopped, 900 up node2", incidents: "",
	}, {
		name: "a group responds on its lost node until that is fenced", group: running("node2", 140),
		events:  then(observed(observed(frozen, 120, "held", reachable), 137, "starting"), runs(140, "node2")),
		periods: "0 up node1, 100 unknown, 137 down, 140 up node2", incidents: "failover node1>node2 3..40",
	}, {
		name: "a group responds on its lost node at the last observation", group: running("node2", 140),
		events:  then(frozen, runs(140, "node2")),
		periods: "0 up node1, 100 unknown, 140 up node2", incidents: "failover node1>node2 0..40",
	}, {
		name: "a group responds on its lost node again", group: running("node2", 140),
		events:  then(observed(observed(observed(frozen, 110, "held"), 115, "held", reachable), 130, "held"), runs(140, "node2")),
		periods: "0 up node1, 100 unknown, 130 down, 140 up node2", incidents: "failover node1>node2 10..40",
	}, {
		name: "a node that is not fenced yet may still be serving", group: control.GroupStatus{State: "held", Owner: "node1"},
		events: then(started, lost(902, "node1")), adjust: func(s *control.Status) { down(s); s.Troubles[0].Unconfirmed = true },
		periods: "0 up node1, 900 unknown", incidents: "ongoing node1> 0..100",
	}} {
		c.group.Name = "web"
		status := control.Status{AsOf: at(1000), Index: 1, Source: control.SourceLeader, Groups: []control.GroupStatus{c.group}}
		if c.adjust != nil {
			c.adjust(&status)
		}
		got := replay(c.events).Until(&status).Groups[0]
		if periods, incidents := describe(got, origin); periods != c.periods || incidents != c.incidents {
			t.Errorf("%s:\ngot  %q and %q\nwant %q and %q", c.name, periods, incidents, c.periods, c.incidents)
		}
		end := status.AsOf
		for _, p := range slices.Backward(got.Periods) {
			if !p.To.Equal(end) {
				t.Errorf("%s: the periods are not contiguous up to the present: %+v", c.name, got.Periods)
			}
			end = p.From
		}
	}
}

// describe formats the part of a history since origin, with times in seconds.
func describe(h control.GroupHistory, origin time.Time) (string, string) {
	periods, incidents := []string{"0 unknown"}, []string{}
	for _, p := range h.Periods {
		if !p.From.After(origin) {
			periods = nil
		}
		periods = append(periods, strings.TrimSpace(fmt.Sprint(max(0, p.From.Sub(origin).Seconds()), " ", p.State, " ", p.Node)))
	}
	for _, x := range h.Incidents {
		most := fmt.Sprint(x.MostMS / 1000)
		if x.MostMS < 0 {
			most = "?"
		}
		if x.Time.After(origin) {
			incidents = append(incidents, fmt.Sprintf("%s %s>%s %d..%s", x.Kind, x.From, x.Node, x.DownMS/1000, most))
		}
	}
	return strings.Join(periods, ", "), strings.Join(incidents, ", ")
}

// TestRecordedCluster uses the events of a real cluster, in which a node lost power, another was shut down, and then all lost
// power. They have no text, and must yield the downtimes that the daemon reported.
func TestRecordedCluster(t *testing.T) {
	var recorded struct {
		Status control.Status
		Events []control.Event
	}
	data, err := os.ReadFile("testdata/recorded.json")
	if err == nil {
		err = json.Unmarshal(data, &recorded)
	}
	if err != nil || len(recorded.Status.Lately) == 0 {
		t.Fatalf("cannot use the recording: %v", err)
	}
	var got []control.Happening
	for _, x := range slices.Backward(replay(recorded.Events).Incidents) {
		if !x.IsRoutine {
			got = append(got, control.Happening{Time: x.Time, Group: x.Group, Count: x.Count, DownMS: x.DownMS, MostMS: x.MostMS, Planned: x.Planned})
		}
	}
	if !slices.Equal(got, recorded.Status.Lately) {
		t.Errorf("got the incidents\n%+v, want\n%+v", got, recorded.Status.Lately)
	}
}

// TestLeaseLoss checks that the outage of an expiring address counts from its expiry, and that a former owner's late
// cleanup is no outage.
func TestLeaseLoss(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(1_000_000_000 + ms) }
	conf := &state.Config{Timing: state.Timing{Lease: 10 * time.Second, StopBudget: time.Second},
		Groups: []state.GroupConfig{{Name: "web", Resources: []state.ResourceConfig{{IP: &state.IPResource{Lifetime: 3 * time.Second}}}}}}
	first, again := groupRunsEvent(at(0), "web", "node1"), groupRunsEvent(at(110_000), "web", "node2")
	cleanup := groupEvent(at(20_000), "web", reason.LeaseLost, "node", "node3")
	cleanup.Index = 0
	for _, e := range []control.Event{ // The last renewal was at 100 s.
		groupEvent(at(109_500), "web", reason.LeaseLost, "node", "node1", "ago", "500ms"),
		groupEvent(at(109_000), "web", reason.LostDaemon, "node", "node1", "age", "9s"),
		groupEvent(at(109_000), "web", reason.LostLease, "node", "node1", "age", "9s"),
	} {
		got := Replay([]*control.Event{&first, &cleanup, &e, &again}, conf).Incidents
		if len(got) != 1 || got[0].DownMS != 6000 || got[0].MostMS != 10_000 {
			t.Errorf("%s: got %+v, want one outage of 6 s to 10 s", e.Code, got)
		}
	}
}

// TestSignature checks that only the code and the lasting arguments of a cause distinguish incidents.
func TestSignature(t *testing.T) {
	of := func(group, why string, more ...string) string {
		return Signature(reason.New(reason.MonitorFailed, append(more, "group", group, "why", why)...), group)
	}
	if of("web", "no answer within 2s") != of("db", "no answer within 2.1s", "ago", "5s") {
		t.Error("the group or a duration changes the signature")
	}
	if of("web", "exit code 1") == of("web", "exit code 7") {
		t.Error("different errors have the same signature")
	}
}

// TestMoveThatEndsOutage checks that the incident names the failure, because the request does not explain the downtime.
func TestMoveThatEndsOutage(t *testing.T) {
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	events := []control.Event{groupRunsEvent(at, "web", "node1")}
	p := reason.New(reason.DatabaseDiskFull, "why", "the disk was full").Problem("")
	events = append(events, replay(events).Observe(&control.Status{AsOf: at.Add(time.Minute), Index: 1, Source: control.SourceLeader,
		Groups:   []control.GroupStatus{{Name: "web", State: "running", Owner: "node1"}},
		Troubles: []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Problem: &p}}})...)
	released := groupEvent(at.Add(2*time.Minute), "web", reason.Moved, "node", "node2")
	released.Step = string(state.StepRelease)
	got := replay(append(events, released, groupRunsEvent(at.Add(3*time.Minute), "web", "node2"))).Incidents
	if len(got) != 1 || !strings.Contains(got[0].Text, "operator") || !strings.Contains(got[0].Text, "the disk was full") {
		t.Errorf("got %+v, want one incident that names the operator and the disk", got)
	}
}

// TestOtherGroupShowsThatNodeResponds covers a group without a client check beside one that has one.
func TestOtherGroupShowsThatNodeResponds(t *testing.T) {
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	events := []control.Event{groupRunsEvent(at, "db", "node1"), groupRunsEvent(at, "web", "node1"),
		nodeEvent(at.Add(time.Minute), "fence", "node1", reason.LostSilent)}
	events = append(events, replay(events).Observe(&control.Status{AsOf: at.Add(62 * time.Second), Index: 1, Source: control.SourceLeader,
		Groups: []control.GroupStatus{{Name: "db", State: "held", Owner: "node1"}, {Name: "web", State: "held", Owner: "node1"}},
		Troubles: []control.Trouble{{Groups: []string{"db"}, State: control.TroubleDown, Unconfirmed: true},
			{Groups: []string{"web"}, State: control.TroubleDown, Unconfirmed: true, Reachable: true}}})...)
	got := replay(append(events, groupRunsEvent(at.Add(2*time.Minute), "db", "node2"))).Incidents
	if len(got) != 1 || got[0].DownMS != 0 || got[0].MostMS != 60_000 {
		t.Errorf("got %+v, want an outage of at most a minute", got)
	}
}

// TestSlowFencingBoundsDowntime covers a node whose daemon may have hung while its service kept running.
func TestSlowFencingBoundsDowntime(t *testing.T) {
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		check     *state.ClientCheck
		proof     reason.Code
		took      time.Duration
		wantLeast time.Duration
	}{
		"no evidence":         {nil, reason.ProvenOff, time.Minute, time.Second},
		"prompt fencing":      {nil, reason.ProvenOff, 3 * time.Second, 4 * time.Second},
		"failed client check": {&state.ClientCheck{}, reason.ProvenOff, time.Minute, 61 * time.Second},
		"operator's word":     {nil, reason.ProvenHuman, time.Minute, 61 * time.Second},
	} {
		lost := at.Add(time.Hour)
		past := byTime(groupRunsEvent(at, "db", "node1"), nodeEvent(lost, "fence", "node1", reason.LostSilent),
			nodeEvent(lost.Add(tt.took), "fence", "node1", tt.proof), groupRunsEvent(lost.Add(tt.took+time.Second), "db", "node2"))
		got := Replay(past, &state.Config{Groups: []state.GroupConfig{{Name: "db", ClientCheck: tt.check}}}).Incidents
		if most := tt.took + time.Second; len(got) != 1 || got[0].DownMS != tt.wantLeast.Milliseconds() || got[0].MostMS != most.Milliseconds() {
			t.Errorf("%s: got %+v, want an outage of %v to %v", name, got, tt.wantLeast, most)
		}
	}
}
