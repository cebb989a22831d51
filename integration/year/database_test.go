package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// A dbFactsBuilder builds the facts of a week with the PostgreSQL group. The row that is acknowledged at time t
// has the number t.
type dbFactsBuilder struct {
	factsBuilder
	// lost selects the rows that no replica has at the end.
	lost span
	// editReplicas changes the replicas at the end of the week. The first one is the primary.
	editReplicas func([]replicaContent)
}

var weekStart = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// addAck records one acknowledgement.
func (s *dbFactsBuilder) addAck(id, entryType string, sent, at time.Duration) {
	s.addEntry(at, pgGroupName+"."+id, entryType, func(e *logEntry) { e.Row, e.Sent = int64(at), int64(sent) })
}

// addWrites records that a primary acknowledged the client's rows between from and to.
func (s *dbFactsBuilder) addWrites(id string, from, to time.Duration) {
	s.customized[pgGroupName] = true
	for t := from + time.Millisecond; t < to; t += clientPause {
		s.addAck(id, entryResponse, t-time.Millisecond, t)
	}
}

// addFailover records that node1 is off from 30 s until 70 s, and that node2 acknowledges rows from the time
// back on.
func (s *dbFactsBuilder) addFailover(back time.Duration) {
	s.addFault("power-button", pgGroupName, "node1", 30*sec, 70*sec)
	s.addWrites("node1.a", 0, 30*sec)
	s.addWrites("node2.b", back, s.end)
}

// setInSync records that only the given nodes were in sync for a while.
func (s *dbFactsBuilder) setInSync(from, to time.Duration, inSync ...string) {
	s.db.samples = append(s.db.samples, syncSample{int64(from - sec), int64(from - sec), s.members},
		syncSample{int64(from), int64(from), inSync})
	if to < s.end {
		s.db.samples = append(s.db.samples, syncSample{int64(to), int64(to), s.members})
	}
}

// addAcceptedLoss records an accept-loss command at 38 s whose cost names a time of the week.
func (s *dbFactsBuilder) addAcceptedLoss(since time.Duration) {
	cost := "all data written since " + weekStart.Add(since).Format(time.DateTime) + " UTC (its lag reached 16 KiB)"
	s.db.accepted = append(s.db.accepted, acceptedLoss{int64(38 * sec), lossOffer{cost: cost}})
}

func (s *dbFactsBuilder) finish() {
	for _, g := range scriptGroups {
		if !s.customized[g.name] {
			s.addInstance(g.name+".node1.0", 0, s.end)
		}
	}
	if !s.customized[pgGroupName] {
		s.addWrites("node1.a", 0, s.end)
	}
	s.loadServiceLog(s.entries)
	for i, n := range s.members {
		r := replicaContent{node: n, primary: i == 0, rows: map[int64]bool{}}
		for _, a := range s.db.acks {
			if at := s.sinceStart(a.T); !s.lost.overlaps(at, at) {
				r.rows[a.Row] = true
			}
		}
		s.db.replicas = append(s.db.replicas, r)
	}
	if s.editReplicas != nil {
		s.editReplicas(s.db.replicas)
	}
}

