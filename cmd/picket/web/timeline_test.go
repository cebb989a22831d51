//go:build integration && slow

package web

import (
	"encoding/json"
	"flag"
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

var screenshot = flag.String("screenshot", "", "write the manual's screenshot of the web UI to this `file`")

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

// availability is the result of during() in availability.js.
type availability struct {
	Periods []struct {
		From, To    int64
		State, Node string
	}
	Incidents []struct {
		Kind, From, To string
		Time           int64
		DownMS         int64 `json:"down_ms"`
		MostMS         int64 `json:"most_ms"`
	}
	Percentage string
}

// availability computes the history of a group for the period between from and status.AsOf.
func (p *tab) availability(events []control.Event, status control.Status, group string, from time.Time) (out availability) {
	p.t.Helper()
	input, err := json.Marshal([]any{events, status, group, from.UnixMilli(), status.AsOf.UnixMilli()})
	if err == nil {
		err = p.eval(`Promise.all([import("/availability.js"), import("/words.js")]).then(([a, words]) => {
			const [events, status, group, from, now] = `+string(input)+`;
			const result = a.during(a.histories(events || [], words.normalizeStatus(status), now).get(group), from, now);
			return { ...result, percentage: a.percentage(result.total) };
		})`, &out)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

// TestAvailability checks the periods, incidents and percentage that availability.js computes, both for
// constructed events and for events recorded from a real cluster.
func TestAvailability(t *testing.T) {
	p := startChromium(t, t.TempDir()).openCluster(healthyCluster(3, 1))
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

	// Each case covers the seconds from 0 to 1000. A period is written as its start and its state.
	for _, c := range []struct {
		name                           string
		events                         []control.Event
		group                          control.GroupStatus
		adjust                         func(*control.Status)
		periods, incidents, percentage string
	}{{
		name: "nothing is known", group: control.GroupStatus{State: "starting"},
		periods: "0 unknown",
	}, {
		name: "only the status is known", group: running("node1", 400),
		periods: "0 unknown, 400 up node1", percentage: "100%",
	}, {
		name:   "a failover counts from the last heartbeat, and other nodes do not matter",
		events: []control.Event{runs(-50, "node1"), lost(100, "node3"), lost(502, "node1"), runs(510, "node2")}, group: running("node2", 510),
		periods: "0 up node1, 500 down, 510 up node2", incidents: "failover node1>node2 10..10", percentage: "99.000%",
	}, {
		name:   "events can arrive out of order",
		events: []control.Event{runs(510, "node2"), lost(502, "node1"), runs(0, "node1")}, group: running("node2", 510),
		periods: "0 up node1, 500 down, 510 up node2", incidents: "failover node1>node2 10..10", percentage: "99.000%",
	}, {
		name:   "an incident before the range is left out",
		events: []control.Event{runs(-90, "node1"), lost(-50, "node1"), runs(-40, "node2")}, group: running("node2", -40),
		periods: "0 up node2", percentage: "100%",
	}, {
		name: "a switchover counts from the stop of the first resource",
		events: []control.Event{runs(0, "node1"), event(100, reason.Moved, "stop_within", "1m30s"),
			event(170, reason.Moved, "down", "1m5s"), lost(172, "node1"), runs(175, "node2")}, group: running("node2", 175),
		periods: "0 up node1, 100 unknown, 105 down, 175 up node2", incidents: "switchover node1>node2 70..75", percentage: "92.964%",
	}, {
		name:   "a node stops a group without an order",
		events: []control.Event{runs(0, "node1"), released, runs(104, "node1")}, group: running("node1", 104),
		periods: "0 up node1, 100 down, 104 up node1", incidents: "restart node1>node1 4..4", percentage: "99.600%",
	}, {
		name: "a switchover whose stop fails becomes a failover",
		events: []control.Event{runs(0, "node1"), event(100, reason.Moved, "stop_within", "10s"),
			event(110, reason.StopFailed, "down", "10s"), runs(120, "node2")}, group: running("node2", 120),
		periods: "0 up node1, 100 down, 120 up node2", incidents: "failover node1>node2 20..20", percentage: "98.000%",
	}, {
		name:   "a failed health check gives only a lower bound",
		events: []control.Event{runs(0, "node1"), event(100, reason.MonitorFailed), runs(103, "node1")}, group: running("node1", 103),
		periods: "0 up node1, 100 down, 103 up node1", incidents: "recovery node1>node1 3..?", percentage: "99.700%",
	}, {
		name:   "the daemon's downtime takes precedence",
		events: []control.Event{runs(0, "node1"), event(100, reason.MonitorFailed), runs(103, "node1")}, group: running("node1", 103),
		adjust: func(s *control.Status) {
			s.Lately = []control.Happening{{Time: at(103), Group: "web", Count: 1, DownMS: 3000, MostMS: 13_000}}
		},
		periods: "0 up node1, 90 unknown, 100 down, 103 up node1", incidents: "recovery node1>node1 3..13", percentage: "99.696%",
	}, {
		name: "a requested stop is not downtime, but a failed start is",
		events: []control.Event{runs(0, "node1"), event(100, reason.GroupStopped, "stop_within", "10s"), event(100, reason.GroupStopped),
			event(600, reason.StartFailedHere), runs(650, "node2")}, group: running("node2", 650),
		periods: "0 up node1, 100 stopped, 600 down, 650 up node2", incidents: "recovery >node2 50..50", percentage: "90.000%",
	}, {
		name:   "a lost lease is recorded late",
		events: []control.Event{runs(0, "node1"), event(400, reason.LeaseLost, "ago", "5m0s"), runs(400, "node1")}, group: running("node1", 400),
		periods: "0 up node1, 100 down, 400 up node1", incidents: "recovery node1>node1 300..300", percentage: "70.000%",
	}, {
		name: "a node that does not return from a blackout may have failed when it began",
		events: []control.Event{runs(0, "node1"), nodeEvent(at(500), "node", "node2", "", "away", "400s"),
			nodeEvent(at(501), "node", "node3", "", "away", "401s"), lost(532, "node1"), runs(536, "node2")}, group: running("node2", 536),
		periods: "0 up node1, 100 unknown, 530 down, 536 up node2", incidents: "failover node1>node2 6..436", percentage: "98.947%",
	}, {
		name:   "an ongoing outage",
		events: []control.Event{runs(0, "node1"), lost(902, "node1")}, group: control.GroupStatus{State: "held", Owner: "node1"}, adjust: down,
		periods: "0 up node1, 900 down", incidents: "ongoing node1> 100..100", percentage: "90.000%",
	}, {
		name: "an outage that only the status reports", group: control.GroupStatus{State: "held", Owner: "node1"}, adjust: down,
		periods: "0 unknown, 900 down", incidents: "ongoing > 100..100", percentage: "0.000%",
	}, {
		name:   "discarded events",
		events: []control.Event{runs(0, "node1"), lost(200, "node3"), {Time: at(700), Kind: "gap"}, runs(700, "node2")}, group: running("node2", 700),
		periods: "0 up node1, 200 unknown, 700 up node2", percentage: "100%",
	}, {
		name:   "the status fills a gap during which the group kept running",
		events: []control.Event{runs(0, "node1"), {Time: at(700), Kind: "gap"}}, group: running("node1", 0),
		periods: "0 up node1", percentage: "100%",
	}, {
		name: "a move that this node missed", events: []control.Event{runs(0, "node1")}, group: running("node2", 600),
		periods: "0 unknown, 600 up node2", percentage: "100%",
	}, {
		name: "a move whose cause is missing", events: []control.Event{runs(0, "node1"), runs(600, "node2")}, group: running("node2", 600),
		periods: "0 unknown, 600 up node2", percentage: "100%",
	}, {
		name:   "nothing is known since the leader was lost",
		events: []control.Event{runs(0, "node1"), noLeader}, group: running("node1", 0), adjust: leaderless(0),
		periods: "0 up node1, 800 unknown", percentage: "100%",
	}, {
		name:   "a daemon that started without a leader knows only its saved events",
		events: []control.Event{runs(0, "node1"), lost(300, "node2"), noLeader}, group: running("node1", 0), adjust: leaderless(800),
		periods: "0 up node1, 300 unknown", percentage: "100%",
	}} {
		c.group.Name = "web"
		status := control.Status{AsOf: at(1000), Source: control.SourceLeader, Groups: []control.GroupStatus{c.group}}
		if c.adjust != nil {
			c.adjust(&status)
		}
		got := p.availability(c.events, status, "web", origin)
		var periods, incidents []string
		end := origin.UnixMilli()
		for _, x := range got.Periods {
			if x.From != end {
				t.Errorf("%s: the periods are not contiguous: %+v", c.name, got.Periods)
			}
			end = x.To
			periods = append(periods, strings.TrimSpace(fmt.Sprint((x.From-origin.UnixMilli())/1000, " ", x.State, " ", x.Node)))
		}
		for _, x := range got.Incidents {
			most := fmt.Sprint(x.MostMS / 1000)
			if x.MostMS < 0 {
				most = "?"
			}
			incidents = append(incidents, fmt.Sprintf("%s %s>%s %d..%s", x.Kind, x.From, x.To, x.DownMS/1000, most))
		}
		have := []string{strings.Join(periods, ", "), strings.Join(incidents, ", "), got.Percentage}
		if want := []string{c.periods, c.incidents, c.percentage}; !slices.Equal(have, want) || end != status.AsOf.UnixMilli() {
			t.Errorf("%s:\ngot  %q until %v\nwant %q", c.name, have, time.UnixMilli(end), want)
		}
	}

	// The recording is from a real cluster, in which a node lost power, another was shut down, and then all lost power. The
	// events alone must yield the downtimes that the daemon reported.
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
	reported := recorded.Status.Lately
	recorded.Status.Lately = nil
	near := func(a, b int64) bool { return max(a-b, b-a) <= 1 } // The browser truncates times to milliseconds.
	for _, want := range reported {
		got := p.availability(recorded.Events, recorded.Status, want.Group, want.Time.Add(-time.Millisecond)).Incidents
		if len(got) == 0 || !near(got[0].DownMS, want.DownMS) || !near(got[0].MostMS, want.MostMS) || (got[0].Kind == "switchover") != want.Planned {
			t.Errorf("the timeline has %+v, but the daemon reported %+v", got, want)
		}
	}
}

// recoveredCluster returns a healthy cluster that was set up 50 minutes ago and has since had a switchover and
// a failover.
func recoveredCluster() *fakeCluster {
	s := healthyCluster(3, 2)
	now := time.Now()
	ago := func(minutes, ms int) time.Time {
		return now.Add(time.Duration(ms)*time.Millisecond - time.Duration(minutes)*time.Minute)
	}
	s.EventLog, s.status.Lately = control.NewEventLog(100), nil
	for _, e := range []control.Event{
		groupRunsEvent(ago(50, 0), "web", "node1"),
		groupRunsEvent(ago(50, 0), "db", "node3"),
		groupEvent(ago(35, 0), "db", reason.Moved, "node", "node2", "stop_within", "30s"),
		groupEvent(ago(35, 400), "db", reason.Moved, "node", "node2", "down", "400ms"),
		groupRunsEvent(ago(35, 1200), "db", "node2"),
		nodeEvent(ago(18, 1000), "fence", "node1", reason.LostSilent, "age", "1s"),
		groupRunsEvent(ago(18, 3600), "web", "node3"),
	} {
		s.AppendHistory(e)
	}
	web, db := &s.status.Groups[0], &s.status.Groups[1]
	web.Owner, web.Since, web.Resources[1].ID = "node3", ago(18, 3600), "systemd:haproxy"
	db.Since, db.Resources[1] = ago(35, 1200), control.ResourceStatus{ID: "postgresql:17/main", Kind: "postgresql", State: "running"}
	for _, g := range []*control.GroupStatus{web, db} {
		slices.Reverse(g.Resources)
		g.Reason = control.ReasonText{Code: string(reason.Stays), Text: reason.New(reason.Stays, "node", g.Owner, "group", g.Name).Text()}
	}
	return s
}

// TestTimeline checks that the page draws the history to scale, states it as text, and follows the selected range.
func TestTimeline(t *testing.T) {
	p := startChromium(t, t.TempDir()).openCluster(recoveredCluster())
	p.waitFor("all events have arrived", `document.querySelectorAll(".incidents .row").length === 2`)
	p.expectTexts(".incidents .row", "web ▼ Failover from node1 to node3 3.6 s", "db ◆ Switchover from node3 to node2 1.2 s")
	p.expectTexts(".availability > .row > .summary > :not(:last-child)", "web", "99.88", "3.6 s", "db", "99.96", "1.2 s")
	p.checkLayout("timeline")
	p.waitFor("the failover is drawn 18 minutes before the end of the hour, and is wide enough to see", `(() => {
		const [bar, down] = [".bar", ".bar .down"].map((x) => document.querySelector(x).getBoundingClientRect());
		return Math.abs((down.left - bar.left) / bar.width - 0.7) < 0.05 && down.width >= 3 })()`)
	if *screenshot != "" {
		p.emulate(1100, 800, "light")
		var height float64
		if err := p.eval(`document.querySelector("#timeline").getBoundingClientRect().bottom + 16`, &height); err != nil {
			t.Fatal(err)
		}
		p.capture(*screenshot, cdpParams{"clip": cdpParams{"x": 0, "y": 0, "width": 1100, "height": height, "scale": 1}})
	}
	p.mustEval(`document.querySelector(".availability .toggle").click()`)
	p.waitFor("the row expands", `document.querySelector(".periods")`)
	p.expectTexts(".periods td:first-of-type", "Up on node3", "Down", "Up on node1", "Unknown")
	p.checkLayout("timeline-expanded")
	p.mustEval(`{ const s = document.querySelector("#timeline select"); s.selectedIndex = 0; s.dispatchEvent(new Event("change")) }`)
	p.waitFor("the last five minutes have no incidents", `!document.querySelector(".incidents, .marker")`)
	p.expectTexts(".periods td:first-of-type", "Up on node3")
	p.expectTexts(".availability > .row > .summary > td:first-of-type", "100%", "100%")
}

// TestHealthyPage checks that the page of a healthy cluster contains no alarming phrases when every row is
// expanded. The cluster has a watchdog, a node without a fence device, and a past fencing operation.
func TestHealthyPage(t *testing.T) {
	s := recoveredCluster()
	s.status.Nodes[2].Fence = nil
	p := startChromium(t, t.TempDir()).openCluster(s)
	p.expectTexts("#groups .summary", "db ✓ running node2 192.168.60.101 postgresql:17/main", "web ✓ running node3 192.168.60.100 systemd:haproxy")
	p.mustEval(`document.querySelectorAll(".toggle").forEach((x) => x.click())`)
	p.waitFor("every row is expanded", `!document.querySelector("[aria-expanded=false]") && document.querySelectorAll(".explained").length === 5`)
	if text := p.texts("body")[0]; alarmingPhrases.MatchString(text) {
		t.Errorf("the page of a healthy cluster contains %q: %s", alarmingPhrases.FindAllString(text, -1), text)
	}
	p.checkLayout("healthy-expanded")
}