// TestDatabaseCheckers checks that each rule for the PostgreSQL group is reported when it is violated, and only
// then.
func TestDatabaseCheckers(t *testing.T) {
	losing := func(from, to time.Duration) func(*dbFactsBuilder) {
		return func(s *dbFactsBuilder) { s.addFailover(40 * sec); s.addAcceptedLoss(25 * sec); s.lost = span{from, to} }
	}
	wrongClock := func(kind string, named, from time.Duration) func(*dbFactsBuilder) {
		return func(s *dbFactsBuilder) {
			s.addFailover(40 * sec)
			s.addFault(kind, "web", "node3", 20*sec, 28*sec)
			s.addAcceptedLoss(named)
			s.lost = span{from, 30 * sec}
		}
	}
	earlierWeek := func(s *dbFactsBuilder) {
		s.db.acks = []logEntry{{T: int64(-60 * sec), Row: 7, Node: "node3"}}
		s.lost = instant(-60 * sec)
	}
	final := func(change func([]replicaContent)) func(*dbFactsBuilder) {
		return func(s *dbFactsBuilder) { s.editReplicas = change }
	}
	for name, c := range map[string]struct {
		play func(*dbFactsBuilder)
		want string
	}{
		"no trouble": {func(*dbFactsBuilder) {}, ""},
		"failover":   {func(s *dbFactsBuilder) { s.addFailover(40 * sec) }, ""},

		"row lost in a failover":      {func(s *dbFactsBuilder) { s.addFailover(40 * sec); s.lost = span{29 * sec, 30 * sec} }, ruleRowLost},
		"row of an earlier week lost": {earlierWeek, ruleRowLost},
		"row of a local writer lost": {func(s *dbFactsBuilder) {
			s.addAck("node1.a", entryLocalAck, 19*sec, 20*sec)
			s.lost = instant(20 * sec)
		}, ruleRowLost},
		"row acknowledged after the final read": {func(s *dbFactsBuilder) { s.lost = span{99 * sec, never} }, ""},
		"loss accepted":                         {losing(25*sec, 30*sec), ""},
		"row lost before the named time":        {losing(24*sec, 30*sec), ruleRowLost},
		"row lost after the command":            {losing(25*sec, 41*sec), ruleRowLost},
		"cost without a time": {func(s *dbFactsBuilder) {
			losing(25*sec, 30*sec)(s)
			s.db.accepted[0].cost = "all data that other nodes have and node2 has not"
		}, ruleRowLost},
		"cost from a clock that is ahead":     {wrongClock("clock-ahead", time.Hour, 25*sec), ""},
		"row lost before the clock was ahead": {wrongClock("clock-ahead", time.Hour, 19*sec), ruleRowLost},
		"cost from a clock that is behind":    {wrongClock("clock-back", -time.Hour, 25*sec), ""},
		"slow clock excuses no earlier week":  {func(s *dbFactsBuilder) { wrongClock("clock-back", -time.Hour, 25*sec)(s); earlierWeek(s) }, ruleRowLost},

		"old primary acknowledges locally": {func(s *dbFactsBuilder) { s.addFailover(40 * sec); s.addAck("node1.a", entryLocalAck, 42*sec, 43*sec) }, ruleTwoPrimaries},
		"standby acknowledges one row":     {func(s *dbFactsBuilder) { s.addAck("node2.b", entryLocalAck, 42*sec, 43*sec) }, ruleTwoPrimaries},
		"old acknowledgement arrives late": {func(s *dbFactsBuilder) { s.addFailover(31 * sec); s.addAck("node1.a", entryLocalAck, 30*sec, 32*sec) }, ""},
		"switchover and back": {func(s *dbFactsBuilder) {
			s.addWrites("node1.a", 0, 30*sec)
			s.addWrites("node2.b", 31*sec, 33*sec)
			s.addWrites("node1.c", 34*sec, s.end)
		}, ""},

		"failover within the bound": {func(s *dbFactsBuilder) { s.addFailover(53 * sec) }, ""},
		"failover too late":         {func(s *dbFactsBuilder) { s.addFailover(56 * sec) }, ruleDatabaseNotServed},
		"only local writes": {func(s *dbFactsBuilder) {
			s.addFailover(60 * sec)
			s.addAck("node2.b", entryLocalAck, 44*sec, 45*sec)
		}, ruleDatabaseNotServed},
		"no in-sync replica is up":  {func(s *dbFactsBuilder) { s.addFailover(72 * sec); s.setInSync(25*sec, 75*sec, "node1") }, ""},
		"one in-sync replica is up": {func(s *dbFactsBuilder) { s.addFailover(72 * sec); s.setInSync(25*sec, 75*sec, "node1", "node3") }, ruleDatabaseNotServed},
		"the in-sync replica was emptied": {func(s *dbFactsBuilder) {
			s.addFailover(72 * sec)
			s.setInSync(25*sec, 75*sec, "node1", "node3")
			s.addFault(kindStandbyEmptied, pgGroupName, "node3", 29*sec, 75*sec)
		}, ""},
		"a power-off may still hit the in-sync replica": {func(s *dbFactsBuilder) {
			s.addFailover(72 * sec)
			s.setInSync(25*sec, 75*sec, "node1", "node3")
			s.addFault("fence-by-operator", pgGroupName, "node3", 10*sec, 11*sec)
			s.addFault("bmc-says-off", pgGroupName, "node3", 8*sec, 20*sec)
			s.powerOutages = append(s.powerOutages, powerOutage{"node3", 10 * sec, 11 * sec, "self"})
		}, ""},
		"the in-sync replica has merely reset itself": {func(s *dbFactsBuilder) {
			s.addFailover(72 * sec)
			s.setInSync(25*sec, 75*sec, "node1", "node3")
			s.addFault("fence-by-operator", pgGroupName, "node3", 10*sec, 11*sec)
			s.powerOutages = append(s.powerOutages, powerOutage{"node3", 10 * sec, 11 * sec, "self"})
		}, ruleDatabaseNotServed},
		"fencing is impossible": {func(s *dbFactsBuilder) {
			s.addFailover(72 * sec)
			s.addFault("bmc-dead", pgGroupName, "node1", 20*sec, 70*sec)
		}, ""},
		"no failover in a pair": {func(s *dbFactsBuilder) { s.makePair(witnessAtServer); s.addFailover(60 * sec) }, ruleDatabaseNotServed},
		"commits wait for a stalled standby": {func(s *dbFactsBuilder) {
			s.addFault("walreceiver-stopped", pgGroupName, "node2", 30*sec, 60*sec)
			s.addWrites("node1.a", 0, 30*sec)
			s.addWrites("node1.a", 60*sec, s.end)
		}, ruleDatabaseNotServed},

		"replica stays out":      {func(s *dbFactsBuilder) { s.setInSync(50*sec, never, "node1", "node2") }, ruleReplicas},
		"replica lacks rows":     {final(func(r []replicaContent) { clear(r[1].rows) }), ruleReplicas},
		"replica cannot be read": {final(func(r []replicaContent) { r[2] = replicaContent{node: "node3", err: errors.New("refused")} }), ruleReplicas},
		"second primary":         {final(func(r []replicaContent) { r[1].primary = true }), ruleReplicas},
		"no primary":             {final(func(r []replicaContent) { r[0].primary = false }), ruleReplicas},

		"virtual IP released after a standby was killed": {func(s *dbFactsBuilder) {
			s.addFault("standby-killed", pgGroupName, "node2", 29*sec, 29*sec)
			s.vipReleases = []vipRelease{{30 * sec, groupWithAddress(pgGroup.address), "node1"}}
		}, ruleNeedlessOutage},
		"virtual IP released in a switchover": {func(s *dbFactsBuilder) {
			s.addFault("switchover", pgGroupName, "node2", 29*sec, 29*sec)
			s.vipReleases = []vipRelease{{30 * sec, groupWithAddress(pgGroup.address), "node1"}}
		}, ""},
		"an emptied standby does not excuse another group": {func(s *dbFactsBuilder) {
			s.addFault("move", "web", "node1", 5*sec, 5*sec)
			s.addFault(kindStandbyEmptied, pgGroupName, "node2", 6*sec, 29*sec)
			s.moveWeb(31 * sec)
		}, ruleNeedlessOutage},
		"the database is down together with another group": {func(s *dbFactsBuilder) {
			s.moveWeb(48 * sec)
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addStatus(46*sec, "degraded", "down", pgGroupName, "web")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := &dbFactsBuilder{lost: instant(never)}
			s.weekFacts = weekFacts{nodes: nodeNames, members: nodeNames, wallStart: weekStart, end: 100 * sec, db: &databaseFacts{readAt: int64(99 * sec)}}
			s.customized = map[string]bool{}
			c.play(s)
			s.finish()
			var rules []string
			violations := s.findViolations()
			for _, v := range violations {
				rules = append(rules, v.rule)
			}
			if got := strings.Join(rules, " "); got != c.want {
				t.Errorf("violated rules = %q, want %q\n%s", got, c.want, s.timeline(violations))
			}
		})
	}
}

func TestLossOffer(t *testing.T) {
	const (
		command = "picket group accept-loss pg --node node1 --loss 4711"
		cost    = "all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 KiB)"
	)
	for _, c := range []struct {
		code, action string
		want         lossOffer
	}{
		{"WAITS_FOR_NEWER", reason.New(reason.WaitsForNewer, "nodes", "node2, node3", "cost", cost, "group", pgGroupName, "node", "node1", "loss", "4711").Advice(),
			lossOffer{command, cost, []string{"node2", "node3"}}},
		{"DATA_UNKNOWN", "choose the node whose data is kept and overwrites the data on the others; to choose node1, run: " + command,
			lossOffer{command: command, cost: "the replica's cost"}},
		{"COPY_BEHIND", "bring node2 back; its replica then catches up automatically", lossOffer{}},
	} {
		var s databaseStatus
		text := `{"troubles": [{"code": "` + c.code + `", "action": "` + c.action + `"}],
			"groups": [{"name": "pg", "copies": [{"node": "node1", "cost": "the replica's cost"}]}]}`
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			t.Fatal(err)
		}
		if got, ok := s.findLossOffer(); !reflect.DeepEqual(got, c.want) || ok != (c.want.command != "") {
			t.Errorf("%s: lossOffer() = %v, %t, want %v", c.code, got, ok, c.want)
		}
	}
}

func TestLossJustified(t *testing.T) {
	played := func(kind, node string, done bool) fault {
		return fault{event: event{kind: kind}, node: node, done: done}
	}
	emptied, replaced := played(kindStandbyEmptied, "node2", false), played("disk-replaced", "node1", true)
	for name, c := range map[string]struct {
		awaited  []string
		troubles []fault
		want     bool
	}{
		"awaited node has its data":     {[]string{"node1"}, []fault{emptied, replaced}, false},
		"awaited node was emptied":      {[]string{"node2"}, []fault{emptied}, true},
		"awaited node was restored":     {[]string{"node2"}, []fault{played(kindStandbyEmptied, "node2", true)}, false},
		"one of two was emptied":        {[]string{"node1", "node2"}, []fault{emptied}, false},
		"last in-sync node rejoined":    {nil, []fault{replaced}, true},
		"in-sync set empty for nothing": {nil, []fault{played("reboot", "node1", true)}, false},
		"a node has yet to return":      {nil, []fault{replaced, played("reboot", "node3", false)}, false},
	} {
		if got := (lossOffer{awaited: c.awaited}).isJustified(c.troubles); got != c.want {
			t.Errorf("%s: justified() = %t, want %t", name, got, c.want)
		}
	}
}

func TestParseReplica(t *testing.T) {
	want := replicaContent{node: "node1", primary: true, rows: map[int64]bool{0: true, 1000001: true}}
	if got := parseReplica("node1", "f\n0\n1000001"); !reflect.DeepEqual(got, want) {
		t.Errorf("parseReplica() = %+v, want %+v", got, want)
	}
	if got := parseReplica("node1", "t\n0"); got.primary || got.err != nil {
		t.Errorf("parseReplica() = %+v, want a standby", got)
	}
	if got := parseReplica("node1", "f\nx"); got.primary || got.err == nil {
		t.Errorf("parseReplica() = %+v, want an error", got)
	}
}

// TestWithDatabase checks that adding the PostgreSQL group leaves the other events of a seed unchanged, keeps
// gentle weeks gentle, and aims every applicable kind at the group.
func TestWithDatabase(t *testing.T) {
	isDisruptive := func(e event) bool { return findKind(e.kind).impact&disruptive != 0 }
	drawn := map[string]bool{}
	for seed := range uint64(60) {
		plain := generateYear(seed, weeksPerYear)
		s := plain.withDatabase(seed)
		if read, err := parseScenario("year", s.String()); err != nil || !reflect.DeepEqual(read, s) {
			t.Fatalf("seed %d: the scenario changes when it is printed and parsed: %v", seed, err)
		}
		for i, w := range s.weeks {
			others := slices.DeleteFunc(slices.Clone(w), func(e event) bool { return e.group == pgGroupName })
			if !slices.Equal(others, plain.weeks[i]) {
				t.Errorf("seed %d, week %d: the other events changed", seed, i+1)
			}
			if got, want := len(w) > len(others), s.release == "" || i >= mixedVersionWeeks; got != want {
				t.Errorf("seed %d, week %d: has database events = %t, want %t", seed, i+1, got, want)
			}
			if slices.ContainsFunc(w, isDisruptive) != slices.ContainsFunc(others, isDisruptive) {
				t.Errorf("seed %d, week %d: a gentle week got a disruptive event", seed, i+1)
			}
			for _, e := range w {
				drawn[e.kind] = drawn[e.kind] || e.group == pgGroupName
			}
		}
	}
	for _, k := range slices.Concat(databaseKinds, commandKinds, editKinds, networkKinds, powerKinds) {
		if !drawn[k.name] {
			t.Errorf("no %s event ever targets the database", k.name)
		}
	}
}

func TestParseDatabaseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"week\n1s move pg owner 0s 0":                                             `requires the line "postgres"`,
		"postgres\nweek\n1s crash pg owner 0s 0":                                  "crash requires a script",
		"postgres\nweek\n1s primary-killed db owner 0s 0":                         "applies only to group pg",
		"release c1918b1\npostgres\nplaced pg node1\nweek\n1s move db owner 0s 0": "cannot be placed",
	} {
		if _, err := parseScenario("x", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parseScenario(%q) = %v, want an error with %q", text, err, want)
		}
	}
}

func TestParseTestdata(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.scenario")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err == nil {
			_, err = parseScenario(file, string(text))
		}
		if err != nil {
			t.Error(err)
		}
	}
}
